"""Tests that the pool's set-up commands detect a missing etcdutl before they change anything."""

import contextlib
import io
import os
import pathlib
import sys
import tempfile
import types
import unittest
from unittest import mock

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "replication/setup"))
from pool_setup import backup, commands, local, system  # noqa: E402


class Stop(Exception):
    """Ends a command before it accesses this machine."""


class RestoreTool(unittest.TestCase):
    def setUp(self):
        self.bin = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        self.enterContext(mock.patch.dict(os.environ, PATH=str(self.bin)))
        self.install("etcdctl", "3.6.10")

    def install(self, program, version):
        (self.bin / program).write_text(f"#!/bin/sh\necho '{program} version: {version}'\n")
        (self.bin / program).chmod(0o755)

    def test_etcdctl_is_used_only_before_3_6(self):
        for version in ("3.4.23", "3.5.16"):
            self.install("etcdctl", version)
            self.assertEqual(local.find_restore_tool(), "etcdctl")
        for version in ("3.6.0", "3.10.1", "4.0.0", "unknown"):
            self.install("etcdctl", version)
            self.assertRaisesRegex(system.Error, "etcdutl is not installed", local.find_restore_tool)
        self.install("etcdutl", "3.6.10")
        self.assertEqual(local.find_restore_tool(), "etcdutl")

    def test_restore_is_refused_first(self):
        with mock.patch.object(backup, "_source", side_effect=Stop):
            self.assertRaisesRegex(system.Error, "etcdutl is not installed", backup.restore, None)

    def test_backup_warns_and_continues(self):
        with (mock.patch.object(commands, "local_etcd_member", side_effect=Stop),
              contextlib.redirect_stderr(io.StringIO()) as output):
            self.assertRaises(Stop, backup.backup, None)
        self.assertRegex(output.getvalue(), "^warning: .*cannot restore.*etcdutl")

    def test_new_etcd_member_warns_and_continues(self):
        self.install("etcd", "3.6.10")
        with (mock.patch.object(local.State, "load", return_value=None),
              mock.patch.multiple(local, _check_config=mock.DEFAULT, check_port=mock.DEFAULT),
              mock.patch("grp.getgrnam", side_effect=Stop),
              contextlib.redirect_stderr(io.StringIO()) as output):
            self.assertRaises(Stop, local.check_can_become, types.SimpleNamespace(runs_etcd=True))
        self.assertRegex(output.getvalue(), "^warning: .*cannot restore.*etcdutl")


if __name__ == "__main__":
    unittest.main()
