#!/usr/bin/python3
"""Compares the ingested logs with a plain search of their text. Requires VXS_BUILD_DIR."""

import json
import lzma
import re
import subprocess
import tempfile
import unittest

from why_test import RECORDINGS, VXS


def vxs(*arguments, text=None):
    result = subprocess.run([VXS, "--json", *arguments], input=text, capture_output=True, text=True)
    assert result.returncode in (0, 1), result.stderr
    return [json.loads(line) for line in result.stdout.splitlines()]


def count_idle_unwatches(text):
    """Counts the requests in an access log to remove a watch that it does not show as registered."""
    watches, count = set(), 0
    for client, prefix, watch in re.findall(r" ([AD]\d+) +(un|)watch +(\S+ \S+)", text):
        count += bool(prefix) and (client, watch) not in watches
        (watches.discard if prefix else watches.add)((client, watch))
    return count


class IngestTest(unittest.TestCase):
    def check(self, text, repository):
        def count(pattern):
            return len(re.findall(pattern, text))

        [summary] = vxs("ingest", "-", "--output", repository, text=text)
        self.assertEqual(summary["conflict_count"], count("EAGAIN"))
        # In a log without commits, only the requests show a replay.
        replays = count(r"r\(\d+\):\S+ +commit") if count(" commit") else len(set(re.findall(r" r\(\d+\):\S+", text)))
        self.assertEqual(summary["replay_count"], replays)
        refused = [each for each in vxs("-R", repository, "log", "--op", "refused") if "seq" in each]
        self.assertEqual(len(refused), count(r"( error +|ERROR \()E(?!NOENT|AGAIN)"))
        self.assertEqual([each for each in vxs("-R", repository, "top", "conflicts") if "path" in each], [])
        watches = [each for each in vxs("-R", repository, "watches", "--all") if "path" in each]
        self.assertEqual(len(watches), count(r" [AD]\d+ +watch |IN .* WATCH "))
        self.assertEqual(sum(each["end_reason"] == "removed" for each in watches),
                         count(r" [AD]\d+ +unwatch |IN .* UNWATCH ") - count_idle_unwatches(text))

    def test_counts_agree(self):
        logs = sorted(RECORDINGS.glob("*/*.log.xz"))
        self.assertTrue(logs)
        for path in logs:
            with self.subTest(path), tempfile.TemporaryDirectory() as directory:
                self.check(lzma.decompress(path.read_bytes()).decode(), f"{directory}/log.git")


if __name__ == "__main__":
    unittest.main()
