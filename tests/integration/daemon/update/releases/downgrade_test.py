"""Follows "Downgrade to 0.6.0" in docs/how-to/upgrade.md. VXS_OLD_BUILD_DIR is a build of 0.6.0."""

import os
import shutil
import unittest
from pathlib import Path

from aged_store import age
from simulated_host import BUILD, SimulatedHost, wait_until
from wire_client import Type

OLD_BUILD = Path(os.environ["VXS_OLD_BUILD_DIR"]).resolve()


class Downgrade(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())

    def install(self, build):
        """Replaces the files of the running programs, as a package manager does. Returns the daemon's."""
        installed = self.host.build = self.host.dir / "installed"
        for name in "daemon/vxenstored", "daemon/vxenstored-history", "tools/vxs":
            (installed / name).parent.mkdir(parents=True, exist_ok=True)
            (installed / name).unlink(missing_ok=True)
            shutil.copy(build / name, installed / name)
        return installed / "daemon/vxenstored"

    def test_keeps_clients_and_history(self):
        host = self.host
        self.install(BUILD)
        age(host)
        host.configure(max_age="1000d")
        guest = host.start_vm("web1")
        host.client.call(Type.WATCH, f"{guest.home}/data/note", "token")
        host.client.take_events(at_least=1)
        transaction = int(guest.call(Type.TRANSACTION_START))
        guest.call(Type.WRITE, "data/note", "kept", transaction=transaction)
        self.assertEqual(host.client.call(Type.WRITE, "/a b", "x", check=False), "EINVAL")
        host.sync()
        commits = set(host.git("rev-list", "--all").split())

        program = self.install(OLD_BUILD)
        host.client.call(Type.CONTROL, "live-update", "-f", program)
        self.assertEqual(host.client.call(Type.CONTROL, "live-update", "-s"), "OK")
        guest.call(Type.TRANSACTION_END, "T", transaction=transaction)
        host.client.take_events(at_least=1)
        host.write("/vm-data/user-data", "private")
        host.sync()
        wait_until(lambda: program.samefile(f"/proc/{host.supervisor.pid}/exe"), "the supervisor is 0.6.0")
        self.assertEqual(host.vxs("read", "web1:data/note").stdout, "kept\n")
        self.assertIn("<redacted>", host.vxs("log", "/vm-data/user-data").stdout)

        host.shut_down()
        host.boot()
        host.sync()
        self.assertEqual(commits - set(host.git("rev-list", "--all").split()), set())
        self.assertEqual(host.git("log", "--grep=^gap: ", "main"), "")
        self.assertEqual(host.vxs("read", "/aged/day", "--at", "aged").stdout, "35\n")
        host.vxs("fsck")

    def test_new_vxs_redacts_only_explicit_paths_with_the_old_daemon(self):
        host = self.host
        self.install(OLD_BUILD)
        host.boot()
        host.write("/vm-data/note", "private")
        host.client.call(Type.RM, "/vm-data")
        host.sync()
        commits = set(host.git("rev-list", "--all").split())
        self.install(BUILD)

        result = host.vxs("redact", "--yes", check=False)
        self.assertEqual(result.returncode, 1)
        self.assertIn("vxenstored-enable", result.stderr)
        self.assertEqual(commits - set(host.git("rev-list", "--all").split()), set())

        host.vxs("redact", "--yes", "/**/note")
        host.write("/vm-data/note", "private")
        host.sync()
        log = host.vxs("log", "/vm-data/note").stdout
        self.assertIn("<redacted>", log)
        self.assertNotIn("private", log)


if __name__ == "__main__":
    unittest.main()
