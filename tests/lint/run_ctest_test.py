"""Tests the skip report of tools/dev/run-ctest with the real ctest."""

import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "tools/dev/run-ctest"


def run(output, *options, status=0):
    """Runs one test that prints `output` after more text than ctest keeps for its reports."""
    with tempfile.TemporaryDirectory() as name:
        build = pathlib.Path(name)
        (build / "output").write_text("progress\n" * 50_000 + output)
        (build / "CTestTestfile.cmake").write_text(f'add_test(a sh -c "cat output; exit {status}")')
        return subprocess.run([SCRIPT, *options, build], capture_output=True, text=True)


class RunCtest(unittest.TestCase):
    def test_counts_skips_by_reason_before_the_summary(self):
        result = run("a.cc:1: Skipped\nmissing package: x\nSKIP: missing package: x\n"
                     "a.cc:2: Skipped\n[  SKIPPED ] A.B\n")
        self.assertEqual(result.returncode, 0)
        self.assertRegex(result.stdout, r"cases: 3\n +2  missing package: x\n"
                                        r" +1  no reason given\n\n100% tests passed")

    def test_strict_run_rejects_only_avoidable_skips(self):
        self.assertEqual(run("SKIP: missing package: x\n", "--strict").returncode, 1)
        self.assertEqual(run("SKIP: missing privilege: x\n", "--strict").returncode, 1)
        self.assertEqual(run("SKIP: requires 4 KiB pages\n", "--strict").returncode, 0)

    def test_failure_is_reported(self):
        result = run("the cause\n", "--progress=2", status=1)
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stdout, r"(?s)^1/1 Test #1: a .*Failed.*the cause.*0% tests passed")

    def test_passed_test_appears_only_in_the_progress(self):
        result = run("", "--progress=2")
        self.assertRegex(result.stderr, r"^\[100%\] .* Passed")
        self.assertRegex(result.stdout, r"^\s*Skipped test cases: 0")


unittest.main()
