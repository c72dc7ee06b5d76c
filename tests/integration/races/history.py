"""The base of the tests in this directory: queries one history with vxs and with stock Git."""

import contextlib
import json
import os
import pathlib
import pty
import re
import subprocess
import tempfile
import termios
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
BUILD = pathlib.Path(os.environ["VXS_BUILD_DIR"]).resolve()
COLUMNS = 80
ENVIRONMENT = {name: value for name, value in os.environ.items()
               if not re.match(r"XENSTORED_|VXS_|GIT_|LC_|COLUMNS$", name)} | {
    "TZ": "UTC0", "LANG": "C.UTF-8", "TERM": "xterm", "NO_COLOR": "1", "PAGER": "cat",
    "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1", "GIT_DEFAULT_REF_FORMAT": "files"}


def seqs(objects):
    return [each["seq"] for each in objects if each.get("schema") != "search_note/v1"]


class HistoryTest(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="vxs-races-", dir="/tmp")))
        self.repository = None

    def git(self, *arguments, **options):
        command = ["git", "--git-dir", self.repository, *arguments]
        return subprocess.check_output(command, env=ENVIRONMENT, **options).decode()

    def command(self, *arguments):
        return [BUILD / "tools/vxs", "--repository", self.repository, *map(str, arguments)]

    def vxs(self, *arguments):
        """Returns the JSON objects that a command prints. Status 1 stands for an empty result."""
        result = subprocess.run(self.command("--json", *arguments), env=ENVIRONMENT, capture_output=True,
                                text=True, timeout=60, check=False)
        self.assertIn(result.returncode, (0, 1), (arguments, result.stderr))
        return [json.loads(line) for line in result.stdout.splitlines()]

    def screen(self, *arguments):
        """Returns the text that a command prints on a terminal."""
        terminal, device = pty.openpty()
        termios.tcsetwinsize(device, (50, COLUMNS))
        output = b""
        with subprocess.Popen(self.command(*arguments), env=ENVIRONMENT, stdout=device, stderr=device) as process:
            os.close(device)
            with contextlib.suppress(OSError):  # EIO after the last byte
                while data := os.read(terminal, 65536):
                    output += data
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
