"""Checks that the report of a recording gives the same answers as the recording."""

import unittest

import why_test
from long_run import quick_or_full
from programs import RECORDINGS, json_lines, run_vxs
from why_test import revision

STRIDE = quick_or_full(12, 1)
FINDING = ("kind", "device", "verdict", "start_time")
ENTRY = ("schema", "seq", "op", "domid", "has_succeeded")


class ReportTest(unittest.TestCase):
    setUp, vxs = why_test.RecordingsTest.setUp, why_test.RecordingsTest.vxs
    load, marks_of = why_test.RecordingsTest.load, why_test.RecordingsTest.marks_of

    def query(self, repository, *arguments):
        original, self.repository = self.repository, repository
        result = self.vxs("--json", *arguments)
        self.repository = original
        self.assertNotIn(result.returncode, (2, 3), result.stderr)
        return result.returncode, json_lines(result)

    def report(self, *arguments):
        file = self.directory / "report.tar.gz"
        self.assertEqual(self.query(self.repository, "report", "-o", file, *arguments)[0], 0)
        return file

    def diagnoses(self, repository, *arguments):
        status, objects = self.query(repository, "why", *arguments)
        return status, [(each["domid"], each["verdict"], each["phase"], each["waiting_for"],
                         [[finding[key] for key in FINDING] for finding in each["findings"]])
                        for each in objects if each["schema"] == "diagnosis/v1"]

    def entries(self, repository, *arguments):
        return [[*map(entry.get, ENTRY), (entry.get("conflicts_with") or {}).get("seq"),
                 (entry.get("transaction") or {}) | {"overwrites": None},
                 [other["seq"] for other in ((entry.get("transaction") or {}).get("overwrites") or [])],
                 [(race["kind"], race["seq"]) for race in entry.get("races", [])]]
                for entry in self.query(repository, "log", *arguments)[1] if "seq" in entry]

    def test_each_mark_has_the_same_diagnosis_in_the_report_of_its_vm(self):
        for number, (name, label, vm, time) in enumerate(self.marks_of("*/*.xz")):
            if number % STRIDE:
                continue
            with self.subTest(name, label=label):
                expected = self.diagnoses(self.repository, vm, "--at", revision(time))
                report = self.report(vm, "--until", revision(time))
                self.assertEqual(self.diagnoses(report, f"dom{expected[1][0][0]}"), expected)

    def test_whole_recordings_and_dumps_have_the_same_entries_and_diagnoses(self):
        races = RECORDINGS / "vxenstored/races.fast-export.xz"
        for path in sorted({races, *sorted(RECORDINGS.glob("**/*.xz"))[::STRIDE]}):
            with self.subTest(str(path)):
                self.load(path)
                report = self.report()
                self.assertEqual(self.diagnoses(report), self.diagnoses(self.repository))
                self.assertEqual(self.entries(report, "--graph", "/"), self.entries(self.repository, "--graph", "/"))
                self.assertEqual(self.query(report, "fsck")[0], 0)

    def test_report_of_a_vm_has_its_conflicts_and_their_causes(self):
        self.load(RECORDINGS / "vxenstored/races.fast-export.xz")
        causes = 0
        for vm in self.query(self.repository, "vms")[1]:
            domain = f"dom{vm['domid']}"
            report = self.report(domain)
            failed = self.entries(self.repository, "--failed", domain)
            self.assertEqual(self.entries(report, "--failed", domain), failed)
            # Any other conflict must involve a domain that the report covers.
            covered = [f"dom{each['domid']}" for each in self.query(report, "vms")[1]]
            records = {entry[1] for each in covered for entry in self.entries(self.repository, "--graph", each)}
            for entry in self.entries(report, "--failed"):
                if cause := entry[len(ENTRY)]:
                    self.assertTrue({entry[1], cause} & records, (domain, entry))
            for cause in {entry[len(ENTRY)] for entry in failed} - {None}:
                self.assertEqual(self.query(report, "show", str(cause))[1][0]["seq"], cause)
                causes += 1
            self.assertEqual(self.query(report, "fsck")[0], 0)
        self.assertTrue(causes)

    def test_period_without_the_vm_is_reported(self):
        self.load(RECORDINGS / "vxenstored/sample.fast-export.xz")
        file = self.directory / "report.tar.gz"
        for option, value, error in (("--since", "HEAD~1", "destroyed before"), ("--since", "1s", "destroyed before"),
                                     ("--until", "5", "in the history up to #")):
            self.assertIn(error, self.vxs("report", "vm02", "-o", file, option, value).stderr)

    def test_withheld_cause_is_named_and_can_be_kept(self):
        self.load(RECORDINGS / "vxenstored/start-failures.fast-export.xz")
        diagnosis = next(each for each in self.query(self.repository, "why", "--since", "1")[1]
                         if "Could not find bridge" in each["summary"])
        domain = f"dom{diagnosis['domid']}"
        [withheld] = self.query(self.report(domain), "why", domain)[1]
        self.assertRegex(withheld["summary"], r"vif-bridge failed on vif\d: withheld-\d+")
        file = self.directory / "report.tar.gz"
        self.assertIn("--keep errors", self.vxs("report", domain, "-o", file).stderr)
        # The recipient gets one caveat.
        result = run_vxs("-R", file, "why", domain, statuses=(1,))
        self.assertRegex(result.stderr, rf"^vxs: note: this report covers only {domain}, \S+ to \S+; [a-z ]+\n$")
        self.assertNotRegex(result.stdout, "Note:|Scope:")
        [kept] = self.query(self.report(domain, "--keep", "errors"), "why", domain)[1]
        self.assertEqual(kept["summary"], diagnosis["summary"])


if __name__ == "__main__":
    unittest.main()
