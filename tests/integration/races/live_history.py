"""The base of the tests that need a private daemon and one client."""

import subprocess

from clients import Client
from history import HistoryTest
from programs import BUILD, Daemon

DAEMON = BUILD / "daemon/vxenstored"


class LiveHistoryTest(HistoryTest):
    def setUp(self):
        super().setUp()
        self.repository = self.directory / "state/history.git"
        self.supervisor = self.enterContext(Daemon(self.directory, env=self.environment))
        self.client = Client(self.supervisor.socket, "xl")
        self.addCleanup(self.client.close)

    def daemon_pid(self):
        return int(subprocess.check_output(["pgrep", "-x", "-P", str(self.supervisor.pid), "xenstored"]))

    def live_update(self):
        before = self.daemon_pid()
        self.assertEqual(self.client.call("control", "live-update", "-f", str(DAEMON)), "OK")
        self.assertEqual(self.client.call("control", "live-update", "-s"), "OK")
        self.assertNotEqual(self.daemon_pid(), before)
