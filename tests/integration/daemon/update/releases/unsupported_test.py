"""A daemon that predates the previous release is refused, and keeps serving.

Its stand-in is a copy of this build with another version number.
"""

import re
import unittest

from programs import BUILD, run
from simulated_host import SimulatedHost
from wire_client import Type

ADVICE = r"(?s)older\s+than\s+([\d.]+),.*install\s+\1\s+and\s+run\s+'vxenstored-enable'"


class UnsupportedRelease(unittest.TestCase):
    def setUp(self):
        host = self.host = self.enterContext(SimulatedHost())
        version = run(BUILD / "daemon/vxenstored", "--version").stdout.split()[1]
        # The commit must not change, because the linker may use the string's end for another literal.
        release, plus, commit = version.partition("+")
        self.old_version = re.sub("[1-9]", "0", release) + plus + commit
        host.build = host.dir / "old"
        (host.build / "daemon").mkdir(parents=True)
        (host.build / "tools").symlink_to(BUILD / "tools")
        for name in "daemon/vxenstored", "daemon/vxenstored-history":
            program = (BUILD / name).read_bytes()
            (host.build / name).write_bytes(program.replace(f"{version}\0".encode(), f"{self.old_version}\0".encode()))
            (host.build / name).chmod(0o755)
        host.boot()

    def test_live_update_is_rolled_back(self):
        host = self.host
        guest = host.start_vm("web1")
        transaction = int(guest.call(Type.TRANSACTION_START))
        guest.call(Type.WRITE, "data/note", "kept", transaction=transaction)

        host.client.call(Type.CONTROL, "live-update", "-f", BUILD / "daemon/vxenstored")
        self.assertRegex(host.client.call(Type.CONTROL, "live-update", "-s"), ADVICE)

        self.assertEqual(host.status()["version"], self.old_version)
        guest.call(Type.TRANSACTION_END, "T", transaction=transaction)
        host.sync()
        self.assertEqual(host.vxs("read", "web1:data/note").stdout, "kept\n")

    def test_vxs_warns_and_does_not_modify_the_history(self):
        self.host.write("/note", "private")
        self.host.sync()
        self.assertRegex(self.host.vxs("status").stdout, ADVICE)
        for command in ["pin", "add", "mark"], ["redact", "--yes", "/note"]:
            result = self.host.vxs(*command, check=False)
            self.assertRegex(result.stderr, ADVICE)
            self.assertEqual(result.returncode, 1, command)


if __name__ == "__main__":
    unittest.main()
