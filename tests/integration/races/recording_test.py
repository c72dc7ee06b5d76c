#!/usr/bin/python3
"""Checks vxs and its documentation against the recordings `races` and `sample`. See README.md."""

import lzma
import os
import re
import shlex
import subprocess
import unittest

from history import COLUMNS, HistoryTest, seqs
from programs import BUILD, RECORDINGS, SOURCE, import_recording, run

# A command in a console block, and its output.
SAMPLE = re.compile(r"^\$ vxs (.*)\n((?:(?!\$ |```).*\n)*)", re.MULTILINE)

KNOWN_RACES = [
    # Planted.
    ("vxenstored/races", "overwrite", "/local/domain/3/cpu/1/availability"),
    ("vxenstored/sample", "overwrite", "/local/domain/8/cpu/1/availability"),
    ("vxenstored/sample", "suspicion", "/tool/jobs"),
    # Planted twice: xl reuses a domid while the daemon cleans up after its previous domain.
    ("recordings/foreign-guests", "overwrite", "/local/domain/500"),
    ("recordings/foreign-guests", "overwrite", "/local/domain/500"),
    # A script's error brings back the directory that xenopsd has removed.
    ("vxenstored/xenopsd", "recreated", "/local/domain/0/backend/vif/7"),
    # Harmless: each qrexec call creates the vchan directory that the previous call removed.
    *[("recordings/qubes", "recreated", f"/local/domain/0/data/vchan/{domid}") for domid in [3] + [4] * 9 + [5] * 5],
    # Harmless: a driver reads the other end of a removed vif shortly before xl adds it again.
    *[("recordings/qubes", "early_denial", "/local/domain/3/backend/vif/4/0/state")] * 3,
    *[("recordings/qubes", "early_denial", "/local/domain/5/device/vif/0/state")] * 2,
]


