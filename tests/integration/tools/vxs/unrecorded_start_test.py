"""Runs each command that takes a VM on histories that begin in the middle of that VM's life."""

import shutil
import unittest

from programs import BUILD, SOURCE, Background, json_lines, wait_until
from simulated_host import STORE_GFN, SimulatedHost
from wire_client import Type, WireClient

UUID = "01000000-0000-0000-0000-000000000000"  # The simulated handle of dom1.


class UnrecordedStartTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost(keep_free="1M"))

    def start_vm(self):
        self.guest = self.host.start_vm("old", vm_uuid=UUID)
        self.host.write(f"{self.guest.home}/store/port", self.guest.port)
        self.host.write(f"{self.guest.home}/store/ring-ref", STORE_GFN)

    def test_import(self):
        host, stream = self.host, self.host.dir / "stream"
        host.boot()
        self.start_vm()
        host.sync()
        host.vxs("export", "--stream-version", 1, stream)
        host.supervisor.stop()
        shutil.rmtree(host.history)
        for file in (host.run_dir / ".vxenstored/journal").iterdir():
            file.unlink()
        host.vxs("import", "--replace", stream)
        host.start_daemon()
        self.check_commands()

    def test_takeover(self):
        host = self.host
        del host.environment["LD_PRELOAD"]  # run-stock uses the real clock.
        host.supervisor = Background(SOURCE / "tests/fakexen/run-stock", "c", host.run_dir, start_new_session=True,
                                     env=host.environment | {"VXS_BUILD_DIR": BUILD})
        host.client = WireClient()
        wait_until(lambda: host.client.connect_ex(str(host.run_dir / "socket")) == 0, "C xenstored listens")
        self.start_vm()
        options = " ".join(map(str, ["--no-fork", "--xen", "on", *host.options]))
        for request in (("-f", BUILD / "daemon/vxenstored"), ("-c", options), ("-s",)):
            self.assertEqual(host.client.call(Type.CONTROL, "live-update", *request), "OK")
        self.check_commands()

    def test_gap(self):
        self.host.boot()
        self.host.sync()
        self.host.configure(enabled=False)
        self.start_vm()
        self.host.discard_journal()
        self.host.configure(enabled=True)
        self.check_commands()

    def test_expiry(self):
        self.host.boot()
        self.start_vm()
        self.host.sync()
        (self.host.history / "shallow").write_text(self.host.git("rev-parse", "main"))
        self.check_commands()

    def expect(self, command, text, status=0):
        self.host.sync()  # vxs itself waits for only two seconds.
        with self.subTest(command):
            result = self.host.vxs(*command.split(), check=False)
            self.assertIn(text, " ".join((result.stdout + result.stderr).split()))
            self.assertEqual(result.returncode, status, result)

    def check_commands(self):
        host = self.host
        host.sync()
        self.guest.call(Type.WATCH, "data/clue", "token")
        self.guest.call(Type.WRITE, "data/clue", "evidence")
        seq = host.status()["seq"]
        self.expect("quota old", "nodes")
        self.expect("wait old:data/clue", "")
        host.destroy_vm(self.guest)
        for command in ("why", "vms"):
            self.expect(f"{command} {UUID}", "old (dom1)")
        host.last_domid = 0
        host.start_vm("new")
        host.sync()

        vm = json_lines(host.vxs("--json", "vms", "old"))[0]
        self.assertIsNone(vm["start_time"])
        for operand in ("old", "old/1", f"old@{seq}", f"dom1#{vm['incarnation']}"):
            self.expect(f"why {operand}", "old (dom1) was destroyed")
            self.expect(f"vms {operand}", "old (dom1)")
        for command in ("log old", "log --vm old", "log --by old", "log old:data", "top paths old",
                        "watches --all --by old", "watches --all old:data/clue", f"ls --at {seq} old:data",
                        f"blame --at {seq} old:data", f"diff {seq}^ {seq} old:data", f"path --at {seq} old:data/clue"):
            self.expect(command, "clue")
        self.expect(f"read --at {seq} old:data/clue", "evidence")
        self.expect(f"restore --at {seq} old:data/clue", "belonged to old (dom1)", 1)
        self.expect("redact --dry-run old:data/clue", "epoch")
        self.expect("vms --names", "new old")
        self.expect("diff --starts old new", "old (dom1): its history is missing", 5)
        self.expect(f"report old -o {host.dir}/report.tar.gz", "vm-1")
        host.start_vm("old")
        self.expect("why old", "the previous instance, dom1, ended")


if __name__ == "__main__":
    unittest.main()
