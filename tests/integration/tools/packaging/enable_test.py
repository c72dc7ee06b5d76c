"""Tests vxenstored-enable on a xapi host that consists of stubs in a directory.

tests/system/packages/lifecycle tests it with real daemons. $VXS_BASH selects the shell, such as a
build of the bash 4.2 that XCP-ng 8 has.
"""

import os
import pty
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[4] / "tools/packaging/vxenstored-enable"
BASH = shutil.which(os.environ.get("VXS_BASH", "bash"))
DROP_IN = "etc/vxenstored/vxenstored.d/00-enable.toml"
SETTINGS = "etc/sysconfig/xencommons"
DUMP = "run/xenstored/state_dump"
WARNING = "cannot resume from its state dump"


class XapiHost(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        script = re.sub(r"(?<![\w}])/(etc|run|sys|usr)/", rf"{self.root}\g<0>", SCRIPT.read_text())
        self.write("vxenstored-enable", script)
        self.write("vxenstored-disable", script)
        self.write("etc/xensource-inventory", "")
        self.write("etc/xen/oxenstored.conf", "quota-maxentity = 8192\n")
        for path, text in {
            "usr/lib/vxenstored/create-users": "",
            "usr/sbin/vxenstored": "# DIRECTORY_PART",
            "xapi/oxenstored": "# DIRECTORY_PART",
            "xen/oxenstored": "",
            "bin/id": "echo 0",
            "bin/xenstore-read": "cat running",
            "bin/xenstore-control": """case $1 in
                live-update) if [ -e fail-late ]; then rm running; false; else : >running; fi ;;
                *) [ -e running ] && [ ! -s running ] && echo '"version":' ;;
            esac""",
        }.items():
            self.write(path, f"#!/bin/sh\n{text}\n").chmod(0o755)
        for tool in "awk cat grep mkdir mv readlink rm rmdir sed tail timeout".split():
            (self.root / "bin" / tool).symlink_to(shutil.which(tool))

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def read(self, name):
        return (self.root / name).read_text()

    def boot(self, origin):
        self.write("running", f"{self.root}/{origin}/oxenstored")
        self.write(SETTINGS, f'XENSTORED="{self.read("running")}"\n')

    def run_script(self, *arguments, name="vxenstored-enable", status=0, terminal=None):
        result = subprocess.run(
            [BASH, "--posix", name, *arguments], cwd=self.root, env={"PATH": f"{self.root}/bin"},
            stdin=terminal or subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=terminal or subprocess.STDOUT, text=True, timeout=300, check=False)
        self.assertEqual(result.returncode, status, result.stdout)
        self.assertNotRegex(result.stdout, r"line \d+:")
        return result.stdout

    def test_matches_the_replaced_daemon_also_when_run_again(self):
        for origin in "xen", "xapi":
            self.boot(origin)
            settings = self.read(SETTINGS)
            for arguments in ["--next-boot"], [], []:
                self.run_script(*arguments)
                self.assertEqual("large-directory-replies" in self.read(DROP_IN), origin == "xen")
                self.assertIn("quota.nodes = 8192", self.read(DROP_IN))
            self.run_script("--next-boot", name="vxenstored-disable")
            self.assertEqual(self.read(SETTINGS), settings)

    def test_removes_a_setting_that_is_no_longer_needed(self):
        (self.root / "xapi/oxenstored").rename(self.root / "usr/sbin/oxenstored")
        self.write("running", "")
        self.write(SETTINGS, f"XENSTORED={self.root}/usr/sbin/vxenstored\n")
        drop_in = self.write(DROP_IN, "large-directory-replies = true  # required by xapi\n")
        self.run_script()
        self.assertFalse(drop_in.exists())

    def test_warns_only_before_a_takeover_from_xapis_daemon(self):
        self.boot("xen")
        self.assertNotIn(WARNING, self.run_script())
        self.boot("xapi")
        self.assertNotIn(WARNING, self.run_script("--next-boot"))
        self.assertRegex(self.run_script(), f"{WARNING}.*\n.*--next-boot")
        self.assertNotIn(WARNING, self.run_script())

    def test_asks_on_a_terminal(self):
        self.boot("xapi")
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, b"\ny\n")
        self.run_script(terminal=terminal, status=1)
        self.assertIn("oxenstored", self.read("running"))
        self.assertFalse((self.root / DROP_IN).exists())
        self.assertIn("vxenstored is running", self.run_script(terminal=terminal))

    def test_reports_that_no_daemon_remains(self):
        self.boot("xapi")
        self.write("fail-late", "")
        self.assertIn("no daemon is responding", self.run_script(status=1))

    def prepare_rollback(self, live_update):
        """Enables vxenstored. The next live update runs the given shell commands."""
        self.boot("xen")
        self.run_script()
        self.write("sys/hypervisor/version/major", "4\n")
        self.write("sys/hypervisor/version/minor", "17\n")
        (self.root / DUMP).parent.mkdir(parents=True)
        for path, text in {
            "usr/sbin/xenstored": "",
            "bin/xenstore-exists": "false",
            "bin/vxs": f"echo vxs import --replace {DUMP}",
            "bin/xenstore-control": re.sub(r"(?<=live-update\) ).*(?= ;;)", live_update,
                                           self.read("bin/xenstore-control")),
        }.items():
            self.write(path, f"#!/bin/sh\n{text}\n").chmod(0o755)

    def expect_failed_rollback(self, message):
        settings = self.read(SETTINGS)
        self.assertIn(message, self.run_script(name="vxenstored-disable", status=1))
        self.assertEqual(self.read(SETTINGS), settings)

    def test_rollback_detects_that_c_xenstored_has_exited(self):
        self.prepare_rollback(f": >{DUMP}; rm running")
        self.expect_failed_rollback("did not load the store")
        self.expect_failed_rollback("has left the store")
        self.boot("xen")
        self.assertIn("has left the store", self.run_script(status=1))

    def test_rollback_detects_an_empty_restart(self):
        self.prepare_rollback(f": >{DUMP}")
        self.expect_failed_rollback("did not load the store")
        self.expect_failed_rollback("has left the store")

    def test_rollback_discards_only_the_transactions_of_guests(self):
        self.prepare_rollback('if [ "$2" = -F ]; then echo C >running; else cat refusal; false; fi')
        refusal = "Domains with long running transactions:\nDomain 10: 60 s"
        self.write("refusal", refusal + "\nDomain 0: 60 s")
        self.expect_failed_rollback("nothing was changed")
        self.write("refusal", refusal)
        self.assertIn("Domain 10", self.run_script(name="vxenstored-disable"))

    def test_rollback_discards_overlapping_transactions(self):
        self.prepare_rollback('if [ "$2" = -F ]; then echo C >running; else echo Overlapping transactions; false; fi')
        self.assertIn("discarding", self.run_script(name="vxenstored-disable"))


if __name__ == "__main__":
    unittest.main()
