"""`vxs --host` and the pool-wide `vxs why` without a replicator. The copies are real recordings.

tests/system/etcd/pool_queries_test.py covers the ages of copies, and fetching.
"""

import json
import re
import shlex
import tarfile
import unittest

from aged_store import copy_aged_store
from programs import SOURCE, VXS, import_recording, run, run_vxs
from simulated_host import SimulatedHost


class OtherHostTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.host = cls.enterClassContext(SimulatedHost())
        copy_aged_store(cls.host.state)
        cls.host.boot()
        cls.host.start_vm("local-vm")
        cls.host.sync()
        cls.copies, cls.config = cls.host.dir / "copies", cls.host.dir / "pool.toml"
        cls.config.write_text(f"[replication]\netcd = ['http://127.0.0.1:1']\nname = 'here'\n"
                              f"copies-dir = '{cls.copies}'\n")
        for name in ("hvm", "life-cycle"):
            import_recording(f"vxenstored/{name}.fast-export.xz", cls.copies / f"{name}.git")

    def vxs(self, command, **variables):
        return run_vxs("--config", self.config, *shlex.split(command), check=False,
                       env=self.host.environment | variables)

    def test_queries_read_only_the_copy_and_state_its_age(self):
        for command in ("log -n 5", "vms", "ls /local", "read /local/domain/0/name", "blame /local/domain/0/name",
                        "show 50", "diff 40 50", "top", "path /local", "watches /local", "pin list", "log /absent",
                        "git log -1", "fsck"):
            with self.subTest(command):
                copy, plain = self.vxs(f"--host hvm {command}"), self.vxs(f"-R {self.copies}/hvm.git {command}")
                self.assertEqual((copy.returncode, copy.stdout), (plain.returncode, plain.stdout))
                self.assertIn("the copy of hvm is of unknown age", copy.stderr)
        status, note = map(json.loads, self.vxs("--host hvm --json status").stdout.splitlines())
        self.assertEqual((status["daemon"], status["problems"], note["is_stale"]), (None, [], True))

    def test_report_omits_this_host(self):
        self.vxs(f"--host hvm report vm80 -o {self.host.dir}/report.tar.gz")
        with tarfile.open(self.host.dir / "report.tar.gz") as report:
            summary = report.extractfile(next(name for name in report.getnames() if name.endswith(".txt"))).read()
        self.assertIn(b"migrated in", summary)
        self.assertNotIn(b"=== Host", summary)

    def test_commands_that_need_the_host_refuse(self):
        for command in ("pin add x", "pin rm x", "redact --yes", "restore /local --at 50 --force", "fsck --repair",
                        "stop", "quota", "wait /a", "metrics", "export -", "top requests", "git gc"):
            with self.subTest(command):
                result = self.vxs(f"--host hvm {command}")
                self.assertEqual(result.returncode, 2)
                self.assertIn("hint: run it on hvm", result.stderr)
        for command in ("pool status", "-R . log", "--state-dir . log"):
            self.assertIn("cannot use --host", self.vxs(f"--host hvm {command}").stderr)

    def test_names(self):
        self.assertEqual(self.vxs("--host here read dom1:name", VXS_REPOSITORY="/absent").stdout, "local-vm\n")
        self.assertEqual(self.vxs("--host here quota").returncode, 0)
        self.assertEqual(self.vxs("--host '' log").returncode, 2)
        for name in ("typo", "../copies/hvm", "hvm~1"):
            self.assertEqual(self.vxs(f"--host {name} log").returncode, 3)
        alone = run_vxs("--config=/dev/null", "--host=hvm", "log", check=False, env=self.host.environment)
        self.assertIn("not in a pool", alone.stderr)

    def test_completion_offers_the_hosts(self):
        wrapper = self.host.dir / "vxs"
        wrapper.write_text(f'#!/bin/sh\nexec "{VXS}" --config "{self.config}" "$@"\n')
        wrapper.chmod(0o755)
        for words, expected in (("--host h", "hvm\n"), ("--host hvm bla", "blame\n"), ("--host hvm why l", ""),
                                ("--host hvm why vm86", "vm86\n")):
            result = run("bash", SOURCE / "tools/vxs/completion/vxs", "vxs", *words.split(),
                         env=self.host.environment | {"PATH": f"{self.host.dir}:/usr/bin:/bin"})
            self.assertEqual(result.stdout, expected)

    def test_suggested_commands_keep_the_host(self):
        command = re.search(r"'vxs --config \S+ (--host life-cycle why .*?)'", self.vxs("--host life-cycle why").stdout)
        self.assertEqual(self.vxs(command[1]).returncode, 1)

    def test_why_finds_recorded_migrations(self):
        self.assertRegex(self.vxs("why vm80").stdout, r"(?s)started on hvm as dom1.*migrated from hvm to hvm as dom2")
        failed = self.vxs("why vm40").stdout  # It was renamed later.
        self.assertRegex(failed, r"(?s)^vm41 \(dom3\) on life-cycle.*as dom3.*failed to migrate in on .*shut down on")
        self.assertNotIn("migrated", failed)

    def test_why_names_a_damaged_copy_and_still_answers(self):
        (self.copies / "damaged.git/refs/heads").mkdir(parents=True)
        (self.copies / "damaged.git/refs/heads/main").write_text("invalid")
        result = self.vxs("why local-vm")
        self.assertEqual(result.returncode, 0)
        self.assertRegex(result.stdout, r"(?s)^local-vm \(dom1\) is running.*could not search damaged")
        self.assertNotIn("could not search", self.vxs("why dom1").stdout)


if __name__ == "__main__":
    unittest.main()
