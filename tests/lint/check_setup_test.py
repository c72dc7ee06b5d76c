"""Runs tools/check on a simulated machine without packages. apt, CMake and ctest are fakes."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
FAKES = {
    "bin/apt-get": """case "$*" in *$UNAVAILABLE*) exit 100 ;; esac
                      echo "apt-get $*"
                      case "$*" in download*) : >etcd.deb ;; *grpc*) : >has-grpc ;; esac""",
    "bin/dpkg-deb": 'mkdir -p usr/bin; for name in etcd etcdctl; do ln -s "$(command -v id)" usr/bin/$name; done',
    "bin/ctest": "[ ! -e has-grpc ] || echo pool_failover",
    "bin/id": "echo 0",
    "tools/dev/build.sh": "require_programs() { :; }; configure() { :; }; compile() { :; }",
    "tools/dev/promtool": "",
    "tools/dev/run-ctest": 'echo "ctest quick=$VXS_QUICK $*"; exit $CTEST_STATUS',
}


class CheckSetup(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        for name, script in FAKES.items():
            self.add(name, script)
        for name in ("tools/check", "tools/dev/packages.sh"):
            shutil.copy(ROOT / name, self.root / name)
        for name in "dirname env grep ln mkdir mktemp nproc rm sed tr".split():
            (self.root / "bin" / name).symlink_to(shutil.which(name))

    def add(self, name, script=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def check(self, *arguments, unavailable="nothing", ctest_status=0, status=0):
        environment = {"PATH": self.root / "bin", "UNAVAILABLE": unavailable, "CTEST_STATUS": str(ctest_status)}
        result = subprocess.run([self.root / "tools/check", *arguments], env=environment,
                                capture_output=True, text=True)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stdout

    def test_pools_are_tested_without_installing_etcd(self):
        output = self.check()
        self.assertRegex(output, "ctest quick=1 .*pool")
        self.assertNotRegex(output, "install .*etcd|not tested")
        self.assertNotIn("download", self.check())

    def test_existing_etcd_is_used(self):
        self.add("bin/etcd")
        self.add("bin/etcdctl")
        output = self.check()
        self.assertRegex(output, "ctest .*pool")
        self.assertNotIn("etcd", output)

    def check_without(self, package):
        output = self.check(unavailable=package)
        self.assertRegex(output, "apt-get install .*libgtest-dev")
        self.assertIn("(unit|integration|crash|lint)", output)
        self.assertRegex(output, f"Pools were not tested.*\nhint: .*{package}")
        self.check(unavailable=package, ctest_status=1, status=1)
        self.check("--strict", unavailable=package, status=1)

    def test_without_grpc(self):
        self.check_without("libgrpc")

    def test_without_etcd(self):
        self.check_without("etcd-server")

    def test_ci_runs_the_full_size(self):
        self.assertIn("ctest quick= ", self.check("tests"))


unittest.main()
