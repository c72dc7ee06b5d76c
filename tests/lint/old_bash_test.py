"""Checks that the installed scripts suit bash 4.2, which is also /bin/sh on XCP-ng 8.

Debian has no such bash, so this searches for constructs that fail there. If $VXS_BASH names a
bash 4.2, it also parses the scripts and confirms each example.
"""

import os
import re
import subprocess
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BASH = os.environ.get("VXS_BASH")
SCRIPTS = [ROOT / "tools/vxs/completion/vxs"] + [
    path for pattern in ("systemd/*", "replication/locks/*", "tools/packaging/vxenstored-*")
    for path in ROOT.glob(pattern) if path.is_file() and re.match(rb"#!.*sh\n", path.read_bytes())]
# Patterns, each with an example.
UNSUPPORTED = {
    r"\$\((?:[^()]|\([^()]*\))*\bcase\s+\S+\s+in\s+[^(\s]":
        "a=$(echo | while read -r b; do\n  case $b in *) ;; esac\ndone)",
    r"\b(mapfile|readarray)( -\w+)* -\w*d": "mapfile -d '' a </dev/null",
    r"\b(declare|local|wait) -\w*n\b": "declare -n a=b",
    r"\$\{[^{}]+@[A-Za-z]\}": "echo ${PWD@Q}",
    r"\b(EPOCHSECONDS|EPOCHREALTIME|SRANDOM|inherit_errexit)\b": "echo $EPOCHSECONDS",
}


def succeeds(*arguments):
    return subprocess.run([BASH, *arguments], capture_output=True, check=False).returncode == 0


class OldBash(unittest.TestCase):
    def test_detects_the_examples(self):
        for pattern, example in UNSUPPORTED.items():
            self.assertRegex(example, pattern)
            self.assertFalse(BASH and succeeds("-euc", example), example)

    def test_scripts(self):
        for script in SCRIPTS:
            with self.subTest(script=script.name):
                for pattern in UNSUPPORTED:
                    self.assertIsNone(re.search(pattern, script.read_text()))
                self.assertTrue(not BASH or succeeds("-n", script))


if __name__ == "__main__":
    unittest.main()
