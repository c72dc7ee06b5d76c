"""Tests that the archive and clones follow a real daemon's expiring history.

Uses the Git in PATH, with the defaults of Git 3 as far as that version supports them.
"""

import contextlib
import os
import random
import signal
import subprocess
import tempfile
import unittest
import uuid
from pathlib import Path

from aged_store import copy_aged_store
from long_run import quick_or_full
from programs import BUILD, SOURCE, VXS, Daemon, run, wait_until
from wire_client import TIMEOUT, Type, WireClient

SCRIPT = SOURCE / "systemd/vxenstored-archive"
MAX_SIZE = 64 << 20  # the lowest possible limit
EXPIRIES = quick_or_full(3, 50)
PIN_CYCLE = quick_or_full(28, 40)  # steps
GIT_CONFIG = """
[init]
defaultBranch = main
defaultObjectFormat = sha256
defaultRefFormat = reftable
[safe]
bareRepository = explicit
# The rest saves CPU time.
[core]
compression = 0
[pack]
window = 0
[transfer]
unpackLimit = 1
[gc]
auto = 0
[maintenance]
auto = false
"""


def output(*command, status=0, **environment):
    """Returns both streams. Uses os.environ, which selects GIT_CONFIG."""
    return run(*command, check=status is not None, statuses=(status or 0,), env=os.environ | environment,
               stderr=subprocess.STDOUT).stdout.strip()


def git(repository, *arguments, **options):
    return output("git", "--git-dir" if repository.suffix else "-C", repository, *arguments, **options)


def heads(repository, pattern="{}"):
    return git(repository, "rev-parse", pattern.format("main"), pattern.format("failed"))


def branches(repository):
    return git(repository, "for-each-ref", "--format=%(refname:short)", "refs/heads").split()


class Host:
    def __init__(self, directory):
        self.dir, self.history = directory, directory / "state/history.git"
        self.history.parent.mkdir(parents=True)
        (directory / "config").write_text(f'[history]\nmax-size = "{MAX_SIZE >> 20}MiB"\n')
        self.options = ["--config", directory / "config", "--state-dir", self.history.parent]
        self.process = self.client = None
        self.failures = 0

    def start(self, new_boot=True):
        if new_boot:
            (self.dir / "boot").write_text(f"{uuid.uuid4()}\n")
        self.process = Daemon(self.dir, *self.options, start_new_session=True, env=os.environ | {
            "FAKE_BOOT_ID_FILE": self.dir / "boot", "LD_PRELOAD": BUILD / "tests/bin/libother_boot.so"})
        self.client = WireClient(self.process.socket)

    def stop(self, kill=False):
        if not self.process:
            return
        if kill:
            os.killpg(self.process.pid, signal.SIGKILL)
        else:
            self.process.terminate()
        self.process.wait(TIMEOUT)
        self.client.close()
        self.process = None
        output("flock", self.history.parent, "true")

    def write(self, path, value, transaction=0):
        assert self.client.call(Type.WRITE, path, value, transaction=transaction) == "OK"

    @contextlib.contextmanager
    def transaction(self, expected="OK"):
        number = int(self.client.call(Type.TRANSACTION_START))
        yield number
        assert self.client.call(Type.TRANSACTION_END, "T", transaction=number, check=False) == expected

    def work(self, bulk=0):
        """Records a failed transaction, and a merge with `bulk` incompressible values."""
        self.failures += 1
        with self.transaction("EAGAIN") as failing, self.transaction() as merging:
            self.client.call(Type.READ, "/contended", transaction=failing, check=False)
            self.write("/contended", "lost", failing)
            self.write("/contended", uuid.uuid4())
            self.write("/merged", uuid.uuid4(), merging)
            for i in range(bulk):
                self.write(f"/bulk/{i}", random.randbytes(4000).decode("latin-1"), merging)

    def publish(self):
        self.work()
        value = str(uuid.uuid4())
        self.write("/mark", value)
        wait_until(lambda: self.vxs("read", "/mark", status=None) == value, "the mark is recorded")

    def vxs(self, *arguments, **options):
        return output(VXS, *self.options, *arguments, XENSTORED_RUNDIR=self.dir, **options)

    def redact(self, path):
        self.vxs("redact", "--yes", path)
        self.publish()

    def drop_current_epoch(self):
        path = f"/leak-{uuid.uuid4()}"
        self.write(path, "hunter2")
        self.publish()
        self.redact(path)

    def boundary(self):
        shallow = self.history / "shallow"
        return shallow.read_text() if shallow.exists() else ""

    def size(self):
        total = 0
        for path in self.history.rglob("*"):
            with contextlib.suppress(FileNotFoundError):
                total += path.stat().st_size
        return total


