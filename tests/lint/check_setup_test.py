"""Runs tools/check and the demos on a simulated machine without packages. apt, CMake and ctest are fakes."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPTS = ("tools/check", "tools/quickstart", "tools/pool-demo")
FAKES = {
    "bin/apt-get": """case "$*" in *$UNAVAILABLE*) exit 100 ;; esac
                      echo "apt-get $*"; echo "$*" >>"$PATH/../apt"
                      case "$*" in download*) : >etcd.deb ;; *grpc*) : >has-grpc ;; esac""",
    "bin/dpkg-deb": """mkdir -p usr/bin usr/lib/xen-4.17
                       for name in etcd etcdctl; do ln -s "$(command -v id)" usr/bin/$name; done""",
    "bin/dpkg-query": "echo 4.17.5-1",
    "bin/cmake": 'echo "[ 50%] Building"; echo "compiler output"; [ "$1" != --build ] || eval "$COMPILER"',
    "bin/ctest": "[ ! -e has-grpc ] || echo pool_failover",
    "bin/id": "echo 0",
    "bin/uname": "echo Linux",
    "tests/fakexen/with-debian-13": "",
    "tools/dev/promtool": "",
    "tools/dev/run-ctest": 'echo "ctest quick=$VXS_QUICK $*"; exit $CTEST_STATUS',
}


class CheckSetup(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        for name, script in FAKES.items():
            self.add(name, script)
        for name in (*SCRIPTS, "tools/dev/build.sh", "tools/dev/packages.sh"):
            shutil.copy(ROOT / name, self.root / name)
        with open(self.root / "tools/dev/build.sh", "a") as script:
            script.write("require_programs() { :; }; job_memory=64")
        for name in "cat dirname env fmt getconf grep ln mkdir mktemp mv nproc rm sed tail tee tr".split():
            (self.root / "bin" / name).symlink_to(shutil.which(name))
        (self.root / "bin/python3").symlink_to(sys.executable)

    def add(self, name, script=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def check(self, *arguments, unavailable="nothing", compiler="", ctest_status=0, status=0):
        environment = {"PATH": self.root / "bin", "UNAVAILABLE": unavailable, "COMPILER": compiler,
                       "CTEST_STATUS": str(ctest_status)}
        result = subprocess.run([self.root / "tools/check", *arguments], env=environment,
                                capture_output=True, text=True)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stdout

    def errors_of(self, *command):
        result = subprocess.run(command, env={"PATH": self.root / "bin"}, cwd=self.root, capture_output=True, text=True)
        self.assertEqual((result.returncode, result.stdout), (1, ""), result.stderr)
        return result.stderr

    def installed(self):
        commands = [line.split() for line in (self.root / "apt").read_text().splitlines()]
        return {word for verb, *words in commands if verb == "install" for word in words if word[0] != "-"}

    def test_pools_are_tested_with_an_unpacked_etcd(self):
        output = self.check()
        self.assertRegex(output, "(?s)Unpacking .*etcd.*ctest quick=1 .*pool")
        self.assertNotIn("not tested", output)
        self.assertNotIn("Unpacking", self.check())

    def test_only_libraries_and_build_tools_are_installed(self):
        self.check()
        self.assertEqual({name for name in self.installed() if not name.endswith("-dev")},
                         {"cmake", "g++", "git", "mold", "ninja-build", "openssl", "pkg-config",
                          "protobuf-compiler", "protobuf-compiler-grpc", "python3", "xenstore-utils"})

    def test_output_of_apt_and_the_compiler_is_logged(self):
        self.assertNotRegex(self.check(), "apt-get|compiler output")
        self.assertRegex((self.root / "build/check.log").read_text(), "(?s)apt-get.*compiler output")

    def test_failed_build_shows_its_errors(self):
        output = self.check(compiler="echo 'a.cc: error'; exit 1", status=1)
        self.assertIn("a.cc: error", output)
        self.assertNotIn("ctest", output)

    def test_strict_build_limits_the_memory(self):
        self.check("--strict")
        self.assertIn("limit is 64 MiB", self.check("--strict", compiler="python3 -c '[1] * 10**7'", status=1))

    def test_other_systems_are_sent_to_the_container(self):
        self.add("bin/uname", "echo Darwin")
        for script in SCRIPTS:
            self.assertRegex(self.errors_of(script), r"^\S+ Linux is required\nhint: .*container.md\n$")

    def test_pool_demo_names_missing_programs_and_finds_the_unpacked_etcd(self):
        demo = ("tools/pool-demo", "--built", "build")
        self.add("build/tools/vxs")
        self.assertRegex(self.errors_of(*demo), "programs: etcd etcdctl .* vxenstored-replicate fake_vm ")
        self.check()
        self.assertNotIn("etcd", self.errors_of(*demo))

    def test_existing_etcd_is_used(self):
        self.add("bin/etcd")
        self.add("bin/etcdctl")
        output = self.check()
        self.assertRegex(output, "ctest .*pool")
        self.assertNotIn("etcd", output)

    def check_without(self, package):
        output = self.check(unavailable=package)
        self.assertIn("libgtest-dev", self.installed())
        self.assertIn("(default)", output)
        self.assertRegex(output, f"Pools were not tested.*\nhint: .*{package}")
        self.check(unavailable=package, ctest_status=1, status=1)
        self.check("--strict", unavailable=package, status=1)

    def test_without_grpc(self):
        self.check_without("libgrpc")

    def test_without_etcd(self):
        self.check_without("etcd-server")

    def test_all_stages_run_after_a_failure(self):
        self.add("tests/system/xen/run", "exit 1")
        self.add("tools/dev/lint")
        self.add("tools/dev/check-current")
        self.assertRegex(self.check("--all", status=1),
                         r"(?s)ctest .* build-asan .*lint .* ok\nxen .* FAILED.*ctest .* --strict build --parallel")

    def test_short_stage_omits_the_slow_tests(self):
        self.assertIn("--strict build --label-exclude ^slow$ ", self.check("--strict", "short"))

    def test_summary_says_why_a_build_failed(self):
        output = self.check("--strict", "xen", "unit", compiler="python3 -c 'b\"x\" * 2**27'", status=1)
        self.assertRegex(output, r"earlier stages:\nxen .* FAILED\n  The largest compilation needed .*\n  hint: divide")


unittest.main()
