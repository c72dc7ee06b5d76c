"""Tests what the real daemon keeps on a filling disk and with a wrong clock, and what vxs reports."""

import json
import os
import shutil
import unittest

from simulated_host import DAY, DISK_SIZE, DISK_TOTAL, MIB, SimulatedHost
from wire_client import Type


class RetentionTest(unittest.TestCase):
    def setUp(self):
        self.host = SimulatedHost()
        self.addCleanup(self.host.__exit__)
        self.host.boot()

    def write_weeks(self, count, mib=0):
        for week in range(count):
            self.host.sync()
            self.host.advance(8 * DAY)
            self.host.write("/week", week)
            for _ in range(mib):
                for i in range(256):
                    self.host.write(f"/fill/{i % 64}", os.urandom(2000).hex())
                self.host.sync()  # A container's journal is small, so a lagging history would get a gap.
        self.host.sync()

    def weeks(self):
        return self.host.git("log", "--grep=^Request: .* /week", "--format=%H").count("\n")

    def expect_weeks(self, count):
        self.host.wait_for(lambda _: self.is_within_limits(), "epochs expire")
        self.host.vxs("pin", "rm", "none", check=False)  # Waits for the writer to finish.
        self.assertEqual(self.weeks(), count)

    def is_within_limits(self):
        result = self.host.vxs("--json", "status", "--history", check=False)  # It can fail during an expiry.
        return result.returncode == 0 and not any(epoch["expiring"] for epoch in json.loads(result.stdout)["epochs"])

    def status(self):
        return " ".join(self.host.vxs("status", "--all", check=False).stdout.split())

    def suspend(self):
        self.host.set_free_space(self.host._clock[DISK_TOTAL] // 40)
        self.host.write("/waiting", "1")
        self.host.wait_for(lambda status: status["history_state"] == "suspended", "the history is suspended")

    def test_age_expiry_works_during_a_suspension_which_leaves_no_gap(self):
        self.write_weeks(3)
        self.suspend()
        self.assertEqual(self.weeks(), 3)
        (self.host.dir / "config").write_text('[history]\nmax-age = "10d"\n')
        self.assertRegex(self.host.vxs("status", "--history").stdout, r"to delete .*\(max-age\)")
        self.host.configure(max_age="10d")
        self.expect_weeks(2)
        self.host.advance(11 * DAY)
        self.expect_weeks(0)
        self.host.set_free_space(DISK_SIZE)
        self.host.sync()
        self.assertIn("/waiting", self.host.git("log", "--format=%s"))
        self.assertIn("holds changes older than max-age", self.status())

    def test_only_a_lower_limit_deletes_from_a_smaller_full_or_shrinking_disk(self):
        self.write_weeks(3, mib=22)
        self.host.shut_down()
        shutil.copytree(self.host.state.rename(self.host.dir / "old-volume"), self.host.state)
        self.host._clock[DISK_TOTAL] = 600 * MIB
        self.host.set_free_space(500 * MIB)
        self.host.boot()
        self.host.sync()
        self.expect_weeks(3)
        self.suspend()
        self.assertIn("or set max-size", self.status())
        self.host._clock[DISK_TOTAL] = 200 * MIB  # as ZFS reports it
        self.host.set_free_space(5 * MIB)
        self.host.configure(max_age="100d")
        self.expect_weeks(3)
        self.host.configure(max_size="64MiB")
        self.expect_weeks(2)

    def test_a_guest_does_not_wait_for_the_records_of_a_suspended_history(self):
        self.host.shut_down()
        (self.host.dir / "config").write_text('journal-max-size = "4MiB"\n')
        self.host.boot()
        guest = self.host.start_vm("writer")
        self.host.sync()
        self.suspend()
        for _ in range(290):  # Less than half of the journal, but too much for the transaction to fit.
            self.host.write("/fill", os.urandom(2000).hex())
        transaction = int(guest.call(Type.TRANSACTION_START))
        for i in range(900):
            guest.call(Type.WRITE, f"data/{i}", "x" * 2000, transaction=transaction)
        guest.call(Type.TRANSACTION_END, "T", transaction=transaction)

    def test_the_spare_file_has_room_for_a_copy_of_the_tree(self):
        for i in range(512):
            self.host.write(f"/large/{i}", os.urandom(2000).hex())
        self.host.sync()
        self.assertGreater((self.host.history / "vxenstored/spare").stat().st_size, 2 * MIB)

    def test_status_reports_a_limit_that_cannot_fit(self):
        self.host.sync()
        self.host.set_free_space(500 * MIB)
        self.assertNotIn("cannot fit", self.status())
        self.assertIn("cannot fit", self.host.vxs("status", "--history").stdout)
        self.host.configure(max_size="8GiB")
        self.host.sync()
        self.assertIn("max-size of 8 GiB cannot fit", self.status().replace("8.0", "8"))

    def test_boot_with_a_wrong_clock_waits_for_a_day(self):
        self.host.configure(max_age="30d")
        self.write_weeks(2)
        self.host.shut_down()
        self.host.step_clock(400 * DAY)
        self.host.boot()
        self.host.sync()
        self.assertIn("Age expiry waits", self.status())
        self.assertEqual(self.weeks(), 2)
        self.host.advance(DAY)
        self.expect_weeks(0)
        self.assertNotIn("Age expiry waits", self.status())


if __name__ == "__main__":
    unittest.main()
