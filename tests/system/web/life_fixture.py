"""Runs the live host of agreement.test.mjs, whose history has squashed commits and a gap.

usage: life_fixture.py SEED

Prints the options and the environment for vxs as JSON. The end of the input stops the host.
"""

import json
import random
import sys

from life import Host, Life

with Host() as host:
    life = Life(host, random.Random(int(sys.argv[1])))
    life.work(12)
    for event in life.flood, life.long_full_disk:
        list(event())
    life.work(12)
    host.sync()
    print(json.dumps({"options": ["--config", host.dir / "config"], "environment": host.environment},
                     default=str), flush=True)
    sys.stdin.read()
