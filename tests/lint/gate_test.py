#!/usr/bin/python3
"""Checks the plan of the release gate, and runs tests/long with trivial suites in a scratch repository."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from gate import STATE, git, next_suite, with_needs
from state import read_rows
from suites import ALONE, GATE, ONE, ROOT, SUITES, WAITS, Suite

# Each suite logs its name, and runs the file of that name in $CONTROL.
TRIVIAL_SUITES = """
def trivial(name, minutes, **options):
    return Suite(name, "soak", minutes, BOTH, "Test", f'echo {name} >>"$CONTROL/ran"; . "$CONTROL/{name}"', **options)
SUITES = [trivial("build", 1, needs=()), trivial("a", 1, size=1000), trivial("b", 1000, needs=("a",)),
          trivial("c", 1), trivial("other", 1)]
GATE = ["build", "a", "b", "c"]
"""


class Plan(unittest.TestCase):
    def test_suites_are_valid_and_follow_their_needs(self):
        earlier = set()
        for suite in SUITES:
            self.assertNotIn(suite.name, earlier)
            self.assertLessEqual(set(suite.needs), earlier)
            earlier.add(suite.name)
            subprocess.run(["bash", "-n", "-c", suite.script], check=True)
            for path in re.findall(r"(?<![\w/])(?:tests|tools)/[\w/.-]+", suite.script):
                self.assertTrue((ROOT / path).exists(), path)

    def test_gate_includes_what_its_suites_need(self):
        self.assertCountEqual([suite.name for suite in with_needs(SUITES, GATE, set())], GATE)

    def test_cited_suites_exist(self):
        known = {"gate", *(suite.name for suite in SUITES), *(suite.group for suite in SUITES)}
        for name in subprocess.check_output([ROOT / "tools/dev/list-files"], text=True).split("\0"):
            if (ROOT / name).is_file() and name != "CHANGELOG.md":
                for cited in re.findall(rb"`tests/long((?: [a-z][\w.-]*)+)", (ROOT / name).read_bytes()):
                    self.assertEqual(set(cited.decode().split()) - known, set(), name)

    def test_suites_that_use_the_build_need_it(self):
        for suite in SUITES:
            if re.search(r"\$build|_test\b|on_hosts", suite.script):
                self.assertIn("build", [other.name for other in with_needs(SUITES, [suite.name], set())], suite.name)

    def test_only_compatible_suites_overlap(self):
        def overlap(*cpus, locks=""):
            new, *running = (Suite("x", "", 1, each, "", "", locks=locks) for each in cpus)
            return next_suite([new], running, {"build"})
        self.assertTrue(overlap(ONE, ONE, WAITS))
        self.assertFalse(overlap(ONE, ONE, ONE))
        self.assertFalse(overlap(ONE, ONE, locks="cache"))
        self.assertFalse(overlap(ALONE, min(suite.cpus for suite in SUITES)))


class Command(unittest.TestCase):
    def setUp(self):
        self.control = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.control)
        self.root = self.control / "checkout"
        for directory in "tests/gate", "tools/dev":
            shutil.copytree(ROOT / directory, self.root / directory)
        shutil.copy(ROOT / "tests/long", self.root / "tests")
        shutil.copy(ROOT / ".gitignore", self.root)
        (self.root / STATE).unlink(missing_ok=True)
        git(self.root, "init", "--quiet")
        self.commit("tests/gate/suites.py", TRIVIAL_SUITES)

    def commit(self, name, text="more\n"):
        with (self.root / name).open("a") as file:
            file.write(text)
        git(self.root, "add", "--all")
        git(self.root, "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", name)

    def start(self, arguments, **scripts):
        for name in "ran", "build", "a", "b", "c", "other":
            (self.control / name).write_text(scripts.get(name, ""))
        return subprocess.Popen([sys.executable, self.root / "tests/long", *arguments.split()], text=True,
                                env=os.environ | {"CONTROL": str(self.control)},
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def expect(self, arguments, status, ran, **scripts):
        process = self.start(arguments, **scripts)
        output = process.communicate()[0]
        self.assertNotIn("Traceback", output)
        self.assertEqual((process.returncode, (self.control / "ran").read_text().split()),
                         (status, ran.split()), output)
        return output

    def rows(self):
        return read_rows(self.root / STATE)

    def test_resumes_after_the_time_limit(self):
        self.expect("gate --minutes 500", 1, "build a c")
        self.assertEqual(list(self.rows()), ["build", "a", "c"])
        self.commit(STATE, "")
        self.assertIn("3 passed, 0 passed on older code, 0 failed, 1 not run", self.expect("gate --minutes 0", 1, ""))
        self.expect("gate", 0, "b")
        rows = self.rows()
        self.assertEqual([(row.suite, row.size) for row in rows.values()],
                         [("build", 0), ("a", 1000), ("b", 0), ("c", 0)])
        self.expect("gate", 0, "")  # The changed state is not uncommitted code.
        self.assertEqual(self.rows(), rows)

    def test_kill_ends_the_suite_and_a_new_machine_resumes(self):
        os.mkfifo(self.control / "fifo")
        # Like unshare, the command ignores SIGTERM.
        script = 'env --ignore-signal=TERM tail -f /dev/null 3>"$CONTROL/fifo"; true'
        with self.start("gate", c=script) as process:
            self.addCleanup(process.kill)
            with (self.control / "fifo").open() as fifo:
                second = self.start("gate").communicate()[0]
                process.kill()
                fifo.read()
        self.assertIn("already running", second)
        self.assertEqual(self.rows()["c"].result, "Not finished")
        shutil.rmtree(self.root / "build-gate")
        self.expect("gate", 0, "build c")

    def test_failure_stays_until_a_fix_passes_with_the_same_seed(self):
        self.expect("gate", 1, "build a b c rest", c='part false; echo rest >>"$CONTROL/ran"')
        failure = self.rows()["c"]
        self.assertEqual(failure.result, "Failed")
        self.commit("fix.cc")
        self.expect("gate", 0, "build c a b", c=f"[ $VXS_SEED = {failure.seed} ]")
        self.assertEqual((self.rows()["c"].result, self.rows()["c"].seed), ("Passed", failure.seed))

    def test_skip_is_a_failure_and_blocks_dependent_suites(self):
        output = self.expect("gate", 1, "build a c", a="echo 'SKIP: missing package: etcd'")
        self.assertIn("2 passed, 0 passed on older code, 1 failed, 1 not run", output)

    def test_filter_without_a_match_is_a_failure(self):
        self.expect("gate", 1, "build a c", a="echo '[==========] 0 tests from 0 test suites ran.'",
                    c="python3 -m unittest -k nothing json || true")
        self.assertEqual([self.rows()[name].result for name in "ac"], ["Skipped tests"] * 2)

    def test_only_product_code_makes_results_older(self):
        self.expect("gate", 0, "build a b c")
        self.commit("README.md")
        self.expect("gate", 0, "")
        self.commit("tests/fix.cc")
        self.expect("gate", 0, "")
        self.commit("fix.cc")
        self.assertIn("passed on older code: a, b\n", self.expect("gate c", 0, "build c", c="[ -e fix.cc ]"))
        self.expect("gate --keep-older", 0, "")
        (self.root / "fix.cc").write_text("uncommitted")
        self.expect("gate", 1, "")

    def test_other_suites_are_logged_but_do_not_count(self):
        self.expect("gate other", 1, "build other", other="false")
        self.assertIn("4 passed, 0 passed on older code, 0 failed, 0 not run", self.expect("gate", 0, "a b c"))
        self.assertEqual(self.rows()["other"].result, "Failed")

    def test_documents_that_a_suite_writes_reach_the_working_tree(self):
        self.commit("README.md")
        self.expect("gate", 0, "build a b c", a="echo figures >README.md", b="git diff --exit-code")
        self.assertEqual((self.root / "README.md").read_text(), "figures\n")

    def test_suites_run_outside_the_gate(self):
        self.expect("b", 2, "")
        self.expect("build b", 1, "build", build="false")
        self.expect("build b", 0, "build a b", build='touch "$build/CMakeCache.txt"')
        self.expect("b", 1, "a", a="false")
        self.expect("a --minutes 3 --seed 7", 0, "a", a="[ $size.$VXS_SEED = 3000.7 ]")
        self.assertFalse((self.root / STATE).exists())


if __name__ == "__main__":
    # Git's background maintenance would race with the removal of the repositories.
    os.environ.update(GIT_CONFIG_GLOBAL=os.devnull, GIT_CONFIG_COUNT="1",
                      GIT_CONFIG_KEY_0="maintenance.auto", GIT_CONFIG_VALUE_0="false")
    unittest.main()
