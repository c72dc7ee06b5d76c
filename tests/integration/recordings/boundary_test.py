#!/usr/bin/python3
"""Moves the boundary of expired history through real recordings. See README.md."""

import os
import pathlib
import tempfile
import unittest

from long_run import quick_or_full
from programs import RECORDINGS, import_recording, json_lines, run, run_vxs
from why_test import read_marks, record_silence, revision

STRIDE = int(os.environ.get("VXS_STRIDE", quick_or_full(50, 10)))
# The evidence for these marks leaves no trace in the tree: earlier crashes, a request that was
# cleared again, and a refusal. Once it has expired, the tree is that of a VM that works, so vxs
# reports the remaining state and its scope. Until then, these marks are not exempt.
TRACELESS = {
    "crash-loop.looping": "in_progress",
    "shutdown-ignored.waiting": "healthy",
    "shutdown-ignored.failed": "healthy",
    "suspend-unanswered.failed": "healthy",
    "backend-node-quota.driver-domain": "healthy",
    # The failure removed the device.
    "vif-removal-fails.failed": "healthy",
    "block-removal-fails.failed": "healthy",
    "removal-hangs.failed": "healthy",
    "qemu-terminated.failed": "healthy",
}


class BoundaryTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="vxs-boundary-")))
        self.repository = None

    def git(self, *arguments):
        return run("git", "-C", self.repository, *arguments).stdout

    def load(self, group):
        """Imports a recording. Returns the ID and sequence number of its commits, oldest first."""
        self.repository = self.directory / group
        import_recording(f"vxenstored/{group}.fast-export.xz", self.repository)
        words = self.git("log", "--first-parent", "--reverse",
                         "--format=%H %(trailers:key=Seq,key=After-Seq,valueonly)").split()
        return list(zip(words[::2], map(int, words[1::2])))

    def vxs(self, *arguments):
        """Returns the objects that vxs prints. There must be some, unless they have expired."""
        result = run_vxs("--json", "--repository", self.repository, *arguments, statuses=(0, 1, 4, 5))
        if result.returncode != 0 and not result.stdout:
            reason = "no branch 'failed'" if "--failed" in arguments else "missing"
            self.assertIn(reason, result.stderr, arguments)
        return json_lines(result)

    def test_commands_on_shallow_clones(self):
        commits = self.load("basic")
        original = self.repository
        log, blame = self.vxs("log", "-p"), self.vxs("blame", "/")
        for depth in range(1, len(commits) - 10, 2 * STRIDE):
            with self.subTest(depth=depth):
                clone = self.directory / f"depth{depth}"
                self.git("clone", "--quiet", "--bare", f"--depth={depth}", f"file://{original}", clone)
                self.repository = clone
                self.check_commands(log, blame)

    def check_commands(self, full_log, full_blame):
        *blame, expired = self.vxs("blame", "/")
        seq = expired["last_seq"]
        self.assertEqual([(node["seq"], node["author"]) for node in blame],
                         [(node["seq"], node["author"]) if node["seq"] > seq else (None, None)
                          for node in full_blame])
        self.assertEqual([(entry["commit"], entry["changes"]) for entry in self.vxs("log", "-p")[:-1]],
                         [(entry["commit"], entry["changes"]) for entry in full_log if entry["seq"] > seq])
        for command in ("log", "top", "top time", "vms --names", "vms", "why"):
            self.assertIn(self.vxs(*command.split())[-1:], ([], [expired]), command)
        self.assertTrue(self.vxs("ls", "--at", seq, "/local"))
        self.assertEqual(self.vxs("show", seq) + self.vxs("ls", "--at", seq - 1, "/"), [])
        for query in (["diff", seq], ["show", "HEAD"], ["log", "--failed"], ["log", "--vm", "vm02"],
                      ["diff", "--starts", "vm01", "vm02"]):
            self.vxs(*query)
        for vm in self.vxs("vms")[-2:-1]:
            if vm["incarnation"]:
                instance = f"dom{vm['domid']}#{vm['incarnation']}"
                for command in ("why", "vms"):
                    self.assertEqual(self.vxs(command, instance)[0]["summary"], vm["summary"])

    def test_domain_that_has_lost_its_nodes_at_the_boundary(self):
        """xl removes the domain path, and then /libxl/DOMID, before the domain is released."""
        commits = self.load("basic")
        [truth] = self.vxs("why", "vm01")
        self.assertEqual(self.git("log", "-1", "--format=%s"), f"dom{truth['domid']}: released\n")
        for commit, seq in commits[-3:-1]:
            (self.repository / "shallow").write_text(commit + "\n")
            for command in ("why", "vms"):
                with self.subTest(command, boundary=seq):
                    found = self.vxs(command, f"dom{truth['domid']}#{truth['incarnation']}")[0]
                    self.assertEqual(found["incarnation"], truth["incarnation"])
                    self.assertIsNone(found["start_time"])

    def test_no_verdict_is_wrong(self):
        for path in sorted(RECORDINGS.glob("vxenstored/*.marks")):
            commits = self.load(path.stem)
            record_silence(self.repository, max(time for _, time in read_marks(path).values()))
            shallow = self.repository / "shallow"
            for number, (label, (vm, time)) in enumerate(read_marks(path).items()):
                shallow.unlink(missing_ok=True)
                query = ("why", vm, "--at", revision(time))
                [truth] = self.vxs(*query)
                since = truth["start_time"] or commits[0][1]  # A VM can predate a hot swap.
                own = {entry["seq"]: entry["time"] for entry in self.vxs(
                    "log", "--vm", f"dom{truth['domid']}", "--since", since, "--until", revision(time))
                    if "seq" in entry}
                for commit, seq in [each for each in commits if each[1] in own][number % STRIDE::STRIDE]:
                    shallow.write_text(commit + "\n")
                    with self.subTest(label, boundary=seq):
                        is_traceless = label in TRACELESS and own[seq] >= max(
                            each["start_time"] for each in truth["findings"]
                            if each["kind"] == truth["findings"][0]["kind"])
                        found = self.vxs(*query)
                        if not found and truth["exists"] and truth["cause"]["kind"] == "nodes_removed":
                            found = self.vxs("why", f"dom{truth['domid']}", *query[2:])  # It has lost its name.
                        self.check_diagnosis(is_traceless and TRACELESS[label], truth, found)

    def check_diagnosis(self, traceless_verdict, truth, objects):
        if not objects:
            self.assertFalse(truth["exists"])
            return
        [found] = objects
        self.assertTrue(any("is missing" in note["message"] for note in found["notes"]))
        self.assertIsNone(found["start_time"])
        self.assertIn("no earlier request, refusal or crash", found["scope"])
        if found["verdict"] == "unknown":
            # A VM that works must not become a problem merely by outliving the history.
            self.assertFalse(truth["verdict"] == "healthy" and truth["exists"], found["summary"])
        elif found["verdict"] != traceless_verdict:
            self.assertEqual(found["verdict"], truth["verdict"], found["summary"])
            if cause := found["cause"]:
                real = [(finding["kind"], finding["device"]) for finding in truth["findings"]]
                self.assertIn((cause["kind"], cause["device"]), real, found["summary"])


if __name__ == "__main__":
    unittest.main()
