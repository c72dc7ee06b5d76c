"""Tests that `vxs top requests` and reports identify the programs that load the daemon."""

import json
import os
import re
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

import wire_client
from programs import ENVIRONMENT, Daemon, json_lines, run, run_vxs
from wire_client import Type, WireClient

# A short-lived client that only reads, like xenstore-ls.
TOOL = """import sys
from wire_client import Type, WireClient
client = WireClient(sys.argv[1])
for _ in range(int(sys.argv[2])):
    client.call(Type.READ, "/")
"""


class LoadTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.daemon = self.enterContext(Daemon(self.dir))
        (self.dir / "tool").write_text(TOOL)
        self.tool = f"{sys.executable} -BS {self.dir}/tool {self.daemon.socket}"

    def run_script(self, name, text, interpreter="sh"):
        (self.dir / name).write_text(text + "\nexit\n")  # Prevents an exec of the last command.
        run(interpreter, self.dir / name, env=ENVIRONMENT | {"PYTHONPATH": Path(wire_client.__file__).parent})

    def vxs(self, *arguments):
        return run_vxs(*arguments, env=self.daemon.environment)

    def clients(self, *arguments):
        return {row["client"]: row for row in json_lines(self.vxs("--json", "top", "requests", *arguments))}

    def callers(self):
        return {each["command"]: each["estimated_requests"] for each in self.clients()["tool"]["callers"]}

    def test_script_is_named_through_wrappers_and_inline_shells(self):
        tool = f"{self.tool} 100"
        scripts = {"plain": tool, "substitution": f"x=$({tool} | cat)", "limited": f"timeout 600 {tool}",
                   "each": f"echo 100 | xargs {self.tool}", "inline": f"timeout 600 bash -ec '{tool}; true'"}
        for name, text in scripts.items():
            self.run_script(name, text)
        self.run_script("poll.py", f"import os\nos.system('{tool}; true')", sys.executable)
        self.assertEqual(set(self.callers()), {*scripts, "poll.py"})

    def test_subshells_count_as_their_script(self):
        self.run_script("loop", f"echo $$ >{self.dir}/pid\nfor n in 1 2 3; do x=$({self.tool} 100 | cat); done")
        self.assertEqual([each["pid"] for each in self.clients()["tool"]["callers"]],
                         [int((self.dir / "pid").read_text())])

    def test_shares_follow_requests_rather_than_connections(self):
        self.run_script("heavy", f"{self.tool} 1500")
        self.run_script("light", f"for n in 1 2 3 4 5; do {self.tool} 100; done")
        callers = self.callers()
        self.assertGreater(callers["heavy"], callers["light"])
        self.assertAlmostEqual(sum(callers.values()), 2000, delta=2)
        self.assertRegex(self.vxs("top", "requests", "-n", 1).stdout, r" ~\d+ +run by heavy\[\d+\]")
        self.assertEqual(list(self.clients("--by", "light")), ["tool"])

    def test_idle_sockets_are_listed_beyond_the_row_limit(self):
        self.run_script("busy", f"{self.tool} 500")
        sockets = [self.enterContext(WireClient(self.daemon.socket)) for _ in range(50)]
        sockets[-1].call(Type.READ, "/")
        self.assertRegex(self.vxs("top", "requests", "-n", 1).stdout, rf"\n +50 +1  load_test.py +{os.getpid()}\n")
        self.assertEqual(self.clients()["load_test.py"]["open_sockets"], 50)
        sockets.pop().close()
        self.assertEqual(self.clients()["load_test.py"]["open_sockets"], 49)

    def test_report_has_the_tables_and_the_usage(self):
        self.run_script("busy", f"{self.tool} 500")
        self.enterContext(WireClient(self.daemon.socket))
        file = self.dir / "report.tar.gz"
        result = json.loads(self.vxs("--json", "report", "-o", file).stdout)
        key = {each["original"]: each["placeholder"] for each in result["placeholders"]}
        with tarfile.open(file) as archive:
            summary = archive.extractfile("vxs-report/summary.txt").read().decode()
        self.assertRegex(summary, rf" 500 +0 +0  {key['tool']} .*\n.* ~500 +run by {key['busy']}\[")
        self.assertRegex(summary, rf"\n +1 +1  {key['load_test.py']} ")
        self.assertRegex(summary, r"\ndaemon.cpu_seconds: \d+\.\d\d\ndaemon.age_seconds: \d+\n")
        self.assertGreater(int(re.search(r"daemon.resident_memory_bytes: (\d+)", summary)[1]), 100_000)


if __name__ == "__main__":
    unittest.main()
