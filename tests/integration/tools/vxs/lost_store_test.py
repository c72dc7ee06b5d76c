"""Tests a start without the previous store while guests are running, and the advice of `vxs status`."""

import glob
import json
import re
import shutil
import unittest
import uuid

from programs import BUILD, ENVIRONMENT, Background, run, wait_until
from simulated_host import STORE_GFN, SimulatedHost
from wire_client import TIMEOUT, Type

STOCK_DAEMONS = [path for root in ("", BUILD / "xen-utils")
                 for path in glob.glob(f"{root}/usr/lib/xen-4.*/bin/xenstored")]


class LostStoreTest(unittest.TestCase):
    def setUp(self):
        self.host = SimulatedHost()
        self.addCleanup(self.host.__exit__)
        self.boot()

    def boot(self):
        self.host.boot()
        self.host.last_domid = 0
        handle = uuid.UUID(bytes=(1).to_bytes(16, "little"))  # as in guest_relay.cc
        self.guest = self.host.start_vm("web", vm_uuid=handle)
        self.host.write(f"{self.guest.home}/store/port", self.guest.port)
        self.host.write(f"{self.guest.home}/store/ring-ref", STORE_GFN)
        self.host.sync()
        self.assertIsNone(self.problem("store-lost"))

    def problem(self, name):
        problems = json.loads(self.host.vxs("--json", "status", check=False).stdout)["problems"]
        return next((problem for problem in problems if problem["problem"] == name), None)

    def start_without_journal(self):
        self.host.supervisor.stop()
        shutil.rmtree((self.host.run_dir / ".vxenstored/journal").resolve())
        self.host.start_daemon()

    def hand_over(self):
        """Switches to a program that passes for C xenstored, but exits without loading the state."""
        program = self.host.dir / "xenstored"
        shutil.copy("/bin/false", program)
        with open(program, "ab") as file:
            file.write(b"state_dump")
        self.assertEqual(self.host.client.call(Type.CONTROL, "live-update", "-f", program), "OK")
        with self.assertRaises(ConnectionError):
            self.host.client.call(Type.CONTROL, "live-update", "-s", "-t", 5)
        self.host.supervisor.wait(TIMEOUT)

    def follow_advice(self, name):
        commands = re.findall(r"'((?:vxs|rm) [^']*)'", self.problem(name)["advice"])
        self.assertTrue(commands)
        for command in commands:
            run("sh", "-c", command, env=self.host.environment | {"PATH": f"{BUILD}/tools:{ENVIRONMENT['PATH']}"})

    def expect_restored(self):
        self.assertRegex(self.problem("store-lost")["message"], "restored from the history.*watches")
        self.assertEqual(self.guest.call(Type.READ, "name"), "web")

    def expect_empty(self):
        self.assertEqual(self.host.client.call(Type.READ, self.guest.home, check=False), "ENOENT")
        self.assertIn("empty store", self.problem("store-lost")["message"])
        self.host.sync()
        self.assertNotIn("unaffected", self.host.vxs("status", check=False).stdout)

    def expect_import(self, problem):
        before = self.host.git("rev-parse", "main").strip()
        self.follow_advice(problem)
        self.host.supervisor.wait(TIMEOUT)
        self.host.start_daemon()
        self.assertEqual(self.guest.call(Type.READ, "name"), "web")
        self.host.sync()
        self.assertIsNone(self.problem("store-lost"))
        self.assertEqual(self.host.vxs("read", f"{self.guest.home}/name").stdout, "web\n")
        self.host.git("merge-base", "--is-ancestor", before, "main")
        self.host.vxs("fsck")
        self.host.supervisor.stop()
        self.assertNotIn("import", self.problem("daemon-down")["advice"])
        self.host.start_daemon()

    def test_stop_restores_from_the_history(self):
        self.start_without_journal()
        self.expect_restored()
        self.follow_advice("store-lost")
        self.host.supervisor.stop()
        self.host.start_daemon()
        self.assertIsNone(self.problem("store-lost"))

    def test_stop_restores_from_a_history_in_memory(self):
        self.host.shut_down()
        self.host.configure(storage="memory")
        self.boot()
        self.start_without_journal()
        self.expect_restored()

    def test_stop_restores_from_a_suspended_history(self):
        self.host.set_free_space(0)
        self.host.write("/lost", 1)
        self.host.wait_for(lambda status: status["history_state"] == "suspended", "the history is suspended")
        self.start_without_journal()
        self.expect_restored()

    def test_power_cut_is_not_reported(self):
        self.host.cut_power()
        self.boot()

    def test_handover_never_restores_from_the_history(self):
        self.host.supervisor.stop()  # An earlier stop must not count.
        self.host.start_daemon()
        self.hand_over()
        (self.host.run_dir / "state_dump").unlink()  # as after a successful load
        self.start_without_journal()
        self.expect_empty()
        self.assertNotIn("import", self.problem("store-lost")["advice"])

    def test_import_after_a_failed_handover(self):
        self.hand_over()
        self.expect_import("daemon-down")

    def test_import_after_a_failed_handover_and_an_empty_start(self):
        self.guest.call(Type.WRITE, "data/late", 1)
        self.hand_over()
        self.host.start_daemon()
        self.expect_empty()
        self.assertEqual(self.host.vxs("import", "--replace", self.host.run_dir / "state_dump", check=False).returncode,
                         1, "a running daemon's store must not be replaced")
        self.expect_import("store-lost")
        self.assertEqual(self.guest.call(Type.READ, "data/late"), "1")

    def test_an_imported_stream_is_not_offered_again(self):
        self.hand_over()
        self.expect_import("daemon-down")
        self.host.supervisor.stop()
        (self.host.state / "shutdown/clean-shutdown").unlink()  # as after a crash
        self.start_without_journal()
        self.expect_empty()
        self.assertNotIn("import", self.problem("store-lost")["advice"])

    def test_import_names_the_domains_that_it_drops(self):
        self.host.vxs("export", self.host.dir / "saved")
        self.host.start_vm("newer")
        self.host.supervisor.stop()
        output = self.host.vxs("import", "--replace", self.host.dir / "saved").stdout
        self.assertEqual(re.findall(r"(dom\d+) is only in the replaced store", output), ["dom2"])
        self.host.start_daemon()

    def test_import_over_a_damaged_journal(self):
        self.hand_over()
        for path in (self.host.run_dir / ".vxenstored/journal").iterdir():
            with open(path, "r+b") as file:
                file.seek(20)
                file.write(b"X" * 200)
        error = self.host.vxs("import", "--replace", self.host.run_dir / "state_dump", check=False).stderr
        self.assertIn("run 'mv ", error)
        run("sh", "-c", re.search(r"'(mv [^']*)'", error)[1])
        self.expect_import("daemon-down")

    @unittest.skipUnless(STOCK_DAEMONS, "C xenstored is not installed")
    def test_stock_daemon_after_a_failed_handover(self):
        self.hand_over()
        environment = self.host.environment | {
            "FAKEXEN_DIR": self.host.run_dir / "machine", "FAKEXEN_RUNDIR": self.host.run_dir,
            "XENSTORED_ROOTDIR": self.host.run_dir, "LD_PRELOAD": BUILD / "tests/fakexen/libfakexen.so"}
        with Background(STOCK_DAEMONS[0], "-N", env=environment):
            wait_until(lambda: "vxenstored-enable" in self.problem("daemon-down")["advice"], "C xenstored serves")
            self.assertRegex(self.problem("daemon-down")["advice"], "empty store.*import --replace")
            (self.host.run_dir / "state_dump").touch()  # as after a failed live update of that daemon
            self.assertIn("Xenstore works", self.problem("daemon-down")["advice"])
        self.expect_import("daemon-down")


if __name__ == "__main__":
    unittest.main()
