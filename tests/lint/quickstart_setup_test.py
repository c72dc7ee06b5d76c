"""Runs tools/quickstart up to its build step, on a copy of the sources and without apt."""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
CMAKE = shutil.which("cmake")


class QuickstartSetup(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        for entry in ROOT.iterdir():
            if entry.is_file():
                shutil.copy(entry, self.root)
            elif not entry.name.startswith(("build", ".")):
                (self.root / entry.name).symlink_to(entry)
        (self.root / "bin").mkdir()
        self.replace("apt-get", "exit 1")
        self.replace("sudo", "exit 1")
        hidden = " ".join(f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON"
                          for name in ("GTest", "benchmark", "rapidcheck", "gRPC"))
        self.replace("cmake", f'[ "$1" != --build ] && exec "{CMAKE}" "$@" {hidden}')

    def replace(self, program, script):
        path = self.root / "bin" / program
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def quickstart(self, **variables):
        variables["PATH"] = f"{self.root}/bin:{os.environ['PATH']}"
        return subprocess.run([self.root / "tools/quickstart"], env=os.environ | variables,
                              capture_output=True, text=True).stderr

    def compile_commands(self):
        entries = json.loads((self.root / "build/compile_commands.json").read_text())
        return {entry["command"] for entry in entries}

    def test_needs_no_test_library_and_check_reuses_the_objects(self):
        self.assertIn("the build failed", self.quickstart())
        for_programs = self.compile_commands()
        subprocess.run(["bash", "-c", ". tools/dev/build.sh; configure release '-U*DISABLE_FIND*'"],
                       cwd=self.root, check=True)
        self.assertLess(for_programs, self.compile_commands())

    def test_reports_old_tools_before_configuring(self):
        self.replace("cmake", "echo cmake version 3.9.1")
        self.replace("old-g++", "echo 9")
        errors = self.quickstart(CXX="old-g++")
        self.assertIn("cannot build with g++ 9: version 12 or later", errors)
        self.assertIn("cannot build with CMake 3.9.1: version 3.25 or later", errors)
        self.assertNotIn("cannot configure", errors)


unittest.main()
