"""Notes on races that involve guests. See README.md."""

import unittest

from plain_test import races, seconds_between
from programs import json_lines
from simulated_host import SimulatedHost
from wire_client import Type

SET_TARGET = 19


class GuestsTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.guest = self.host.start_vm("web")

    def log(self, path):
        self.host.sync()
        return json_lines(self.host.vxs("log", "--json", "--graph", path))

    def test_a_stub_domain_is_granted_access_through_its_target(self):
        stub = self.host.start_vm("web-dm")
        self.host.write(f"{stub.home}/target", self.guest.domid)
        self.host.client.call(SET_TARGET, stub.domid, self.guest.domid)
        self.host.write("/a", 1)
        self.assertEqual(stub.call(Type.READ, "/a", check=False), "EACCES")
        self.host.client.call(Type.SET_PERMS, "/a", "n0", f"r{self.guest.domid}")
        stub.call(Type.READ, "/a")
        grant, denial, _ = self.log("/a")
        self.assertEqual(races(denial), [("early_denial", grant["seq"])] * (seconds_between(denial, grant) <= 5))

    def test_only_the_guest_replies_on_a_control_node(self):
        path = f"{self.guest.home}/control/feature-suspend"
        self.host.write(path, 0)
        self.host.client.call(Type.SET_PERMS, path, f"n{self.guest.domid}")
        self.guest.call(Type.WRITE, path, 1)
        self.host.write(path, 0)
        reset, reply, *_ = self.log(path)
        self.assertEqual(races(reply), [])
        self.assertEqual(races(reset), [("suspicion", reply["seq"])] * (seconds_between(reply, reset) <= 0.1))


if __name__ == "__main__":
    unittest.main()
