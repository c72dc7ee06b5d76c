"""Runs each command that vxs suggests in a shell, and checks that it selects what the text names."""

import json
import re
import shlex
import unittest

import why_test
from long_run import quick_or_full
from programs import ENVIRONMENT, RECORDINGS, VXS, run
from why_test import read_marks, revision

STRIDE = quick_or_full(8, 1)
COMMAND = re.compile(r"(?<!\w)'(vxs (?:\\.|\$'[^']*'|[^'\\])*)'"
                     r"(\s+on\s+the\s+history's\s+host| for the status of this host)?")
OPERAND = re.compile(r"(?<= )(?:[^\s@]+@\d+|dom\d+)")
# A domid in a command for the host, or in the name of a file.
HOST_DOMID = re.compile(r"'(?:xl [a-z-]+ |xenstore-\w+ /local/domain/)(\d+)|\.(\d+)\.log(?!\s+\(a\s+later)")


def identity(vm):
    return vm["domid"], vm["start_time"]


def overlap(*vms):
    return max(vm["start_time"] or "" for vm in vms) <= min(vm["end_time"] or "~" for vm in vms)


class HintChecker:
    """Checks the advice about one history. `prefix` is the command line that selects it."""

    def __init__(self, test, prefix, environment=ENVIRONMENT):
        self.test, self.prefix, self.results = test, shlex.join(map(str, prefix)), {}
        self.environment = environment | {"PATH": f"{VXS.parent}:{environment['PATH']}"}
        self.vms = self.objects("vms")

    def shell(self, command):
        if command not in self.results:
            self.results[command] = run("bash", "-c", command, check=False, env=self.environment)
        return self.results[command]

    def text(self, *arguments):
        result = self.shell(f"{self.prefix} {shlex.join(arguments)}")
        return result.stdout + result.stderr

    def objects(self, *arguments):
        lines = self.shell(f"{self.prefix} --json {shlex.join(arguments)}").stdout.splitlines()
        return [each for each in map(json.loads, lines) if "verdict" in each]

    def check(self, text, named=()):
        """`named` has the VMs that the commands in `text` may select. Returns the commands' output."""
        output, allowed = "", list(map(identity, named))
        existing = [vm["domid"] for vm in self.vms if vm["exists"] and identity(vm) in allowed]
        for match in HOST_DOMID.finditer(text):
            self.test.assertIn(int(match[1] or match[2]), existing, text)
        for command, needs_host in COMMAND.findall(text):
            for operand in OPERAND.findall(command):
                at = re.search(r" why .* (--at) (\S+)", command)
                selected = self.objects("why", operand, *(at.groups() if at else ()))
                self.test.assertIn(selected and identity(selected[0]), allowed, text)
                if needs_host:
                    self.test.assertIn(selected[0]["domid"], existing, text)
            if not needs_host:
                result = self.shell(command)
                # A command that repeats a time after the end of the history has no known answer either.
                status = 5 if " --at @" in command and "the history ends at" in text else 0
                self.test.assertIn(result.returncode, (0, 1, 4, 5) if " why" in command else (status,), result)
                self.test.assertTrue(result.stdout, result)
                output += result.stdout
        return output

    def check_diagnosis(self, vm):
        """Returns the VMs that it names."""
        everything = [vm]
        for finding in vm["findings"]:
            self.test.assertTrue(finding["hint"], finding)
            others = [other for other in self.vms if other["domid"] != vm["domid"] and overlap(vm, other)
                      and f"(dom{other['domid']})" in finding["message"] + vm["summary"]]
            self.check(finding["hint"], others if finding["kind"] == "backend_domain_lost" else [vm, *others])
            everything += others
        for note in vm["notes"]:
            self.check(note["message"], everything)
        return everything

    def check_vm(self, *arguments):
        [vm] = self.objects("why", *arguments)
        return self.check(self.text("why", *arguments), self.check_diagnosis(vm))

    def check_overview(self, *options):
        problems = self.objects("why", *options)
        for vm in problems:
            self.check_diagnosis(vm)
        output = self.check(self.text("why", *options), problems[:1])
        self.test.assertTrue(output or not problems)

    def check_errors(self):
        for command in ("why absent", "why #1", "log --vm absent", "ls absent:", "show 1", "diff 1 HEAD",
                        "vms --orphans", "status", "watches"):
            self.check(self.text(*command.split()))


class HintsTest(unittest.TestCase):
    setUp, load = why_test.RecordingsTest.setUp, why_test.RecordingsTest.load

    def test_recordings(self):
        paths = sorted(RECORDINGS.glob("*/*.xz")) + sorted(RECORDINGS.glob("dumps/*/*.xz"))[::STRIDE]
        for number, path in enumerate(paths):
            with self.subTest(str(path.relative_to(RECORDINGS))):
                self.load(path)
                checker = HintChecker(self, ["vxs", "--repository", self.repository])
                checker.check_overview()
                if number % STRIDE != 0 and not path.name.startswith(("host-reboot", "refusals")):
                    continue
                checker.check_errors()
                marks = path.with_name(path.name.split(".")[0] + ".marks")
                for vm, time in list(read_marks(marks).values())[::-STRIDE] if marks.exists() else ():
                    at = "--at", revision(time)
                    checker.check_overview(*at)
                    checker.check_vm(vm, *at)
                    checker.check(checker.text("read", f"{vm}:domid", *at), checker.objects("why", vm, *at))


if __name__ == "__main__":
    unittest.main()
