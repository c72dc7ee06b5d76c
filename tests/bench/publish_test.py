"""Runs every scenario with small counts, and publishes the results in copies of the documents."""
import pathlib
import re
import runpy
import shutil
import subprocess
import tempfile
import unittest

from programs import BUILD

PUBLISH = runpy.run_path(str(pathlib.Path(__file__).with_name("publish")))
DOCUMENTS = ("README.md", "docs/explanation/performance.md", "tests/bench/results.md")


class Publish(unittest.TestCase):
    def test_replaces_figures_with_those_of_a_run(self):
        with tempfile.TemporaryDirectory() as directory:
            root = pathlib.Path(directory)
            (root / "docs/pictures").mkdir(parents=True)
            for name in DOCUMENTS:
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(PUBLISH["ROOT"] / name, root / name)
            status = subprocess.call([BUILD / "tests/bench/benchmark", "--quick", "--long", "--output", root])
            if status == 77:
                self.skipTest("the benchmark cannot run on this machine")
            self.assertEqual(status, 0)
            for version in ("first-version", "second-version"):
                PUBLISH["update_documents"](root, root, version)
            self.assertNotIn("not measured", (root / "results.md").read_text())
            readme, page, details = ((root / name).read_text() for name in DOCUMENTS)
        write = re.search(r"\| Latency of a write( \| \S+ µs\S*){3} \|", page)
        self.assertIn(write[0], readme)
        self.assertLessEqual(len(page.partition("\n\n## ")[0].splitlines()), 45, "the comparison fits on a screen")
        self.assertIn("`large-list`", details)
        self.assertIn("| Row | Description | Measured | Reference | Ratio |\n", details)
        for text in (readme, page, details):
            self.assertIn("second-version", text)
            self.assertNotIn("first-version", text)

    def test_publishes_neither_targets_nor_baseline(self):
        text = ("Versions.\n\n| Row | Description | Measured | Reference | Ratio | Target | Against the baseline |\n"
                "|---|---|--:|--:|--:|--:|---|\n| `a` | A | 3 ms |  |  | 0.5 | **worse** |\n")
        self.assertEqual(PUBLISH["published_columns"](text),
                         "Versions.\n\n| Row | Description | Measured | Reference | Ratio |\n"
                         "|---|---|--:|--:|--:|\n| `a` | A | 3 ms |  |  |")

    def test_marks_stock_daemon_that_wins(self):
        medians = {"a/ours/b": 31_400, "a/c/b": 9_140, "a/ocaml/b": 1_200_000}
        self.assertIn("| Start | 31 ms | **9.1 ms** | 1,200 ms |",
                      PUBLISH["table"](medians, [("Start", "a", "b", "ms", 1000, True)]))


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    raise SystemExit(1 if not result.wasSuccessful() else 77 if result.skipped else 0)
