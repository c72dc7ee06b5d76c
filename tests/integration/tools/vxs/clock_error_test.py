"""Tests the commands that take a time, on a daemon whose clock was briefly wrong."""

import json
import os
import pathlib
import struct
import tempfile
import time
import unittest

from programs import BUILD, ENVIRONMENT, Daemon, run_vxs
from wire_client import Type, WireClient

HOUR = 3600


class ClockErrorTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = ENVIRONMENT | {"XENSTORED_RUNDIR": self.directory}
        self.clock = self.enterContext(open(self.directory / "clock", "wb"))
        self.start = int(time.time()) - 10 * HOUR
        self.set_clock(-100)
        daemon = self.enterContext(Daemon(self.directory, env=self.env | {
            "FAKE_CLOCK_FILE": self.clock.name, "LD_PRELOAD": BUILD / "tests/bin/libother_boot.so"}))
        self.client = self.enterContext(WireClient(daemon.socket))
        self.client.call(Type.READ, "/")

    def set_clock(self, seconds):
        os.pwrite(self.clock.fileno(), struct.pack("q", int((self.start + seconds - time.time()) * 1e6)), 0)

    def vxs(self, command, *times):
        arguments = command.format(*(f"@{self.start + seconds}" for seconds in times)).split()
        return run_vxs("--json", *arguments, env=self.env, check=False)

    def column(self, field, command, *times):
        result = self.vxs(command, *times)
        self.assertEqual((result.returncode, result.stderr), (0, ""), command)
        return [json.loads(line)[field] for line in result.stdout.splitlines()]

    def check(self, offset):
        """Writes the values 0 to 4, 100 seconds apart. The clock is wrong for the value 2."""
        for value in range(5):
            self.set_clock(100 * value + (offset if value == 2 else 0))
            self.client.call(Type.WATCH, f"/w{value}", "token")
            self.client.call(Type.WRITE, "/x", value)
            self.client.call(Type.READ, "/x")
        seqs = self.column("seq", "log --reverse /x")
        for seconds, value in (50, 0), (350, 3), (450, 4):
            self.assertEqual(self.column("value", "read /x --at {}", seconds), [str(value)])
            self.assertEqual(self.column("seq", "log --reverse /x --until {}", seconds), seqs[:value + 1])
            self.assertEqual(len(self.column("path", "watches --at {}", seconds)), value + 1)
        self.assertEqual(self.column("seq", "log --reverse --since {}", 50), seqs[1:])
        self.assertEqual(self.column("seq", "log --since {}", 350), seqs[4:])
        self.assertEqual(self.column("commit_count", f"top time --intervals 10 --since {seqs[0]}")[-1], 1)

        result = self.vxs("read /x --at {}", 250)
        self.assertEqual(result.stderr.count("is ambiguous"), 1)
        self.assertEqual(json.loads(result.stdout.splitlines()[1])["candidate_seqs"], seqs[1:3])
        for command in "restore /x --at {}", "pin add incident {}":
            result = self.vxs(command, 250)
            self.assertEqual((result.returncode, result.stdout), (1, ""))
            self.assertRegex(result.stderr, f"ambiguous.*#{seqs[1]} .*#{seqs[2]} ")
            self.assertEqual(self.vxs(command, 350).returncode, 0)

    def test_quiet_night_after_a_correction(self):
        for seconds, value in (0, "a"), (1800, "b"), (3600, "c"), (5400, "d"), (2400, "new"), (9 * HOUR, "morning"):
            self.set_clock(seconds)
            self.client.call(Type.WRITE, "/x", value)
        for seconds in 3 * HOUR, 8 * HOUR:
            self.assertEqual(self.column("value", "read /x --at {}", seconds), ["new"])
            self.assertEqual(len(self.column("seq", "log /x --since {}", seconds)), 1)
            self.assertEqual(len(self.column("seq", "log /x --until {}", seconds)), 5)
        for command in "restore /x --at {}", "pin add incident {}":
            self.assertRegex(self.vxs(command, 4000).stderr, "cannot select.*ambiguous")

    def test_top_time_covers_a_history_that_starts_with_a_wrong_date(self):
        for hours in 8, *range(10):
            self.set_clock(hours * HOUR)
            self.client.call(Type.WRITE, "/x", hours)
        self.assertEqual(self.column("commit_count", "top time /x --intervals 2"), [5, 6])

    def test_years_ahead(self):
        self.check(50_000 * HOUR)

    def test_an_hour_ahead(self):
        self.check(HOUR)

    def test_an_hour_behind(self):
        self.check(-HOUR)

    def test_1970(self):
        self.check(-self.start)


if __name__ == "__main__":
    unittest.main()
