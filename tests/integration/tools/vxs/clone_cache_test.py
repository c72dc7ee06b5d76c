"""Tests the cache that keeps the index of a clone: it changes no answer, and keeps no removed value."""

import os
import shutil
import unittest

from programs import ENVIRONMENT, run, run_vxs
from simulated_host import SimulatedHost
from wire_client import Type

QUERIES = [["log", "/tool/rare"], ["log", "--value", "hunter2"], ["vms"], ["why", "early"], ["blame", "/tool"],
           ["log", "--until", "40", "-n", "3"], ["read", "/tool/busy", "--at", "1500"], ["log", "--failed"],
           ["log", "--grep", "busy 1499"], ["top", "paths", "--since", "0"]]


class CloneCache(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.host.write("/tool/rare", "hunter2")
        self.host.destroy_vm(self.host.start_vm("early"))
        self.host.client.call(Type.RM, "/tool/rare")
        self.record(2500)
        self.clone, self.home = self.host.dir / "clone.git", self.host.dir / "home"
        self.home.mkdir()
        run("git", "init", "--bare", "--initial-branch=main", self.clone)
        self.fetch()

    def record(self, count):
        self.host.write_commits("/tool/busy", count)

    def git(self, *arguments):
        return run("git", "--git-dir", self.clone, *arguments).stdout

    def fetch(self, *options, refs="+refs/heads/*:refs/heads/*"):
        self.git("fetch", "--update-shallow", "--upload-pack", "git -c 'safe.directory=*' upload-pack", *options,
                 f"file://{self.host.history}", refs)

    def ask(self, *arguments, home=None):
        result = run_vxs("--config", "/dev/null", "-R", self.clone, *arguments, check=False,
                         env=ENVIRONMENT | {"HOME": home or self.home, "XDG_CACHE_HOME": ""})
        return result.returncode, result.stdout, result.stderr

    def files(self):
        return {path: path.stat().st_ino for path in self.home.glob(".cache/vxs/*/p*")}

    def has_secret(self):
        return any(b"hunter2" in path.read_bytes() for path in self.files())

    def expect_same_answers(self, *options):
        for query in QUERIES:
            self.assertEqual(self.ask(*options, *query), self.ask(*options, *query, home="none"), query)

    def test_answers_are_the_same_with_a_new_a_complete_and_a_corrupt_cache(self):
        self.assertIn("hunter2", self.ask("log", "/tool/rare")[1])
        files = self.files()
        self.assertTrue(self.has_secret())
        self.expect_same_answers()
        self.assertEqual(self.files(), files)
        for offset in 100, -1:  # The keys and the commit IDs have separate checksums.
            for path in self.files():
                data = bytearray(path.read_bytes())
                data[offset] ^= 1
                path.write_bytes(data)
            self.expect_same_answers()

    def test_fetches_add_no_more_files_than_their_size_needs(self):
        self.ask("vms")
        count = len(self.files())
        for _ in range(5):
            self.record(20)
            self.fetch()
            self.ask("vms")
        self.assertLessEqual(len(self.files()), count)
        self.expect_same_answers()

    def test_forgets_what_the_clone_has_lost(self):
        self.ask("vms")
        self.assertTrue(self.has_secret())
        self.fetch("--depth", "2000")
        self.expect_same_answers()
        self.assertTrue(self.files())
        self.assertFalse(self.has_secret())

    def test_forgets_a_clone_that_was_replaced_by_another_history(self):
        self.ask("vms")
        self.host.shut_down()
        shutil.rmtree(self.host.state)
        self.host.boot()
        self.record(1)
        shutil.rmtree(self.clone)
        run("git", "init", "--bare", "--initial-branch=main", self.clone)
        self.fetch()
        self.ask("log", "-n", "1")
        self.assertEqual(self.files(), {})

    def test_redaction_clears_it_and_periods_of_an_archive_are_joined_once(self):
        self.ask("vms")
        self.host.environment |= {"XDG_CACHE_HOME": self.home / ".cache"}
        self.host.vxs("redact", "--yes", "/tool/rare")
        self.assertEqual(self.files(), {})
        self.record(2500)
        self.fetch(refs="refs/heads/main:refs/heads/main-2")
        self.expect_same_answers()
        self.assertIn("hunter2", self.ask("log", "/tool/rare")[1])
        self.assertEqual(len([path for path in self.files() if path.name.startswith("periods-")]), 1)
        self.expect_same_answers("--branch", "main")

        self.git("update-ref", "refs/heads/main", "main-2")
        self.git("update-ref", "-d", "refs/heads/main-2")
        self.expect_same_answers()
        self.ask("--branch", "main", "log", "-n", "1")
        self.assertFalse(self.has_secret())

    def test_a_live_history_and_another_users_home_get_no_cache(self):
        shutil.rmtree(self.host.history / "vxenstored/index")
        run_vxs("--config", "/dev/null", "-R", self.host.history, "vms",
                env=ENVIRONMENT | {"XDG_CACHE_HOME": self.home})
        if os.geteuid() == 0:
            os.chown(self.home, 1, 1)
            self.assertIn("early", self.ask("vms")[1])
        self.assertEqual(list(self.home.iterdir()), [])


if __name__ == "__main__":
    unittest.main()
