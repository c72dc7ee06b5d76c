"""Tests that vxenstored-archive finds the history without the variables HISTORY and HA_HISTORY."""

import os
import unittest

from programs import BUILD, ENVIRONMENT, SOURCE, run
from simulated_host import SimulatedHost


class ArchiveLocationTest(unittest.TestCase):
    def setUp(self):
        self.host = SimulatedHost()
        self.addCleanup(self.host.__exit__)
        self.archive, self.config = self.host.dir / "archive.git", self.host.dir / "next-boot.toml"
        self.path_file = self.host.run_dir / ".vxenstored/socket.history"
        # The script reads the default configuration file, which the test must not change.
        self.config.write_text("")
        wrapper = self.host.dir / "vxenstored"
        wrapper.write_text(f'#!/bin/sh\nexec {BUILD}/daemon/vxenstored --config {self.config} "$@"\n')
        wrapper.chmod(0o755)
        self.host.boot()
        self.host.write("/mark", "recorded")
        self.host.sync()
        run("git", "init", "--bare", self.archive)
        run("chown", "-R", f"--reference={self.host.history}", self.archive)

    def push(self, status=0, variable="ARCHIVE"):
        return run(SOURCE / "systemd/vxenstored-archive", statuses=(status,), env=ENVIRONMENT | {
            variable: self.archive, "XENSTORED_RUNDIR": self.host.run_dir,
            "PATH": f"{self.host.dir}:{os.environ['PATH']}"}).stderr

    def archived_mark(self):
        return run("git", "--git-dir", self.archive, "show", "main:mark", check=False).stdout.strip()

    def test_follows_the_daemon_rather_than_a_file_that_awaits_a_reboot(self):
        self.config.write_text('state-dir = "/nonexistent"\n')
        self.push()
        self.assertEqual(self.archived_mark(), "recorded")

    def test_follows_a_stopped_daemon_despite_an_invalid_file(self):
        self.config.write_text("[")
        self.host.supervisor.stop()
        self.addCleanup(self.host.shut_down)
        self.push()
        self.assertEqual(self.archived_mark(), "recorded")

    def test_follows_the_configuration_if_no_daemon_has_started(self):
        self.host.shut_down()
        moved = self.host.state.rename(self.host.dir / "état 2")
        self.config.write_text("[")
        self.assertIn("cannot find the history", self.push(status=2))
        self.config.write_text(f'state-dir = "{moved}"\n[ha-store]\nstate-dir = "/nonexistent"\n', encoding="utf-8")
        self.push()
        self.assertEqual(self.archived_mark(), "recorded")

    def test_restarted_daemon_restores_the_path(self):
        self.path_file.unlink()
        self.host.configure(enabled=False)
        self.assertEqual(self.path_file.read_text(), str(self.host.history))

    def test_rejects_a_path_that_other_users_can_change(self):
        self.path_file.parent.chmod(0o777)
        self.assertIn("cannot trust", self.push(status=2))
        self.assertEqual(self.archived_mark(), "")

    def test_skips_a_history_in_memory(self):
        self.host.shut_down()
        self.host.configure(storage="memory")
        self.host.boot()
        self.assertIn("kept in memory", self.push())
        self.assertEqual(self.archived_mark(), "")

    def test_follows_the_directories_of_the_ha_store(self):
        self.config.write_text(f'[ha-store]\nrun-dir = "{self.host.run_dir}"\n')
        self.push(variable="HA_ARCHIVE")
        self.assertEqual(self.archived_mark(), "recorded")


if __name__ == "__main__":
    unittest.main()
