"""Checks the patches in tests/fuzz/defects, and the verdicts of tests/fuzz/plant."""

import re
import runpy
import tempfile
import unittest
from pathlib import Path
from types import SimpleNamespace

plant = SimpleNamespace(**runpy.run_path(str(Path(__file__).resolve().parents[1] / "fuzz/plant")))
DEFECTS = plant.known_defects()


def advisories_under(heading):
    section = plant.PAGE.read_text().split(f"# {heading}\n")[1].split("\n#")[0]
    return set(re.findall(r"^\| XSA-(\d+) \| [^|\s]", section, re.MULTILINE))


class Patches(unittest.TestCase):
    def test_apply_together(self):
        code = b"".join(plant.patched_files(DEFECTS).values()).decode()
        self.assertEqual(set(re.findall(r'planted\("(.+?)"\)', code)),
                         {path.stem for path in plant.DEFECTS.glob("*.patch")})

    def test_each_hunk_matches_one_place(self):
        """Git would silently choose the nearest match."""
        for defect in DEFECTS:
            for diff in defect.path.read_text().split("\n--- a/")[1:]:
                source = (plant.ROOT / diff.split()[0]).read_text()
                for hunk in diff.split("\n@@")[1:]:
                    original = "\n".join(re.findall(r"\n[- ](.*)", hunk))
                    self.assertEqual(source.count(f"\n{original}\n"), 1, f"{defect.name}: {original}")

    def test_each_advisory_has_a_patch_or_a_reason(self):
        self.assertEqual(advisories_under("Advisories") - advisories_under("Defects that cannot be planted"),
                         {defect.name.split("-")[1] for defect in DEFECTS if defect.name.startswith("xsa-")})

    def test_table_describes_each_patch(self):
        self.assertEqual({name: row.split(" | ")[1] for name, row in plant.published_rows().items()},
                         {defect.name: defect.description for defect in DEFECTS})


class Verdicts(unittest.TestCase):
    FINDING = "echo 'invariant violated: access: dom1'; echo 'SUMMARY: deadly signal'; touch input; exit 1"

    def check(self, script, is_acceptable, text, header=""):
        with tempfile.TemporaryDirectory() as name:
            directory = Path(name)
            fuzzer, patch, corpus = directory / "fuzzer", directory / "example.patch", directory / "corpus"
            fuzzer.write_text(f"#!/bin/sh\n{script}\n")
            fuzzer.chmod(0o755)
            patch.write_text(f"A defect.\n{header}\n")
            corpus.mkdir()
            args = SimpleNamespace(build=directory, corpus=corpus, seconds=1)
            verdict, row = plant.fuzz(args, fuzzer, fuzzer, plant.Defect(patch))
        self.assertEqual(verdict, is_acceptable)
        self.assertIn(text, row)

    def test_detection(self):
        self.check(f'[ "$VXS_DEFECT" = example ] || exit 0; {self.FINDING}', True, "| Invariant: access |")

    def test_miss_needs_a_reason(self):
        self.check("exit 0", False, "Missed")
        self.check("exit 0", True, "Too slow.", header="Missed: Too slow.")

    def test_unrelated_failure_is_not_a_detection(self):
        self.check(self.FINDING, False, "also fails without the defect")
        self.check("exit 1", False, "without a finding")


if __name__ == "__main__":
    unittest.main()
