"""Runs the pool of pool.test.mjs, and prints the directory of host-a.

A line on standard input cuts the power of host-b, and the end of the input stops the pool.
"""

import sys

from migrations import Vm
from simulated_pool import SimulatedPool

with SimulatedPool() as pool:
    a, b = pool.add("host-a"), pool.add("host-b", runs_etcd=False)
    pool.administer("copies", "--enable")
    Vm(a, "db1")
    web = Vm(a, "web1")
    web.migrate(b)
    web.lose_device()
    print(a.dir, flush=True)
    for _ in sys.stdin:
        b.cut_power()
