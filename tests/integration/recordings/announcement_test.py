"""Checks which VMs `vxs metrics` announces at each mark of the recorded histories."""

import datetime
import json
import re
import shutil
import socketserver
import threading
import unittest

from programs import RECORDINGS, import_recording
from simulated_host import SimulatedHost
from why_test import SECOND, TRUTH, read_marks
from wire_client import HEADER, Type


class StatusHandler(socketserver.StreamRequestHandler):
    """Stands in for the daemon that wrote a recording."""

    def handle(self):
        while header := self.rfile.read(HEADER.size):
            kind, request, transaction, size = HEADER.unpack(header)
            reply = json.dumps(self.server.status) if self.rfile.read(size).startswith(b"vxs-status\0") else None
            payload = f"{reply or 'ENOENT'}\0".encode()
            self.wfile.write(HEADER.pack(kind if reply else Type.ERROR, request, transaction, len(payload)) + payload)


class AnnouncementTest(unittest.TestCase):
    def setUp(self):
        host = self.host = self.enterContext(SimulatedHost())
        host.boot()
        host.sync()
        status = host.status()
        host.shut_down()
        host.run_dir.mkdir()
        server = self.enterContext(socketserver.ThreadingUnixStreamServer(str(host.run_dir / "socket"), StatusHandler))
        server.status = status | {"history_seq": status["seq"]}
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)

    def load(self, path):
        """Returns the ID and time of each commit, newest first."""
        shutil.rmtree(self.host.history)
        import_recording(path, self.host.history)
        commits = re.findall(r"(?ms)^@(\w{40})$.*?^Time: (\S+)$",
                             self.host.git("log", "--first-parent", "--format=@%H%n%B"))
        return [(commit, round(datetime.datetime.fromisoformat(text).timestamp() * SECOND)) for commit, text in commits]

    def announced(self, commit, time_us):
        self.host.git("update-ref", "refs/heads/main", commit)
        self.host.step_clock(time_us - self.host.now())
        metrics = self.host.vxs("metrics").stdout
        self.assertIn('{problem="status-incomplete"} 0', metrics)
        return set(re.findall(r'problem="vm-failed",name="(.*)",kind="\w+"} 1', metrics))

    def test_only_failed_vms_are_announced(self):
        announced_marks = set()
        for path in sorted(RECORDINGS.glob("vxenstored/*.fast-export.xz")):
            commits = self.load(path)
            marks = read_marks(path.with_name(path.name.split(".")[0] + ".marks"))
            failing = {vm for label, (vm, _) in marks.items() if TRUTH[label]["verdict"] == "failed"}
            for label, (vm, time_us) in marks.items():
                with self.subTest(path.name, label=label):
                    names = self.announced(next(commit for commit, at_us in commits if at_us <= time_us), time_us)
                    self.assertEqual(names - failing, set())
                    if vm in names:
                        announced_marks.add(label)
        self.assertEqual({label for label in announced_marks if TRUTH[label]["verdict"] != "failed"}, set())
        self.assertLessEqual({"missing-bridge.failed", "script-hangs.failed", "missing-kernel.failed"}, announced_marks)


if __name__ == "__main__":
    unittest.main()
