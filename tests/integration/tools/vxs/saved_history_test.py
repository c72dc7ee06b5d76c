"""Tests the notes, errors and hints that a user of saved histories sees."""

import datetime
import os
import pathlib
import shutil
import tempfile
import unittest

from programs import ENVIRONMENT, SOURCE, VXS, Daemon, import_recording, json_lines, run, run_vxs, wait_until

LATER = "2099-01-01"
END_NOTE = "the history ends at "


class SavedHistoryTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        import_recording("vxenstored/races.fast-export.xz", self.directory / "races.git")

    def git(self, command):
        run("git", *command.split(), cwd=self.directory)

    def vxs(self, command, repository="races.git"):
        selection = ["--repository", repository] if repository else []
        return run_vxs(*selection, *command.split(), check=False, cwd=self.directory,
                       env=ENVIRONMENT | {"XENSTORED_RUNDIR": self.directory})

    def test_only_a_time_after_the_end_gets_one_note(self):
        for command in ("why --since T", "why --at T --since T", "why dom0@T", "vms --since T", "diff T now",
                        "diff T T", "log web1 --since T", "log T..T", "--json log --until T", "show T",
                        "top paths --since T", "ls --at T", "blame --at T /vm", "watches --at T"):
            for revision, count in (LATER, 1), ("2000-01-01", 0), ("HEAD", 0):
                with self.subTest(command=command, revision=revision):
                    errors = self.vxs(command.replace("T", revision)).stderr
                    self.assertEqual(errors.count(END_NOTE), count, errors)

    def test_every_query_counts_an_age_from_the_end(self):
        [last] = json_lines(self.vxs("--json log -n 1"))
        moment = int(datetime.datetime.fromisoformat(last["time"]).timestamp()) - 10
        for command in ("diff T now", "log --since T", "log T", "show T", "ls --at T /local/domain", "why web1 --at T",
                        "vms --at T", "blame --at T /vm", "watches --at T", "read web1@T:name"):
            with self.subTest(command):
                by_age, by_time = (self.vxs("--json " + command.replace("T", text)) for text in ("10s", f"@{moment}"))
                self.assertTrue(by_age.stdout, by_age.stderr)
                self.assertEqual(by_age.stdout, by_time.stdout)
                self.assertNotIn(END_NOTE, by_age.stderr)

    def test_a_quiet_host_gets_the_note_only_after_its_daemon_stops(self):
        daemon = self.enterContext(Daemon(self.directory))
        wait_until(lambda: not self.vxs("why", None).stderr, "vxs prints no note")
        for repository in None, "state/history.git":
            self.assertEqual(self.vxs("why --since 0s", repository).stderr, "")
            self.assertRegex(self.vxs(f"why --since {LATER}", repository).stderr, r"\Avxs: invalid start .*future\n")
        daemon.stop()
        self.assertEqual(self.vxs("why --since 0s", None).stderr.count(END_NOTE), 1)

    def test_completion_offers_the_past_vms_of_the_selected_history(self):
        daemon = self.enterContext(Daemon(self.directory))
        environment = daemon.environment | {"PATH": f"{VXS.parent}:/usr/bin:/bin", "HOME": self.directory}
        run("xenstore-write", "/local/domain/5/name", "db-alive", "/local/domain/6/name", "db-failed", env=environment)
        run("xenstore-rm", "/local/domain/6", env=environment)
        wait_until(lambda: not self.vxs("log", None).stderr, "the history is current")
        for words, expected in (("why", ["db-alive", "db-failed"]), ("quota", ["db-alive"]), ("-R absent why", []),
                                ("-R ~/races.git why", ["db1"]), ("log --repository = races.git --vm", ["db1"])):
            result = run("bash", SOURCE / "tools/vxs/completion/vxs", "vxs", *words.split(), "db",
                         env=environment, cwd=self.directory)
            self.assertCountEqual(result.stdout.split(), expected, words)

    def test_completion_starts_one_process_for_any_number_of_vms(self):
        daemon = self.enterContext(Daemon(self.directory))
        names = [f"db{domid}" for domid in range(1, 30)]
        run("xenstore-write", *(word for name in names for word in (f"/local/domain/{name[2:]}/name", name)),
            "/local/domain/30/data", "no name", "/local/domain/31/name", "db-last", env=daemon.environment)
        wait_until(lambda: not self.vxs("log", None).stderr, "the history is current")
        programs, calls = self.directory / "programs", self.directory / "calls"
        programs.mkdir()
        for program in VXS, *map(shutil.which, ("xenstore-list", "xenstore-read")):
            wrapper = programs / os.path.basename(program)
            wrapper.write_text(f'#!/bin/sh\necho "$0" >>{calls}\nexec {program} "$@"\n')
            wrapper.chmod(0o755)
        for words, expected in (("quota db", [*names, "db-last"]), ("why db", [*names, "db-last"]),
                                ("ls /local/domain/", [f"/local/domain/{domid}" for domid in range(1, 32)])):
            calls.write_text("")
            result = run("bash", SOURCE / "tools/vxs/completion/vxs", "vxs", *words.split(),
                         env=daemon.environment | {"PATH": f"{programs}:/usr/bin:/bin"})
            self.assertCountEqual(set(result.stdout.split()) - {"/local/domain/0"}, expected, words)
            self.assertEqual(len(calls.read_text().splitlines()), 1, words)

    def test_other_git_repositories_are_rejected(self):
        for branch in "main", "master":
            self.git(f"init --initial-branch={branch} {branch}")
            self.git(f"-C {branch} -c user.name=a -c user.email=a@b commit --allow-empty -m first")
            for command in "why", "log", "fsck":
                result = self.vxs(command, f"{branch}/.git")
                self.assertEqual((result.returncode, result.stdout), (3, ""))
                self.assertIn("not a Xenstore history", result.stderr)

    def test_copies_and_damaged_histories_open(self):
        self.git("--git-dir races.git bundle create races.bundle --all")
        self.git("clone --mirror races.bundle unbundled.git")
        self.git(f"clone --bare --depth 1 file://{self.directory}/races.git shallow.git")
        for repository in "unbundled.git", "shallow.git":
            self.assertEqual(self.vxs("ls /", repository).returncode, 0)
        main = self.directory / "races.git/refs/heads/main"
        main.write_text("1" * 40 + "\n")
        self.assertEqual(self.vxs("fsck").returncode, 1)
        main.unlink()
        self.assertEqual(self.vxs("fsck").returncode, 1)

    def test_show_explains_a_conflict_through_the_parent(self):
        self.assertRegex(self.vxs("show 9").stdout,
                         r"#7 did not change this node, but created its parent /vm\.\n.*ENOENT")
        self.assertNotIn("did not change this node", self.vxs("show 184").stdout)

    def test_the_filters_of_vms_select_from_the_whole_list(self):
        import_recording("vxenstored/sample.fast-export.xz", self.directory / "sample.git")

        def vms(options):
            return json_lines(self.vxs(f"--json --utc vms {options}", "sample.git"))

        everything = vms("")
        middle = everything[len(everything) // 2]["start_time"]
        for options, matches in (("--failed", lambda vm: vm["verdict"] == "failed"),
                                 ("--existing", lambda vm: vm["exists"]),
                                 (f"--until {middle}", lambda vm: vm["start_time"] <= middle),
                                 ("--until 100", lambda vm: vm["domid"] <= 2)):
            with self.subTest(options):
                expected = list(filter(matches, everything))
                self.assertTrue(0 < len(expected) < len(everything))
                self.assertEqual(vms(options), expected)
        period = vms("--period --since 07:22:36 --until 07:22:43")[0]
        self.assertEqual((period["start_time"], period["end_time"]),
                         ("2026-12-31T07:22:36Z", "2026-12-31T07:22:43.999999Z"))
        self.assertIn("ends before it starts", self.vxs("vms --since 200 --until 100").stderr)
        self.assertEqual([vm["domid"] for vm in vms("Domain-0")], [0])

    def test_two_vms_imply_starts(self):
        implied, explicit = self.vxs("diff web1 web2"), self.vxs("diff --starts web1 web2")
        self.assertEqual((implied.returncode, implied.stdout), (0, explicit.stdout))

    def test_blame_can_omit_the_children(self):
        subtree = json_lines(self.vxs("--json blame /local/domain"))
        self.assertGreater(len(subtree), 1)
        self.assertEqual(json_lines(self.vxs("--json blame --no-children /local/domain")), subtree[:1])

    def test_errors_give_a_next_step(self):
        self.assertRegex(self.vxs("why dom5", None).stderr, "hint: .*a log or a dump.*--repository")
        (self.directory / "some.log").write_text("some text\n")
        self.assertIn("expected the output of xenstore-ls", self.vxs("why", "some.log").stderr)
        self.assertIn("--starts", self.vxs("diff 1 web2").stderr)
        self.assertNotIn("--starts", self.vxs("diff 5 typo").stderr)
        self.assertIn("did you mean 'vxs -R races.git top conflicts'?", self.vxs("top conflict").stderr)
        self.assertNotIn("did you mean", self.vxs("top /absent").stderr)
        self.assertNotIn("did you mean", self.vxs("log --stat").stderr)
        for command, advice in (("get", "'read'"), ("write", "'xenstore-write'"), ("revert", "'restore'"),
                                ("grep xenbr7", "'log --grep'"), ("log xenbr7", "'log --grep'"),
                                ("races", "'log --races'"), ("undo 95", "'restore'"), ("history /vm", "'log'"),
                                ("ui", "'web'"), ("cat /vm", "'read'"),
                                ("why #184", "'vxs -R races.git show 184'")):
            self.assertIn(advice, self.vxs(command).stderr)

    def test_ingest_reports_that_its_default_name_is_taken(self):
        (self.directory / "dump.txt").write_text('/a = "1"\n')
        self.assertNotIn("already exists", self.vxs("ingest dump.txt", None).stderr)
        self.assertIn("dump.git already exists, so the new history is dump-2.git",
                      self.vxs("ingest dump.txt", None).stderr)


if __name__ == "__main__":
    unittest.main()
