"""The equivalent of long_run.hh for the Python tests."""

import os


def quick_or_full(quick, full):
    return quick if int(os.environ.get("VXS_QUICK", 0)) == 1 else full
