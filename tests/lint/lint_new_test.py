"""Plants findings in a small repository, and runs tools/dev/lint-new with the real clang-tidy and mypy."""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CLANG_TIDY = shutil.which("clang-tidy-16") or shutil.which("clang-tidy-19")
BAD_NAME = "inline int BadName() { return 0; }\n"
UNTYPED = "def twice(number):\n    return 2 * number\n"


class LintNew(unittest.TestCase):
    def lint(self, files):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["git", "init", "--quiet", root], check=True)
        database = [{"file": f"{root}/{name}", "command": f"c++ -I{root} -std=c++20 -o {target}.dir/a.o -c {name}"}
                    for target, name in [("store", "store/old.cc"), ("store", "store/new.cc"),
                                         ("store", "store/newer.cc"), ("other", "store/other.cc")]]
        older = {"store/old.cc": BAD_NAME, "store/old.hh": BAD_NAME, "tools/old.py": UNTYPED}
        for name, text in (older | files | {
                "tools/dev/older-files": "\n".join(older), "compile_commands.json": json.dumps(database),
                ".gitignore": "lint-new\ntidy_unit.py\n"}).items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        for name in ".clang-tidy", "tools/dev/lint-new", "tools/dev/tidy_unit.py":
            shutil.copy(ROOT / name, root / name)
        return subprocess.run([root / "tools/dev/lint-new", CLANG_TIDY, root], capture_output=True, text=True)

    def test_older_files_and_python_tests_are_exempt(self):
        result = self.lint({"store/new.cc": '#include "store/old.hh"\n', "store/new.hh": "#pragma once\n",
                            "tests/new_test.py": UNTYPED, "tools/new.py": "import old\nold.twice(1)\n"})
        self.assertEqual(result.returncode, 0, result)
        self.assertEqual(result.stdout, "clang-tidy store/new.cc store/new.hh\nmypy tools/new.py\n")

    def test_findings_in_one_library_name_their_own_files_and_lines(self):
        result = self.lint({"store/new.cc": '#include "store/new.hh"\n' + BAD_NAME,
                            "store/new.hh": "#pragma once\n\n\n" + BAD_NAME.replace("Bad", "Worse"),
                            "store/newer.cc": "namespace a { struct B; }\n\nusing a::B;\n"})
        self.assertEqual(result.returncode, 1, result)
        self.assertEqual(sorted(re.findall(r"(?m)/(store/[\w.]+:\d+):\d+: error: ", result.stdout)),
                         ["store/new.cc:2", "store/new.hh:4", "store/newer.cc:3"], result)

    def test_a_name_can_repeat_outside_its_library(self):
        result = self.lint({f"store/{name}.cc": "int main() {}\n" for name in ("new", "other", "unbuilt")})
        self.assertEqual(result.returncode, 0, result)

    def test_finding_in_any_new_file_fails(self):
        for name, text, finding in [
                ("store/new.cc", BAD_NAME, "identifier-naming"),
                ("tests/unit/new_test.cc", BAD_NAME, "identifier-naming"),
                ("tests/support/new.hh", BAD_NAME, "identifier-naming"),
                ("tools/new.py", UNTYPED, "missing a type annotation"),
                ("tools/script", "#!/usr/bin/env python3\ncount: int = 'one'\n", "Incompatible types")]:
            with self.subTest(name):
                result = self.lint({name: text})
                self.assertEqual(result.returncode, 1, result)
                self.assertIn(finding, result.stdout)


if __name__ == "__main__":
    if not CLANG_TIDY or not shutil.which("mypy"):
        print("SKIP: missing package: clang-tidy and mypy")
        sys.exit(77)
    unittest.main()
