"""Tests that the acknowledged changes are recorded before recording ends on purpose."""

import os
import signal
import unittest

from programs import BUILD, wait_until
from simulated_host import DISK_SIZE, MIB, SimulatedHost
from wire_client import Type, WireClient


class EndingTest(unittest.TestCase):
    def setUp(self):
        self.host = SimulatedHost()
        self.addCleanup(self.host.__exit__)
        self.host.boot()
        self.guest = self.host.start_vm("web")
        self.host.sync()

    def write_evidence(self):
        self.guest.call(Type.WRITE, "data/evidence", "acknowledged")

    def assert_recorded(self):
        self.assertIn("/data/evidence", self.host.git("grep", "-l", "acknowledged", "main"))
        self.assertNotIn("cannot record", self.host.log())

    def suspend(self, free):
        self.host.set_free_space(free)
        self.host.write("/waiting", "1")
        self.host.wait_for(lambda status: status["history_state"] == "suspended", "the history is suspended")

    def stall(self):
        """Returns a function that ends the stall."""
        pid = self.host.status()["history_pid"]
        os.kill(pid, signal.SIGSTOP)
        return lambda: os.kill(pid, signal.SIGCONT)

    def serve_after(self, message):
        wait_until(lambda: message in self.host.log(), f"the daemon logs '{message}'")
        with WireClient(self.host.supervisor.socket) as client:
            transaction = int(client.call(Type.TRANSACTION_START))
            client.call(Type.WRITE, "/meanwhile", "served", transaction=transaction)
            client.call(Type.TRANSACTION_END, "T", transaction=transaction)

    def wait_until_disabled(self):
        wait_until(lambda: self.host.status()["history_state"] == "off", "the history is disabled")

    def live_update(self, *options):
        for arguments in ("-f", BUILD / "daemon/vxenstored"), *options, ("-s",):
            self.assertEqual(self.host.client.call(Type.CONTROL, "live-update", *arguments), "OK")

    def test_shutdown_uses_the_reserve(self):
        self.suspend(MIB)
        self.write_evidence()
        self.host.shut_down()
        self.assert_recorded()
        self.host.set_free_space(DISK_SIZE)
        self.host.boot()
        self.host.sync()
        self.assertNotIn("may be missing", self.host.log())

    def test_shutdown_with_a_full_disk_logs_the_loss(self):
        self.suspend(0)
        self.write_evidence()
        self.host.shut_down()
        self.assertRegex(self.host.log(), r"cannot record #\d+\.\.#\d+ before the history ends: the disk is full")

    def test_shutdown_serves_until_the_history_has_caught_up(self):
        resume = self.stall()
        self.write_evidence()
        self.host.supervisor.terminate()
        self.serve_after("stopping:")
        resume()
        self.host.supervisor.wait()
        self.host.shut_down()
        self.assert_recorded()
        self.assertIn("served", self.host.git("show", "main:meanwhile"))

    def test_shutdown_records_the_nodes_of_an_over_quota_guest(self):
        self.host.configure(guest_burst="1MiB")
        while "exceeded its history quota" not in self.host.log():
            for _ in range(100):
                self.guest.call(Type.WRITE, "data/noise", os.urandom(1000).hex())
            self.host.sync()
        self.write_evidence()
        self.host.shut_down()
        self.assertIn("/data/evidence", self.host.git("ls-tree", "-r", "main"))
        self.assertNotIn("cannot record", self.host.log())

    def test_disabling_records_the_earlier_changes_and_no_later_ones(self):
        resume = self.stall()
        self.write_evidence()
        (self.host.dir / "config").write_text('[history]\nenabled = false\nmax-age = "3d"\n')
        self.host.supervisor.send_signal(signal.SIGHUP)
        self.serve_after("recording ends")
        resume()
        self.wait_until_disabled()
        self.assert_recorded()
        self.assertNotIn("meanwhile", self.host.git("ls-tree", "main"))

    def test_disabling_uses_the_reserve(self):
        self.suspend(100 * MIB)
        self.write_evidence()
        self.host.configure(enabled=False)
        self.assert_recorded()

    def test_live_update_that_reads_a_disabling_file(self):
        self.write_evidence()
        (self.host.dir / "config").write_text("[history]\nenabled = false\n")
        self.live_update()
        self.wait_until_disabled()
        self.assert_recorded()

    def test_live_update_to_a_disabling_command_line(self):
        self.write_evidence()
        self.live_update(("-c", " ".join(map(str, [*self.host.supervisor.args[1:], "--history", "off"]))))
        self.wait_until_disabled()
        self.assert_recorded()

    def test_ordinary_live_update_leaves_the_reserve_alone(self):
        self.suspend(100 * MIB)
        self.live_update()
        self.host.wait_for(lambda status: status["history_state"] == "suspended", "the history is suspended again")
        self.assertNotIn("waiting", self.host.git("ls-tree", "main"))


if __name__ == "__main__":
    unittest.main()