class Followers(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        (self.dir / "gitconfig").write_text(GIT_CONFIG)
        os.environ["GIT_CONFIG_GLOBAL"] = str(self.dir / "gitconfig")
        self.archive, self.clone = self.dir / "archive.git", self.dir / "clone"
        git(self.archive, "init", "--bare", "--object-format=sha1", "--initial-branch=main")
        for setting in ("denyNonFastForwards", "denyDeletes", "shallowUpdate"):
            git(self.archive, "config", f"receive.{setting}", "true")
        self.host = self.add_host("a")
        self.host.start()
        self.host.publish()

    def add_host(self, name):
        host = Host(self.dir / name)
        self.addCleanup(host.stop)
        return host

    def push(self, **options):
        return output(SCRIPT, ARCHIVE=self.archive, HISTORY=self.host.history, **options)

    def fsck(self, *repositories):
        for repository in repositories:
            self.assertEqual(git(repository, "fsck", "--strict", "--no-dangling"), "")

    def disturb(self, step):
        """Performs one step of a cycle of pins, kills and reboots."""
        if step % PIN_CYCLE == 3:
            self.host.vxs("pin", "add", "evidence")
        elif step % PIN_CYCLE == PIN_CYCLE - 1:
            self.assertIn("refs/epochs/main/", git(self.host.history, "for-each-ref"))
            self.host.vxs("pin", "rm", "evidence")
        elif step % 8 == 0:
            is_reboot = step % 16 == 0
            self.host.stop(kill=not is_reboot)
            self.fsck(self.host.history)
            self.host.start(new_boot=is_reboot)

    def update_followers(self):
        self.host.publish()
        self.assertEqual(self.push(), "")
        self.assertNotRegex(git(self.clone, "pull", "--ff-only", "--no-stat"), "forced|warning")

    def test_archive_and_clone_follow_through_expiries(self):
        host, boundaries, steps = self.host, {""}, 0
        output("git", "clone", f"file://{host.history}", self.clone)
        while len(boundaries) <= EXPIRIES or steps < PIN_CYCLE:
            steps += 1
            self.assertLess(steps, 150, "the history does not expire")
            for _ in range(18):
                host.work(bulk=32)
            self.disturb(steps)
            host.publish()
            if steps % 5 == 0:
                # This merge is based on a commit that precedes the archive's head.
                with host.transaction() as transaction:
                    host.write("/straddling", steps, transaction)
                    self.update_followers()
            self.assertLessEqual(host.size(), MAX_SIZE)
            boundaries.add(host.boundary())
        self.update_followers()
        self.assertEqual(branches(self.archive), ["failed", "main"])
        self.assertEqual(heads(self.archive), heads(host.history))
        self.assertEqual(heads(self.clone, "origin/{}"), heads(host.history))
        for repository in (self.archive, self.clone):
            self.assertEqual(git(repository, "rev-parse", "--is-shallow-repository"), "false")
        failures = git(self.clone, "rev-list", "--count", "--grep=^Conflicts-With:", "origin/failed")
        self.assertEqual(int(failures), host.failures)
        self.assertGreater(int(git(self.clone, "rev-list", "--count", "--merges", "main")), steps)
        host.stop()
        self.fsck(host.history, self.archive, self.clone)

    def test_archive_and_clone_follow_an_aged_store(self):
        self.host = self.add_host("aged")
        copy_aged_store(self.host.history.parent)
        self.host.start()
        self.host.publish()
        output("git", "clone", f"file://{self.host.history}", self.clone)
        for _ in range(2):
            self.update_followers()
            self.assertEqual(heads(self.archive), heads(self.host.history))
            self.assertEqual(heads(self.clone, "origin/{}"), heads(self.host.history))
        self.assertEqual(self.host.vxs("read", "/aged/day", "--at", "60d"), "120")
        self.fsck(self.archive, self.clone)

    def test_late_archive_needs_shallow_update(self):
        self.host.drop_current_epoch()
        git(self.archive, "config", "receive.shallowUpdate", "false")
        self.assertIn("config receive.shallowUpdate true", self.push(status=1))
        git(self.archive, "config", "receive.shallowUpdate", "true")
        for _ in range(2):
            self.host.publish()
            self.assertEqual(self.push(), "")
            self.assertEqual(heads(self.archive), heads(self.host.history))
        self.fsck(self.archive)
        output("git", "clone", "--bare", self.archive, self.clone, GIT_DEFAULT_REF_FORMAT="files")
        self.assertEqual(output(VXS, "--repository", self.clone, "read", "/mark"),
                         self.host.vxs("read", "/mark"))

    def test_archive_starts_one_branch_after_each_gap(self):
        self.push()
        output("git", "clone", f"file://{self.archive}", self.clone)
        archived = git(self.archive, "rev-list", "main", "failed")
        for number in (2, 3):
            self.host.drop_current_epoch()
            self.assertIn(f"pushing to new branch main-{number}", self.push())
            git(self.clone, "fetch", "--update-shallow")
            git(self.clone, "switch", f"main-{number}")
            self.host.publish()
            self.assertEqual(self.push(), "")
            git(self.clone, "pull", "--ff-only")
            self.assertEqual(heads(self.clone, f"origin/{{}}-{number}"), heads(self.host.history))
        self.assertEqual(git(self.archive, "rev-list", "main", "failed"), archived)
        self.fsck(self.archive, self.clone)

    def test_archive_continues_after_damage(self):
        self.host.stop()
        self.push()
        archived = git(self.archive, "rev-list", "main", "failed")
        for pack in self.host.history.glob("objects/pack/*.pack"):
            pack.unlink()
        self.host.start(new_boot=False)
        wait_until(self.host.boundary, "the history has a boundary")
        self.host.publish()
        self.assertIn("pushing to new branch main-2", self.push())
        self.assertEqual(heads(self.archive, "{}-2"), heads(self.host.history))
        self.assertEqual(git(self.archive, "rev-list", "main", "failed"), archived)
        self.fsck(self.archive)

    def test_clone_resumes_as_documented(self):
        upload_pack = f"{VXS} git upload-pack"
        output("git", "clone", "-u", upload_pack, "-c", f"remote.origin.uploadpack={upload_pack}",
               f"file://{self.host.history}", self.clone)
        self.host.drop_current_epoch()
        self.assertIn("shallow roots are not allowed to be updated",
                      git(self.clone, "pull", "--ff-only", status=1))
        git(self.clone, "branch", "before-gap", "main")
        git(self.clone, "branch", "failed-before-gap", "origin/failed")
        git(self.clone, "fetch", "--update-shallow")
        git(self.clone, "reset", "--hard", "origin/main")
        self.host.publish()
        git(self.clone, "pull", "--ff-only")
        self.assertEqual(heads(self.clone, "origin/{}"), heads(self.host.history))
        self.fsck(self.clone)


if __name__ == "__main__":
    unittest.main()
