#!/usr/bin/python3
"""Checks `vxs why` against recordings of a real Xen host. See README.md. Requires VXS_BUILD_DIR."""

import csv
import datetime
import json
import pathlib
import re
import tempfile
import unittest

from programs import ENVIRONMENT, RECORDINGS, SOURCE, import_recording, json_lines, run, run_vxs

try:
    import jsonschema
except ModuleNotFoundError:
    print("SKIP: missing package: python3-jsonschema")
    jsonschema = None

HERE = pathlib.Path(__file__).resolve().parent
EXIT_STATUS = {"healthy": 0, "failed": 1, "in_progress": 4, "unknown": 5}
SECOND = 1_000_000


def read_table(path):
    with path.open() as file:
        return {row["label"]: row for row in csv.DictReader(file, delimiter="\t")}


def read_marks(path):
    """Returns {label: (VM, time in microseconds)}."""
    rows = (line.split("\t") for line in path.read_text().splitlines())
    return {label: (vm, int(time)) for label, vm, _, time in rows if label != "label"}


TRUTH = read_table(RECORDINGS / "expected.tsv")
REASONS = read_table(RECORDINGS / "reasons.tsv")
CAUSES = read_table(HERE / "causes.tsv")
DEFINITIONS = json.loads((SOURCE / "docs/schema/vxs.schema.json").read_text())["$defs"]
VALIDATOR = jsonschema and jsonschema.Draft202012Validator({"$defs": DEFINITIONS, "$ref": "#/$defs/diagnosis"})


def revision(time_us):
    return f"@{time_us // SECOND}.{time_us % SECOND:06}"


def record_silence(repository, until_us):
    """A saved history ends at its last change, but the marks show that the host was quiet for longer."""
    def git(*arguments):
        return run("git", "-C", repository, "-c", "user.name=dom0", "-c", "user.email=dom0@xenhost", *arguments,
                   env=ENVIRONMENT | {f"GIT_{who}_DATE": f"@{seconds} +0000" for who in ("AUTHOR", "COMMITTER")}).stdout

    seconds = until_us // SECOND + 1
    if int(git("log", "-1", "--format=%ct")) >= seconds:
        return
    seq = max(map(int, re.findall(r"(?m)^(?:After-)?Seq: (\d+)$", git("log", "--all", "--format=%B")))) + 1
    time = datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.000000Z")
    boot = git("log", "-1", "--format=%(trailers:key=Boot)")
    message = f"dom0: mkdir /tool\n\nSeq: {seq}\nTime: {time}\nDomain: 0\nRequest: mkdir /tool\n{boot}"
    git("update-ref", "HEAD", git("commit-tree", "HEAD^{tree}", "-p", "HEAD", "-m", message).strip())


def mismatches(label, diagnosis):
    """Returns the ways in which a diagnosis differs from the truth."""
    truth, cause = TRUTH[label], CAUSES.get(label)
    if cause and cause["limit"] == "status":
        return [] if cause["phrase"] in diagnosis["summary"] else [f"mentions '{cause['phrase']}'"]
    verdict = "unknown" if cause and cause["limit"] == "unknown" else truth["verdict"]
    found = diagnosis["cause"] or {}
    checks = {
        f"the verdict is {verdict}": diagnosis["verdict"] == verdict,
        f"the cause is {cause and cause['kind']}": found.get("kind") == (cause and cause["kind"]),
    }
    if cause:
        checks[f"mentions '{cause['phrase']}'"] = cause["phrase"] in f"{diagnosis['summary']} {found.get('hint')}"
    if label in REASONS:
        place, hint = REASONS[label]["place"], found.get("hint") or ""
        checks[f"the advice names {place}"] = place in hint
        if place == "xl's output":
            is_script = cause["kind"] in ("hotplug_silent", "hotplug_timeout")
            logs = set(re.findall(r"/var/log/xen/([\w./-]*\w)", hint)) - {"store.pcapng", "trace.log"}
            checks["the advice names only a script's own log"] = logs == ({"xen-hotplug.log"} if is_script else set())
    if truth["in_xenstore"] == "yes" and truth["device"] != "-":
        devices = truth["device"].split(",")
        blamed = [finding["device"] for finding in diagnosis["findings"]]
        checks[f"the first findings are for {devices}"] = set(blamed[: len(devices)]) == set(devices)
    return [description for description, holds in checks.items() if not holds]


class RecordingsTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="vxs-recordings-")))
        self.repository = None

    def vxs(self, *arguments):
        return run_vxs("--utc", "--repository", self.repository, *arguments, check=False)

    def load(self, path):
        """Makes a recording the current repository."""
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        self.repository = directory / "history.git"
        import_recording(path, self.repository)

    def why(self, vm, *options):
        """Returns the diagnosis, and checks that its text and exit status agree with it."""
        result = self.vxs("--json", "why", vm, *options)
        self.assertTrue(result.stdout, result.stderr)
        diagnosis = json.loads(result.stdout)
        if VALIDATOR:
            VALIDATOR.validate(diagnosis)
        text = self.vxs("why", vm, *options)
        self.assertEqual([result.returncode, text.returncode], [EXIT_STATUS[diagnosis["verdict"]]] * 2)
        # A command is never wrapped, because it could not be pasted.
        prose = re.sub(r"(?m)^ *'vxs [^'\n]*'[,.]?$", "", text.stdout)
        self.assertLessEqual(max(map(len, prose.splitlines())), 80, text.stdout)
        verdict = " ".join(text.stdout.split("\n\n")[0].split())
        self.assertTrue(verdict.endswith(f"(dom{diagnosis['domid']}) {diagnosis['summary']}"), text.stdout)
        if diagnosis["cause"]:
            self.assertIn("\nNext: ", text.stdout)
        return diagnosis | {"text": text.stdout}

    def check_listing(self, diagnosis, *options):
        """`vxs vms`, from which the web UI takes its lists, must agree with `vxs why`."""
        listed = json_lines(self.vxs("--json", "vms", f"dom{diagnosis['domid']}", *options))[0]
        self.assertEqual(listed["verdict"], diagnosis["verdict"])
        self.assertEqual((listed["cause"] or {}).get("kind"), (diagnosis["cause"] or {}).get("kind"))

    def marks_of(self, pattern):
        """Loads each matching recording, and yields the name, label, VM and time of its marks."""
        paths = sorted(RECORDINGS.glob(pattern))
        self.assertTrue(paths)
        for path in paths:
            self.load(path)
            marks = read_marks(path.with_name(path.name.split(".")[0] + ".marks"))
            record_silence(self.repository, max(time for _, time in marks.values()))
            for label, mark in marks.items():
                yield str(path.relative_to(RECORDINGS)), label, *mark

    def test_every_mark_is_recorded_and_every_failure_has_a_cause(self):
        recorded = {label for path in RECORDINGS.glob("*/*.marks") for label in read_marks(path)}
        self.assertEqual(recorded, set(TRUTH))
        self.assertLessEqual({label for label, row in TRUTH.items() if row["verdict"] == "failed"}, set(CAUSES))
        self.assertLessEqual(set(CAUSES), set(TRUTH))
        self.assertLessEqual(set(REASONS), set(CAUSES))

    def test_histories(self):
        for name, label, vm, time in self.marks_of("vxenstored/*.fast-export.xz"):
            with self.subTest(name, label=label):
                diagnosis = self.why(vm, "--at", revision(time))
                self.assertEqual(mismatches(label, diagnosis), [], diagnosis["text"])
                overview = self.vxs("--json", "why", "--at", revision(time)).stdout.splitlines()
                listed = [json.loads(line)["domid"] for line in overview]
                self.assertEqual(diagnosis["domid"] in listed, diagnosis["verdict"] != "healthy")
                self.check_listing(diagnosis, "--at", revision(time))

    def test_foreign_guests(self):
        self.check_outcomes("foreign-guests")

    def test_programs_of_qubes_os(self):
        self.check_outcomes("qubes")

    def check_outcomes(self, name):
        self.load(RECORDINGS / f"{name}.fast-export.xz")
        for label, row in read_table(RECORDINGS / f"{name}.tsv").items():
            with self.subTest(label):
                diagnosis = self.why(row["vm"], "--at", row["at"])
                text = " ".join(diagnosis["text"].split())
                self.assertIn(diagnosis["verdict"], row["verdict"].split("|"), text)
                if row["required"] != "-":
                    self.assertRegex(text, row["required"])
                if row["forbidden"] != "-":
                    self.assertNotRegex(text, row["forbidden"])
                self.check_listing(diagnosis, "--at", row["at"])

    def test_detach_by_a_daemon_is_not_part_of_a_later_shutdown(self):
        self.load(RECORDINGS / "vxenstored/libvirt.fast-export.xz")
        self.assertIn("vif1: connected, then detached", self.why("vm100")["text"])

    def test_removal_of_the_console_is_not_cited_as_that_of_another_device(self):
        self.load(RECORDINGS / "vxenstored/sample.fast-export.xz")
        self.assertRegex(self.why("vm05")["text"], r"InitWait .*\n.* domain +teardown ")

    def test_script_is_not_blamed_for_the_death_of_xenopsd(self):
        self.load(RECORDINGS / "vxenstored/xenopsd.fast-export.xz")
        self.assertNotIn("xvda", [finding["device"] for finding in self.why("nobr")["findings"]])

    def test_healthy_starts_with_stub_domains_differ_only_in_their_configuration(self):
        self.load(RECORDINGS / "foreign-guests.fast-export.xz")
        for starts, names in ((("vm33", "vm34"), {"params"}), (("vm33-dm", "vm34-dm"), {"params", "output"})):
            changes = json_lines(self.vxs("--json", "diff", "--starts", *starts))
            self.assertEqual({change["path"].rpartition("/")[2] for change in changes}, names)
            self.assertNotIn("qemu-save", str(changes))

    def test_logs_give_the_same_causes(self):
        for name, label, vm, time in self.marks_of("*/*.log.xz"):
            with self.subTest(name, label=label):
                diagnosis = self.why(vm, "--at", revision(time))
                if name.startswith("xenstored") and mismatches(label, diagnosis):
                    # A trace log has whole seconds, so the mark's second may include the next step.
                    diagnosis = self.why(vm, "--at", revision(time - SECOND))
                if CAUSES.get(label, {}).get("limit") != "history" or diagnosis["cause"]:
                    self.assertEqual(mismatches(label, diagnosis), [], diagnosis["text"])

    def test_dumps_give_no_wrong_cause_and_no_time(self):
        paths = sorted(RECORDINGS.glob("dumps/*/*.xz"))
        self.assertTrue(paths)
        for path in paths:
            label = path.name.rsplit(".", 2)[0]
            marks = RECORDINGS.glob(f"{path.parent.name}/*.marks")
            vm = next(marks[label][0] for marks in map(read_marks, marks) if label in marks)
            with self.subTest(str(path.relative_to(RECORDINGS))):
                self.load(path)
                diagnosis = self.why(vm)
                self.assertIsNone(re.search(r"\d\d:\d\d:\d\d[.Z]|\d m?s\b", json.dumps(diagnosis)), diagnosis["text"])
                cause = CAUSES.get(label, {})
                if TRUTH[label]["verdict"] == "healthy" or diagnosis["verdict"] == "healthy":
                    expected = "healthy" if cause.get("limit") == "history" else TRUTH[label]["verdict"]
                    self.assertEqual(diagnosis["verdict"], expected, diagnosis["text"])
                elif diagnosis["verdict"] == "failed":
                    self.assertEqual(diagnosis["cause"]["kind"], cause["kind"], diagnosis["text"])
                elif TRUTH[label]["device"] != "-":
                    self.assertIn(diagnosis["cause"]["device"], TRUTH[label]["device"].split(","))


if __name__ == "__main__":
    unittest.main()
