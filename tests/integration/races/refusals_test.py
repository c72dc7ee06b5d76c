"""Checks the record of socket clients' failed requests, and the names of scripts."""

import os
import signal
import subprocess
import unittest

from live_history import LiveHistoryTest
from programs import ENVIRONMENT, run_vxs, wait_until

TOOL = """#!/usr/bin/python3 -B
import os, sys
from wire_client import Type, WireClient
WireClient(os.environ["SOCKET"]).call(Type.WRITE, *sys.argv[1:3], check=False)
"""


class RefusalsTest(LiveHistoryTest):
    def setUp(self):
        super().setUp()
        self.environment = self.supervisor.environment

    def source(self):
        wait_until(lambda: "may be missing" not in run_vxs("log", "-n", 1, check=False, env=self.environment).stderr,
                   "the history is current")
        return []

    def refusals(self, *arguments):
        return [entry for entry in self.vxs("log", "--op", "refused", *arguments) if entry.get("refusal")]

    def total(self):
        return sum(entry["refusal"]["count"] for entry in self.refusals())

    def install(self, name, text):
        (self.directory / name).write_text(text)
        (self.directory / name).chmod(0o755)

    def execute(self, *command):
        self.install("xenstore-write", TOOL)
        subprocess.run(command, check=True, cwd=self.directory, env=ENVIRONMENT | {
            "SOCKET": self.directory / "socket", "PATH": f"{self.directory}:/usr/bin:/bin"})

    def fail_often(self):
        for _ in range(100):
            self.assertEqual(self.client.call("write", "/loop/a.b", "1"), "EINVAL")

    def test_invalid_path_is_found_by_itself_and_by_its_parent(self):
        for path in ("/a/eth0.100/mtu", "/b/0000:03:00", "/c//x", "/d/x\x1b[2J\n", "/e/key=hunter2", "/f/.meta",
                     "/g/key hunter2", "/h/key\nhunter2"):
            self.assertEqual(self.client.call("write", path, "hunter2"), "EINVAL")
            [entry] = self.refusals(path)
            self.assertEqual(entry["author"], "xl")
            self.assertEqual(self.refusals(path[:2]), [entry])
            self.assertRegex(self.screen("show", entry["seq"]), r"(?s)Client: +xl.*invalid\s+path")
        self.assertNotRegex(self.git("log", "-p"), "hunter2|\x1b")
        self.assertEqual(self.vxs("vms"), [])

    def test_a_path_cannot_imitate_an_omission(self):
        self.client.call("write", "/a/**", "1")
        self.assertEqual([entry["refusal"]["path"] for entry in self.refusals()], ["/a/*"])

    def test_shell_loop_is_bounded_and_hides_no_other_script(self):
        self.install("loop", "#!/bin/sh\nfor i in $(seq 20); do xenstore-write /a.$i 1; done\n")
        self.install("once", "#!/bin/sh\nxenstore-write /a.1 1; true\n")
        self.execute("loop")
        self.execute("once")
        self.assertLess(len(self.refusals()), 12)
        self.assertEqual(self.total(), 21)
        self.assertEqual([entry["refusal"]["request"] for entry in self.refusals("--by", "once")], ["WRITE"])

    def test_count_survives_a_live_update_and_a_stop(self):
        self.fail_often()
        self.live_update()
        self.fail_often()
        self.supervisor.stop()
        self.assertEqual(self.total(), 200)

    def test_top_agrees_with_the_log(self):
        self.fail_often()
        self.client.call("read", "/missing")
        self.assertEqual(sum(row["refused_requests"] for row in self.vxs("top", "requests")), self.total())

    def test_omission_survives_a_crash(self):
        self.fail_often()
        os.kill(self.daemon_pid(), signal.SIGKILL)
        self.client.call("read", "/")
        self.assertEqual(self.refusals("/loop")[0]["refusal"]["request"], "OMITTED")

    def test_script_is_the_author(self):
        self.install("by-env", "#!/usr/bin/env bash\nxenstore-write /a 1; true\n")
        self.install("by-timeout", "#!/bin/sh\ntimeout 60 xenstore-write /a 2; true\n")
        self.install("agent.py", TOOL)
        for command, author in ((["by-env", "secret"], "by-env"), (["by-timeout"], "by-timeout"),
                                (["bash", "-eu", "by-env"], "by-env"),
                                (["python3", "-B", "agent.py", "/a", "3"], "agent.py"),
                                (["bash", "-ec", "xenstore-write /a 4; true", "secret"], "bash")):
            self.execute(*command)
            self.assertEqual(self.vxs("log", "/a")[0]["author"], author)


if __name__ == "__main__":
    unittest.main()
