"""The base of the tests that need a private daemon and one client."""

import subprocess
import time

from clients import Client
from history import BUILD, ENVIRONMENT, HistoryTest

DAEMON = BUILD / "daemon/vxenstored"


class LiveHistoryTest(HistoryTest):
    def setUp(self):
        super().setUp()
        self.directory.chmod(0o755)  # A daemon that root starts changes its user.
        self.repository = self.directory / "state/history.git"
        pid_file = self.directory / "pid"
        self.supervisor = self.enterContext(subprocess.Popen(
            [DAEMON, "--no-fork", "--xen", "off", "--pid-file", pid_file],
            env=ENVIRONMENT | {"XENSTORED_RUNDIR": self.directory}))
        self.addCleanup(self.supervisor.terminate)
        while not pid_file.exists() or not pid_file.read_text():
            self.assertIsNone(self.supervisor.poll())
            # Delay: the polling interval.
            time.sleep(0.02)
        self.client = Client(self.directory / "socket", "xl")
        self.addCleanup(self.client.close)

    def daemon_pid(self):
        return int(subprocess.check_output(["pgrep", "-x", "-P", str(self.supervisor.pid), "xenstored"]))

    def live_update(self):
        before = self.daemon_pid()
        self.assertEqual(self.client.call("control", "live-update", "-f", str(DAEMON)), "OK")
        self.assertEqual(self.client.call("control", "live-update", "-s"), "OK")
        self.assertNotEqual(self.daemon_pid(), before)
