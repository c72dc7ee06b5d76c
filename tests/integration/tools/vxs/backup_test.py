"""Follows "Back up and restore the history" in docs/how-to/archive.md, and runs Git on the history, as root.

The history belongs to its own user, as on a real host, and has expired epochs and a pin.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from programs import SOURCE, VXS, run
from simulated_host import DAY, SimulatedHost
from wire_client import Type

GUIDE = (SOURCE / "docs/how-to/archive.md").read_text().split("## Back up and restore the history\n")[1]
CLONE, UPDATE, TAR, RESTORE = re.findall(r"```sh\n(.*?)```", GUIDE.split("\n## ")[0], re.DOTALL)
HISTORY_UID = 64124
MAINTENANCE = ["gc", "gc --aggressive --prune=now", "repack -a -d --pack-kept-objects", "repack -A -d",
               "pack-refs --all", "commit-graph write --split --reachable", "multi-pack-index write",
               "maintenance run --task=gc --task=commit-graph --task=loose-objects --task=incremental-repack"]


class BackupTest(unittest.TestCase):
    def setUp(self):
        self.host = host = self.enterContext(SimulatedHost(max_age="16d"))
        self.backup = host.dir / "backup"
        self.backup.mkdir()
        host.boot()
        self.day = 0
        self.pass_days(1)
        host.vxs("pin", "add", "kept")
        self.pass_days(8)
        self.assertTrue(host.vxs("git", "for-each-ref", "refs/epochs/main").stdout)
        self.assertEqual(host.history.stat().st_uid, HISTORY_UID)

    def pass_days(self, steps):
        """Each step starts an epoch. Once the history is 16 days old, it also deletes one."""
        for _ in range(steps):
            self.day += 3
            self.host.advance(3 * DAY)
            self.host.write("/day", self.day)
            self.host.sync()

    def shell(self, script):
        script = script.replace("/var/lib/vxenstored", str(self.host.state)).replace("/backup", str(self.backup))
        path = f"{VXS.parent}:{os.environ['PATH']}"
        return run("sh", "-ec", script, env=self.host.environment | {"PATH": path}, cwd=self.backup).stdout

    def assert_has_past(self, day, *options):
        self.assertEqual(self.host.vxs(*options, "read", "/day", "--at", "kept").stdout.strip(), "3")
        self.assertIn(f"→{day}\n", self.host.vxs(*options, "log", "/day").stdout)

    def check_restore(self):
        day, host = self.day, self.host
        self.assert_has_past(day, "-R", self.backup / "history.git")
        self.pass_days(1)
        self.shell(RESTORE)
        host.write("/restored", "yes")
        host.wait_for(lambda _: "yes" in host.vxs("read", "/restored", check=False).stdout, "the history continues")
        self.assert_has_past(day)
        self.assertEqual(host.client.call(Type.READ, "/day"), str(self.day))
        host.vxs("fsck")
        self.pass_days(7)
        host.vxs("fsck")

    def test_restores_a_clone(self):
        self.shell(CLONE)
        self.pass_days(2)
        self.shell(UPDATE)
        self.check_restore()

    def test_restores_a_tar_file(self):
        self.shell(TAR)
        self.check_restore()

    def copy_during_publication(self):
        """Returns a copy that has the packs from before a change, and all other files from after it."""
        copy = self.backup / "history.git"
        self.host.wait_for(lambda _: run("cp", "-aT", self.host.history / "objects", self.backup / "objects",
                                         check=False).returncode == 0, "the packs are copied")
        self.host.write("/during", "the copy")
        self.host.sync()
        self.host.shut_down()
        shutil.copytree(self.host.history, copy, ignore=shutil.ignore_patterns("objects"))
        (self.backup / "objects").rename(copy / "objects")
        return copy

    def test_reads_and_restores_an_incomplete_copy(self):
        host, copy = self.host, self.copy_during_publication()
        self.assertIn("its newest complete commit is #", host.vxs("-R", copy, "log").stderr)
        self.assertIn("/day", host.vxs("-R", copy, "git", "log", "--all").stdout)
        self.assert_has_past(self.day, "-R", copy)
        checked = host.vxs("-R", copy, "fsck", check=False)
        self.assertEqual(checked.returncode, 1)
        self.assertRegex(checked.stdout, "(?s)history is incomplete.* 1 problem found")

        last_seq = int((copy / "vxenstored/last-seq").read_text().split()[1])
        self.shell(RESTORE)
        host.boot("--on-reboot", "restore")
        host.sync()
        self.assertIn("its newest commits are missing", host.log())
        self.assertNotIn("day", host.client.call(Type.DIRECTORY, "/"))
        self.assertGreater(host.status()["seq"], last_seq + 2**32)
        self.assert_has_past(self.day)
        host.vxs("fsck")

    def test_missing_pack_of_a_live_history_is_damage(self):
        oldest = min(self.host.history.glob("objects/pack/*.pack"), key=lambda path: int(path.name.split("-")[1]))
        for pack in oldest.parent.glob("-".join(oldest.name.split("-")[:2]) + "-*"):
            pack.unlink(missing_ok=True)
        checked = self.host.vxs("fsck", check=False)
        self.assertEqual(checked.returncode, 1)
        self.assertIn("fsck --repair", checked.stdout)

    def test_unsuitable_commands_name_the_right_one(self):
        for arguments in (["clone", "--mirror", self.host.history, "/root/copy"], ["bundle", "create", "-", "main"]):
            self.assertIn("git clone --mirror -u 'vxs git upload-pack' file://",
                          self.host.vxs("git", *arguments, check=False).stderr)

    def test_recording_continues_after_maintenance_by_root(self):
        host = self.host
        has_chains = "--incremental" in run("git", "multi-pack-index", "write", "-h", check=False).stdout
        # This has the same effect on the daemon, if Git is too old.
        fake_chain = "mkdir -p multi-pack-index.d; touch multi-pack-index.d/multi-pack-index-chain"
        scripts = [f"git {command}" for command in MAINTENANCE]
        scripts.append("git multi-pack-index write --incremental" if has_chains else f"cd objects/pack; {fake_chain}")
        for number, script in enumerate(scripts):
            with self.subTest(script):
                host.write(f"/hidden{number}", "hunter2")
                self.pass_days(1)
                # Git can fail if the daemon deletes a pack meanwhile.
                self.shell(f"umask 077; cd {host.history}; export GIT_DIR=$PWD; ({script}) || ({script})")
                self.assertIn("refs/pinned/kept", host.vxs("git", "for-each-ref").stdout)
                if number % 2 == 0:
                    host.vxs("redact", "--yes", f"/hidden{number}")
                self.pass_days(1)
                host.vxs("fsck")
        self.shell(f"umask 077; git --git-dir {host.history} commit-graph write --split --reachable")
        host.vxs("redact", "--yes", "/hidden*")
        self.assertNotIn("hunter2", host.vxs("git", "cat-file", "--batch-all-objects", "--batch").stdout)
        self.assertFalse(list(host.history.glob("objects/pack/multi-pack-index.d/*")))
        self.assertNotIn("cannot write history", host.log())


def run_with_history_user():
    """Runs this script again in a mount namespace in which the history's user exists."""
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
        print("SKIP: missing privilege: root with CAP_SYS_ADMIN")
        return 77
    users = re.sub(r"(?m)^vxenstored.*\n", "", Path("/etc/passwd").read_text())
    with tempfile.NamedTemporaryFile("w") as passwd:
        print(f"{users}vxenstored-history:x:{HISTORY_UID}:{HISTORY_UID}::/:/bin/false", file=passwd, flush=True)
        os.chmod(passwd.name, 0o644)
        return subprocess.run(["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/passwd; exec "$@"',
                               passwd.name, sys.executable, *sys.argv],
                              env=os.environ | {"HAS_HISTORY_USER": "1"}, check=False).returncode


if __name__ == "__main__":
    if "HAS_HISTORY_USER" not in os.environ:
        sys.exit(run_with_history_user())
    unittest.main()
