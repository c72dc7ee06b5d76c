"""Provides the state directory of a host that has run for half a year. See tests/README.md.

usage: aged_store.py STATE_DIR [OLD_BUILD_DIR]
"""

import fcntl
import shutil
import sys
import time
from pathlib import Path

from programs import BUILD
from simulated_host import DAY, HOUR, SimulatedHost
from wire_client import Type

DAYS = 180
BUSY_RECORDS = 21_000
CACHE_SECONDS = 6 * 3600  # After a day, the next boot would look like a jump of the clock.


def age(host):
    """Boots a new host, and runs it from DAYS ago until a few hours ago."""
    start = host.now() - DAYS * DAY - 6 * HOUR
    host.step_clock(start - host.now())
    host.configure(max_age="100d")
    host.boot()
    for day in range(0, DAYS + 1, 5):
        host.advance(max(0, start + day * DAY - host.now()))
        if day % 50 == 45:
            host.shut_down()
            host.boot()
        guest = host.start_vm(f"aged{day}")
        transaction = int(host.client.call(Type.TRANSACTION_START))
        host.client.call(Type.WRITE, "/aged/day", "aborted", transaction=transaction)
        host.client.call(Type.TRANSACTION_END, "F", transaction=transaction)
        host.write("/aged/day", day)
        for number in range(BUSY_RECORDS if day == 160 else 0):
            host.write("/aged/busy", number)
        host.destroy_vm(guest)
        host.sync()
        if day == 35:
            host.vxs("pin", "add", "aged")
    host.wait_for(lambda _: host.git("for-each-ref", "refs/epochs/main"), "the history has a hole")
    assert len((host.history / "shallow").read_text().split()) >= 2


def create_aged_store(state_dir, build=BUILD):
    with SimulatedHost(build) as host:
        age(host)
        host.shut_down()
        shutil.copytree(host.state, state_dir, dirs_exist_ok=True)


def copy_aged_store(state_dir):
    """Fills `state_dir`. The first call after a change of the daemon creates the store."""
    cache = BUILD / "tests/aged-store"
    cache.mkdir(exist_ok=True)
    stamp = cache / "complete"
    inputs = [*BUILD.glob("daemon/vxenstored*"), *Path(__file__).parent.glob("*.py")]
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        valid_from = max(time.time() - CACHE_SECONDS, *(path.stat().st_mtime for path in inputs))
        if not stamp.exists() or stamp.stat().st_mtime < valid_from:
            stamp.unlink(missing_ok=True)
            shutil.rmtree(cache / "state", ignore_errors=True)
            create_aged_store(cache / "state")
            stamp.touch()
        shutil.copytree(cache / "state", state_dir, dirs_exist_ok=True)


if __name__ == "__main__":
    if len(sys.argv) > 2:
        create_aged_store(*sys.argv[1:])
    else:
        copy_aged_store(sys.argv[1])
