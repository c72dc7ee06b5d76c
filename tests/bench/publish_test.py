"""Checks that `publish` fits the benchmark's rows and the documents that it rewrites."""
import json
import pathlib
import runpy
import shutil
import tempfile
import unittest

from programs import BUILD

PUBLISH = runpy.run_path(str(pathlib.Path(__file__).with_name("publish")))
DOCUMENTS = ("README.md", "docs/explanation/performance.md")


class Publish(unittest.TestCase):
    def test_replaces_figures_and_gives_range_of_both_workloads(self):
        listed = PUBLISH["output_of"](BUILD / "tests/bench/benchmark", "--list")
        values = {"vm-start-100": 0.11, "detached-start-100": 0.33}
        rows = [{"name": name, "value": values.get(name, 1), "measured": 2}
                for name, *_ in map(str.split, listed.splitlines())]
        with tempfile.TemporaryDirectory() as directory:
            root = pathlib.Path(directory)
            (root / "docs/explanation").mkdir(parents=True)
            for name in DOCUMENTS:
                shutil.copyfile(PUBLISH["ROOT"] / name, root / name)
            (root / "results.json").write_text(json.dumps({"rows": rows}))
            (root / "results.md").write_text("| table |\n")
            for version in ("first-version", "second-version"):
                PUBLISH["update_documents"](root, root, version, "old-version")
            readme, page = ((root / name).read_text() for name in DOCUMENTS)
        self.assertIn("| VM start, CPU time | 1.00 | 0.11 to 0.33 |", readme)
        self.assertIn("| table |", page)
        for text in (readme, page):
            self.assertIn("second-version", text)
            self.assertNotIn("first-version", text)


if __name__ == "__main__":
    unittest.main()
