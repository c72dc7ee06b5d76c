"""The base of the tests that need a private daemon and one client."""

from pathlib import Path

from clients import Client
from history import HistoryTest
from programs import BUILD, Daemon

DAEMON = BUILD / "daemon/vxenstored"


def process_name(pid):
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return None


class LiveHistoryTest(HistoryTest):
    def setUp(self):
        super().setUp()
        self.repository = self.directory / "state/history.git"
        self.supervisor = self.enterContext(Daemon(self.directory, env=self.environment))
        self.client = Client(self.supervisor.socket, "xl")
        self.addCleanup(self.client.close)

    def daemon_pid(self):
        pid = self.supervisor.pid
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        (daemon,) = (child for child in children if process_name(child) == "xenstored")
        return int(daemon)

    def live_update(self):
        before = self.daemon_pid()
        self.assertEqual(self.client.call("control", "live-update", "-f", str(DAEMON)), "OK")
        self.assertEqual(self.client.call("control", "live-update", "-s"), "OK")
        self.assertNotEqual(self.daemon_pid(), before)
