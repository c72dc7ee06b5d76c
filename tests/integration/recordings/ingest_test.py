#!/usr/bin/python3
"""Compares the ingested logs with a plain search of their text. Requires VXS_BUILD_DIR."""

import lzma
import re
import subprocess
import tempfile
import unittest

from programs import RECORDINGS, json_lines, run_vxs


def vxs(*arguments, text=""):
    return json_lines(run_vxs("--json", *arguments, input=text, statuses=(0, 1)))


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
        # In a log without errors, only an invalid path shows a refusal.
        self.assertEqual(len(refused), count(r"( error +|ERROR \()E(?!NOENT|AGAIN)") or count(r" write +\S*//"))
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

    def ingest(self, lines):
        """Returns the summary, and the text of all objects."""
        repository = self.enterContext(tempfile.TemporaryDirectory()) + "/log.git"
        [summary] = vxs("ingest", "-", "--output", repository, text="".join(line + "\n" for line in lines))
        return summary, subprocess.check_output(
            ["git", "--git-dir", repository, "cat-file", "--batch-all-objects", "--batch"], errors="replace")

    def ingest_syslog(self, *records):
        return self.ingest(f"Dec 30 23:24:59 host oxenstored:  A7 {record}" for record in records)

    def test_invalid_path_is_refused_once_with_or_without_its_error(self):
        for reply in ([], ["error EINVAL "]):
            summary, text = self.ingest_syslog("write /a//b SECRET", *reply, "write /c 1")
            self.assertEqual(re.findall("Event: refused (.*)", text), ["WRITE /a//b EINVAL"])
            self.assertNotIn("SECRET", text)
            self.assertEqual(summary["gap_count"], 0)

    def test_damaged_access_log_invents_no_refusal(self):
        for damage in ("error EAG", "error EIN A7 write /vm/1/vncpasswd SECRET", "write /a/", "write /a/b.."):
            summary, text = self.ingest_syslog("write /a 1", damage, "write /c 1")
            self.assertNotRegex(text, "SECRET|refused")
            self.assertEqual(summary["gap_count"], 1)

    def test_damaged_trace_log_reveals_no_secret(self):
        path = "/local/domain/5/console/vnc-pass"
        for damage in (["IN READ (/a )", f"IN READ ({path} )", "OUT READ (SECRET)"],
                       ["IN RM (/a )", f"OUT ERROR (EI WRITE ({path} SECRET)"],
                       [f"IN WRI {path} SECRET (x)", "OUT ERROR (EINVAL )"]):
            records = ["IN TRANSACTION_START ( )", "OUT TRANSACTION_START (1 )", "IN WRITE (/b 1)", "OUT WRITE (OK )",
                       *damage, "IN TRANSACTION_END (T )", "OUT TRANSACTION_END (OK )"]
            _, text = self.ingest(["CREATE connection 0x10", "CREATE connection 0x20"] +
                                  [record.replace(" ", " 0x20 20261230 10:00:00 ", 1) for record in records])
            self.assertIn("Step: write", text)
            self.assertNotIn("SECRET", text)


if __name__ == "__main__":
    unittest.main()
