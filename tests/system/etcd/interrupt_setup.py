"""usage: interrupt_setup.py LOG ARGUMENT...

Runs pool-setup, and kills it after the first change that LOG does not list yet. A change is a
rename, or a successful command that modifies etcd or a service.
"""

import collections
import os
import re
import runpy
import signal
import subprocess
import sys

CHANGE = (r"etcdctl (put|del|user|role|auth|snapshot|member (add|remove|promote))|etcdutl"
          r"|systemctl (?!is-active)|vxenstored-replicate (pool|records (add|delete|block|keep))")
LOG = sys.argv.pop(1)
counts = collections.Counter()


def record(change):
    # Member IDs and the names of old data directories differ between runs.
    change = re.sub(r"[0-9a-f]{12,}|\.old\d+|\.vxs-\w+", "", change)
    counts[change] += 1
    line = f"{change} #{counts[change]}\n"
    with open(LOG, "a+", encoding="utf-8") as log:
        log.seek(0)
        if line in log.readlines():
            return
        log.write(line)
    os.kill(os.getpid(), signal.SIGKILL)


def run(command, original=subprocess.run, **options):
    result = original(command, **options)
    words = [os.path.basename(command[0]), *map(str, command[1:])]
    text = " ".join(word for word in words if not word.startswith("--"))
    if result.returncode == 0 and re.match(CHANGE, text):
        record(text)
    return result


def replace(source, target, original=os.replace):
    original(source, target)
    if not str(target).startswith("/run/"):
        record(f"rename {target}")


subprocess.run, os.replace = run, replace
runpy.run_path(os.environ["VXS_SOURCE_DIR"] + "/replication/setup/pool-setup", run_name="__main__")
