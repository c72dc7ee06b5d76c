"""Counts the real daemon's publications, each of which costs several disk flushes, in real time."""

import re
import time
import unittest

from long_run import quick_or_full
from programs import wait_until
from simulated_host import SimulatedHost
from wire_client import Type

SECONDS = quick_or_full(35, 130)
MIN_INTERVAL = 50  # between deferred publications, in seconds


class PublicationsTest(unittest.TestCase):
    def setUp(self):
        self.host = SimulatedHost()
        self.addCleanup(self.host.__exit__)
        self.host.boot()
        self.guest = self.host.start_vm("desktop")
        self.host.sync()
        self.host.write("/tool/awaited", 1)  # A query also requests the next record.
        wait_until(lambda: self.is_published("awaited"), "the awaited change is published")

    def head(self):
        return (self.host.history / "refs/heads/main").read_text()

    def is_published(self, value):
        return value in self.host.git("log", "-p", "-n", 5, "main")

    def test_guest_is_published_once_a_minute_despite_scrapes(self):
        host, guest = self.host, self.guest
        heads, start = {self.head()}, time.monotonic()
        for second in range(SECONDS):
            guest.call(Type.WRITE, "data/memory", f"report-{second}")
            guest.call(Type.UNWATCH if second % 2 else Type.WATCH, "data/other", "token")
            self.assertEqual(guest.call(Type.WRITE, "/tool/forbidden", 1, check=False), "EACCES")
            if second % 5 == 0:
                metrics = host.vxs("metrics").stdout
            # Delay: paces the guest.
            time.sleep(max(0, start + second + 1 - time.monotonic()))
            heads.add(self.head())
        elapsed = time.monotonic() - start
        print(f"{len(heads) - 1} publications in {elapsed:.0f} s")
        self.assertLessEqual(len(heads) - 1, (elapsed + 10) // MIN_INTERVAL)
        self.assertGreaterEqual(len(heads) - 1, SECONDS // 100)
        self.assertLess(int(re.search(r"^vxenstored_history_lag_records (\d+)", metrics, re.M)[1]), 3 * 20)

        host.write("/tool/toolstack", 1)
        wait_until(lambda: self.is_published("toolstack"), "the toolstack's change is published")
        self.assertTrue(self.is_published(f"report-{SECONDS - 1}"))

    def test_flood_is_not_deferred(self):
        start = time.monotonic()
        for number in range(400):
            self.guest.call(Type.WRITE, "data/flood", f"{number:01500}")
        wait_until(lambda: self.is_published("data/flood"), "the flood is published")
        self.assertLess(time.monotonic() - start, MIN_INTERVAL - 5)


if __name__ == "__main__":
    unittest.main()
