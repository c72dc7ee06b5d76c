#!/usr/bin/python3
"""Measures the lag of the copies, and the cost of `agent` and its workers, in an idle and a busy pool.

usage: measure_copies.py HOSTS...

All hosts share this machine, so only eight of them are busy, with five changes per second each. Fails
if a copy receives no change at all, or if an idle pool starts a worker.
"""

import os
import re
import statistics
import sys
import time
from pathlib import Path

from pool_copies_test import copies, copy_of, git
from simulated_pool import SimulatedPool, skip_without_etcd

SECONDS = 30


def usage(host):
    """Returns the CPU seconds of the service and of its finished workers, and the workers' page faults."""
    fields = Path(f"/proc/{host.services['agent'].pid}/stat").read_text().rpartition(")")[2].split()
    ticks = [int(field) / os.sysconf("SC_CLK_TCK") for field in fields[11:15]]
    return sum(ticks[:2]), sum(ticks[2:]), int(fields[8])


def measure(title, roles, action):
    start, before = time.monotonic(), [usage(host) for host in roles.values()]
    result = action()
    for (role, host), old in zip(roles.items(), before):
        own, workers, _ = (100 * (b - a) / (time.monotonic() - start) for a, b in zip(old, usage(host)))
        memory = re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{host.services['agent'].pid}/status").read_text())
        print(f"  {title}, {role}: {own:.1f}% of a core, workers {workers:.1f}%, {int(memory[1]) >> 10} MiB")
    return result


def pause(seconds=SECONDS):
    # Delay: the period of the measurement.
    time.sleep(seconds)


def write_and_sample(hosts, holder):
    """Returns samples of the age of the newest change in each copy."""
    start, lags = time.monotonic(), []
    while time.monotonic() < start + 2 * SECONDS:
        for host in hosts:
            for _ in range(5):
                host.write("/time", f"at-{time.monotonic():.6f}")
            if host is not holder:
                newest = re.search(r"at-([\d.]+)", git(copy_of(host, holder), "log", "-1", "main"))
                lags.append(time.monotonic() - (float(newest[1]) if newest else start))
        pause(1)
    for host in hosts:
        assert host is holder or "at-" in git(copy_of(host, holder), "log", "main"), "a copy has stalled"
    return lags


def measure_pool(size):
    with SimulatedPool() as pool:
        hosts = [pool.add(f"host-{number}", runs_etcd=number < 3) for number in range(size)]
        roles = {"holder": hosts[0]} | ({"member": hosts[-1]} if size > 3 else {})
        print(f"{size} hosts")
        measure("without copies", roles, pause)
        start = time.monotonic()
        pool.administer("copies", "--enable")
        while [row["state"] for row in copies(hosts[0]).values()] != ["current"] * 3 * (size - 1):
            assert time.monotonic() < start + 60 * size, copies(hosts[0])
            pause(2)
        print(f"  first fetch of all copies: {time.monotonic() - start:.0f} s")
        pause(15)
        before = [usage(host)[2] for host in hosts]
        measure("idle", roles, pause)
        is_idle = before == [usage(host)[2] for host in hosts]
        lags = measure("busy", roles, lambda: write_and_sample(hosts[-8:], hosts[0]))
        print(f"  lag: median {statistics.median(lags):.1f} s, maximum {max(lags):.1f} s")
        assert is_idle, "the idle pool started a worker"


if __name__ == "__main__":
    skip_without_etcd()
    for argument in sys.argv[1:]:
        measure_pool(int(argument))