class RecordingTest(HistoryTest):
    def setUp(self):
        super().setUp()
        self.load("races")

    def load(self, group):
        self.repository = self.directory / f"{group}.git"
        if not self.repository.exists():
            import_recording(f"vxenstored/{group}.fast-export.xz", self.repository)

    def test_the_lost_update_is_the_only_overwrite(self):
        [lost] = self.vxs("log", "--by", "cpu-limit")
        [merge] = self.vxs("log", "--overwrites", "-p")
        [overwrite] = merge["transaction"]["overwrites"]
        self.assertEqual((merge["author"], merge["vm_label"]), ("xl", "db1 (dom3)"))
        self.assertEqual([overwrite[key] for key in ("seq", "client", "path")],
                         [lost["seq"], lost["client"], *lost["paths"]])
        self.assertIn((overwrite["path"], "offline", "online"),
                      [(each["path"], each["old_value"], each["new_value"]) for each in merge["changes"]])
        self.assertEqual(seqs(self.vxs("blame", "db1:cpu/1/availability")), [merge["seq"]])

    def test_the_retry_storm_is_the_most_contended_path(self):
        worst = self.vxs("top", "conflicts")[0]
        self.assertRegex(worst["path"], "/memory/target$")
        self.assertEqual([(each["author"], each["other_author"]) for each in worst["collisions"]], [("xl", "balloond")])
        [shown] = self.vxs("show", worst["last_seq"])
        self.assertEqual([each["outcome"] for each in shown["details"]["attempts"]],
                         ["conflict"] * worst["conflict_count"] + ["committed"])

    def test_the_misplaced_watch_is_registered_but_does_not_match(self):
        [change] = self.vxs("log", "web1", "vif1", "--value", "connected")
        [watch] = self.vxs("watches", "--by", "vif-monitor", "--at", change["seq"])
        self.assertRegex(watch["path"], "/device/vif/1/hotplug-status$")
        [shown] = self.vxs("show", change["seq"])
        self.assertEqual(shown["watches"]["coverage"], "complete")
        self.assertEqual({each["client"] for each in shown["watches"]["matches"]}, {"dom0 kernel"})

    def test_every_conflict_has_a_concurrent_cause_and_a_retry(self):
        log = self.vxs("log", "--transactions")
        conflicts = [entry for entry in log if entry["conflicts_with"]]
        self.assertLessEqual({"READ", "DIRECTORY"}, {entry["conflicts_with"]["request"] for entry in conflicts})
        self.assertEqual({entry["transaction"]["retry_of_seq"] for entry in log}, {None, *seqs(conflicts)})
        for entry in conflicts:
            self.assertIn(entry["conflicts_with"]["seq"], range(entry["transaction"]["start_seq"] + 1, entry["seq"]))
            self.assertNotEqual(entry["conflicts_with"]["client"], entry["client"])

    def test_retried_attempts_count_as_successful(self):
        self.assertEqual({entry["has_succeeded"] for entry in self.vxs("log", "--failed")}, {True})

    def test_filters_take_both_sides_of_a_race(self):
        def selected(text):
            return set(seqs(self.vxs("log", "--graph", *text.split())))

        for first, second in (("web1", "web2"), ("web1 vif1", "db1 xvda"), ("--by xl", "--by balloond")):
            self.assertTrue(selected(first) and selected(second))
            self.assertEqual(selected(f"{first} {second}"), selected(first) | selected(second))
        self.assertEqual(selected("web2 memory/target"), selected("web2:memory/target"))
        self.assertLess(selected("web2:memory/target"), selected("**/memory/target"))
        self.assertEqual(selected("--since 1h"), selected(""))

    def test_the_recordings_have_only_planted_or_real_races(self):
        found = []
        for path in sorted([*RECORDINGS.glob("*.xz"), *RECORDINGS.glob("*/*.xz")]):
            self.repository = self.directory / f"{path.parent.name}-{path.stem}.git"
            import_recording(path, self.repository)
            name = f"{path.parent.name}/{path.name.partition('.')[0]}"
            for entry in self.vxs("log", "--races"):
                if "seq" in entry:
                    race = (entry["races"] or entry["transaction"]["overwrites"])[0]
                    found.append((name, race.get("kind", "overwrite"), race["path"]))
        self.assertCountEqual(found, KNOWN_RACES)

    def test_a_race_within_a_millisecond_has_a_readable_interval(self):
        original, faster = RECORDINGS / "vxenstored/sample.fast-export.xz", self.directory / "faster.fast-export.xz"
        with lzma.open(original) as source, lzma.open(faster, "w", preset=0) as copy:
            copy.write(source.read().replace(b"07:22:59.992", b"07:22:59.989"))
        self.repository = self.directory / "faster.git"
        import_recording(faster, self.repository)
        self.assertIn("suspected race: under 1 ms after #444", self.screen("log", "--races"))

    def test_the_log_of_a_whole_vm_omits_only_the_watches(self):
        everything = self.vxs("log", "--graph", "web2")
        listed = re.findall(r"(?m)^#(\d+)", self.screen("log", "--oneline", "web2"))
        self.assertEqual(list(map(int, listed)), seqs(each for each in everything if each["schema"] == "commit/v1"))
        for arguments in ("web2 --graph", "web2 --op watch", "web2 --by xl", "web2 vif0", "web2 /", "web2:device"):
            self.assertIn(" watch /", self.screen("log", "--oneline", *arguments.split()), arguments)

    def test_printed_names_are_accepted_as_input(self):
        log = self.vxs("log", "--graph")
        self.check_authors_are_accepted(log)
        for option in ("--overwrites", "--failed", "--by=vif-bridge", "--by=web1", "--by=dom0 kernel"):
            self.check_revisions_are_accepted(log, *self.vxs("log", option, "-n", 1))
        printed = {}
        for entry in log:
            if device := re.search(r"\b(vif\d|xvd.|console\d)\b", entry["description"]):
                printed.setdefault((entry["vm_label"] or entry["author"], device[0]), set()).add(entry["seq"])
        self.assertEqual(len(printed), 3 * 4)
        for operands, expected in printed.items():
            self.assertLessEqual(expected, set(seqs(self.vxs("log", "--graph", *operands))), operands)

    def test_an_empty_result_explains_a_misunderstood_argument(self):
        for command, hint in (("watches web1", "did you mean 'web1:'?"),
                              ("log --by baloond", "no change by a client named 'baloond'"),
                              ("log --by xl,balloond", "repeat --by"),
                              ("log /local/domain/*/memory --op write", "append /**"),
                              ("log 214..201", "ends before it starts"),
                              ("log --since 1h --until 2h", "ends before it starts"),
                              ("log --overwrites --by cpu-limit", "--by selects only"),
                              ("top conflicts --by balloond", "--by selects only")):
            self.assertIn(hint, self.screen(*command.split()), command)
        self.assertNotIn("ends before", self.screen("log", "db1", "--until", 2))

    def test_output_fits_the_terminal(self):
        for command in ("log", "log --graph", "log --failed", "top conflicts"):
            lines = self.screen(*command.split()).splitlines()
            self.assertGreater(len(lines), 10)
            self.assertEqual([line for line in lines if len(line) > COLUMNS], [])

    def test_vms_and_blame_fit_the_terminal_without_losing_text(self):
        self.load("sample")
        for command, text in (("vms", "failed to start"), ("blame vm01:device/vbd", " 51712/state = 4")):
            screen = self.screen(*command.split())
            self.assertIn(text, screen)
            self.assertNotIn("…", screen)
            self.assertLessEqual(max(map(len, screen.splitlines())), COLUMNS)

    def test_every_transaction_of_xl_has_a_name(self):
        self.assertNotRegex(self.git("log", "--all", "--author=^xl <", "--format=%s"), r"\d nodes")
        verbs = set()
        for path in RECORDINGS.glob("vxenstored/*.marks"):
            self.load(path.stem)
            verbs |= {entry["description"].split()[0] for entry in self.vxs("log", "--transactions", "--by", "xl")
                      if len(entry["paths"]) > 1}
        self.assertEqual(verbs, set("create build add set change rename unplug force-unplug remove".split()))

    def test_every_transaction_of_xenopsd_has_a_name(self):
        """Version 0.3.0 recorded this history, and its subjects only count the nodes."""
        self.load("xenopsd")
        names = {entry["description"] for entry in self.vxs("log", "--transactions", "--by", "xenopsd-xc")
                 if len(entry.get("paths", [])) > 1}
        self.assertEqual(names, {"create", "build", "add vif0", "add xvda", "remove vif0", "remove xvda"})
        self.assertIn("xenopsd-xc: add xvda to notap (dom8)", self.screen("show", "675"))
        paths = " ".join(path for entry in self.vxs("log", "dom5", "vif0") for path in entry.get("paths", []))
        self.assertIn("/hotplug/5/vif/0/vif-ifindex", paths)
        self.assertIn("/xenops/tasks/5/vif/0/cancel", paths)

    def test_documents_show_real_output(self):
        def rerun(sample):
            self.load("sample")
            command, _, count = sample[1].partition(" | head -n ")
            lines = self.screen(*shlex.split(command)).splitlines(keepends=True)
            return f"$ vxs {sample[1]}\n" + "".join(lines[:int(count)] if count else lines)

        for name in ("README.md", "docs/how-to/debug-a-race.md", "docs/how-to/debug-a-vm.md"):
            path = SOURCE / name
            actual, count = SAMPLE.subn(rerun, path.read_text("utf-8"))
            self.assertGreater(count, 0)
            if os.environ.get("VXS_UPDATE"):
                path.write_text(actual, "utf-8")
            self.assertEqual(path.read_text("utf-8"), actual, "if the new output is correct, set VXS_UPDATE=1")

    def test_readme_shows_a_real_diagnosis_of_a_log_and_a_real_graph(self):
        readme = (SOURCE / "README.md").read_text("utf-8")
        [(command, output)] = re.findall(r"^\$ \./(vxs .*)\n([^`]*)", readme, re.MULTILINE)
        log = lzma.decompress((RECORDINGS / "oxenstored/start-failures.log.xz").read_bytes())
        (self.directory / "xenstored-access.log").write_bytes(log)
        result = run("bash", "-c", f"{BUILD}/tools/{command}", cwd=self.directory, env=self.environment)
        self.assertEqual(result.stdout, output)
        [graph] = re.findall(r"^\$ git [^`]*", readme, re.MULTILINE)
        self.assertIn(graph.replace("build/samples/", ""), (SOURCE / "docs/tutorial.md").read_text("utf-8"),
                      "tutorial_test runs that command, in build/samples")

    def test_readme_leads_to_a_diagnosis_a_race_and_a_report(self):
        (self.directory / "build/samples").mkdir(parents=True)
        (self.directory / "build/tools").symlink_to(BUILD / "tools")
        subprocess.run([SOURCE / "tools/dev/import-sample", self.directory / "build/samples/host.git"], check=True)
        [script] = re.findall(r"```sh\n(export PATH.*?)```", (SOURCE / "README.md").read_text("utf-8"), re.DOTALL)
        script = re.sub(r"(?m)^vxs web .*", "", script)  # tutorial_test covers the server
        result = run("bash", "-c", script, cwd=self.directory, env=self.environment, check=False, errors="strict")
        self.assertRegex(result.stdout, r"(?s)vm02 \(dom2\) failed to start.*xl lost to balloond.*overwrote #364"
                                        r".*vm-1 \(dom2\) failed to start.*xenbr7", result.stderr)


if __name__ == "__main__":
    unittest.main()
