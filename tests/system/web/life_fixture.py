"""Runs the live host of agreement.test.mjs, whose history has squashed commits and a gap.

usage: life_fixture.py SEED

Prints the options and the environment for vxs as JSON. The end of the input stops the host.
"""

import json
import os
import random
import signal
import sys

from life import Host, Life
from programs import wait_until
from wire_client import Type


def squash_backlog(life):
    """On a busy machine, a flood is too slow to be squashed. Returns whether the history has a squashed commit."""
    if life.host.git("log", "--format=%h", "--grep=^Squashed:", "main"):
        return True
    guest, pid = life.start_vm(), life.host.status()["history_pid"]
    os.kill(pid, signal.SIGSTOP)
    for number in range(2100):
        guest.call(Type.WRITE, f"{guest.home}/data/n{number % 3}", str(number))
    os.kill(pid, signal.SIGCONT)
    life.host.sync()
    return False


with Host() as host:
    life = Life(host, random.Random(int(sys.argv[1])))
    life.work(12)
    list(life.flood())
    wait_until(lambda: squash_backlog(life), "the history has a squashed commit")
    list(life.long_full_disk())
    life.work(12)
    host.sync()
    print(json.dumps({"options": ["--config", host.dir / "config"], "environment": host.environment},
                     default=str), flush=True)
    sys.stdin.read()
