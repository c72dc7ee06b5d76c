"""The base of the tests in this directory: queries one history with vxs and with stock Git."""

import contextlib
import os
import pathlib
import pty
import re
import tempfile
import termios
import unittest

from programs import ENVIRONMENT, VXS, Background, json_lines, run, run_vxs

COLUMNS = 80
TERMINAL = {"LANG": "C.UTF-8", "TERM": "xterm", "NO_COLOR": "1", "PAGER": "cat"}


def seqs(objects):
    return [each["seq"] for each in objects if each.get("schema") != "search_note/v1"]


class HistoryTest(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="vxs-races-", dir="/tmp")))
        self.repository, self.environment = None, ENVIRONMENT | TERMINAL

    def git(self, *arguments):
        return run("git", "--git-dir", self.repository, *arguments, errors="strict").stdout

    def source(self):
        """Returns the options that select the history."""
        return ["--repository", self.repository]

    def vxs(self, *arguments):
        """Returns the JSON objects that a command prints. Status 1 stands for an empty result."""
        return json_lines(run_vxs(*self.source(), "--json", *arguments, statuses=(0, 1), env=self.environment))

    def screen(self, *arguments):
        """Returns the text that a command prints on a terminal."""
        terminal, device = pty.openpty()
        termios.tcsetwinsize(device, (50, COLUMNS))
        output = b""
        with Background(VXS, *self.source(), *arguments, env=self.environment, stdout=device, stderr=device) as process:
            os.close(device)
            with contextlib.suppress(OSError):  # EIO after the last byte
                while data := os.read(terminal, 65536):
                    output += data
            process.wait()
        os.close(terminal)
        self.assertIn(process.returncode, (0, 1), (arguments, output))
        return "".join(line.rstrip() + "\n" for line in output.decode().splitlines())

    def check_authors_are_accepted(self, log):
        """`log` is the result of `log --graph`. Each name must select exactly its entries."""
        for field in ("author", "client"):
            for name in sorted({entry[field] for entry in log if entry["client"]}):
                found = [entry for entry in self.vxs("log", "--graph", "--by", name)
                         if entry["schema"] == "commit/v1" and entry["client"]]
                self.assertEqual(seqs(found), seqs(entry for entry in log if entry[field] == name), name)

    def check_revisions_are_accepted(self, log, entry):
        """Passes back each name and time that vxs prints for `entry`, or for a related change."""
        text = self.screen("show", entry["seq"])
        for name in (entry["commit"], entry["commit"][:10]):
            self.assertEqual(seqs(self.vxs("show", name)), [entry["seq"]], name)
        for name in sorted(set(re.findall(r"(?<!\w)#\d+", text))):
            self.assertTrue(self.vxs("ls", "/", "--at", name), name)
        for name in re.findall(r"^Client: +([^,\n]+)", text, re.MULTILINE):
            found = self.vxs("log", "--graph", "--by", name, "--until", entry["seq"], "-n", 1)
            self.assertEqual(seqs(found), [entry["seq"]], name)
        for time in (entry["time"], re.search(r"^Time: +(.*)", text, re.MULTILINE)[1]):
            self.assertIn(entry["seq"], seqs(self.vxs("log", "--graph", "--since", time, "--until", time)), time)
        if log[0]["time"][:10] == log[-1]["time"][:10]:  # A time of day refers to the last day.
            line = self.screen("log", "--graph", "--until", entry["seq"], "-n", "1")
            time = re.search(r"\d\d:\d\d:\d\d\.\d+", line)[0]
            self.assertIn(entry["seq"], seqs(self.vxs("log", "--graph", "--since", time, "--until", time)), time)
