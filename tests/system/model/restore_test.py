#!/usr/bin/python3
"""Checks restore.pml with Spin: the rule is safe, it permits work, and each weakened rule fails."""

import shutil
import sys
import tempfile
import unittest
from pathlib import Path

from programs import run

MODEL = Path(__file__).with_name("restore.pml").resolve()


class Restore(unittest.TestCase):
    def expect(self, pattern, variants, options):
        for variant in variants:
            with self.subTest(variant), tempfile.TemporaryDirectory() as directory:
                run("spin", *(f"-D{word}" for word in variant.split()), "-a", MODEL, cwd=directory)
                run("cc", "-w", "-DSAFETY", "-DNOREDUCE", "-DBFS", *options, "-o", "pan", "pan.c", cwd=directory)
                output = run("./pan", "-n", "-w22", cwd=directory).stdout
                print(variant, *(line for line in output.splitlines() if "states, stored" in line), flush=True)
                self.assertRegex(output, pattern)

    def test_rule_is_safe(self):
        self.expect(r"(?s)\A(?!.*(not completed|too small)).*errors: 0\n", ["", "HA", "OWN_ETCD", "HA OWN_ETCD"],
                    ["-O1"])

    def test_rule_permits_work(self):
        self.expect("assertion violated", ["GOAL=joined==me", "HA OWN_ETCD GOAL=MINE", "GOAL=old_voters!=ETCD"], [])

    def test_weakened_rules_fail(self):
        flaws = ["SILENCE", "OLD_HEARTBEAT HA", "ONE_BY_ONE HA", "NO_WITNESS", "BLIND_CONFIRM HA", "BLIND_REMOVE HA",
                 "EMPTY_LIST OWN_ETCD", "NO_RECHECK", "EARLY_RECOVERY HA", "KEEPS_IMAGE",
                 "ADOPTS_JOINED OWN_ETCD", "ADOPTS_JOINED OWN_ETCD HA", "ADOPTS_OLDER OWN_ETCD HA"]
        self.expect("assertion violated", [f"FLAW={flaw}" for flaw in flaws], [])


if __name__ == "__main__":
    if not shutil.which("spin"):
        print("SKIP: missing package: spin")
        sys.exit(77)
    unittest.main()
