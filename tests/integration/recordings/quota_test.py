"""Derives the minimum quotas from the recorded Linux guest that has one disk and no other device."""

import lzma
import re
import unittest

from programs import BUILD, RECORDINGS, run
from simulated_host import SimulatedHost
from wire_client import Type


def read(path):
    return lzma.decompress((RECORDINGS / path).read_bytes()).decode()


NODES = dict(re.findall(r'(?m)^/local/domain/2/(\S+) = "(.*)" +\(n2\b',
                        read("dumps/vxenstored/no-root.preserved.fp.xz")))
# This guest also has a network card, which it connects after its disk.
BOOT = re.split(r" D1 +watch +\S*/vif/", read("oxenstored/basic.log.xz"))[0]
WATCHES = re.findall(r" D1 +watch +(\S+) (\S+)", BOOT)
TRANSACTION = re.findall(r" D1\.3 +write +(\S+) (\S+)", BOOT)
MINIMUMS = {"nodes": len(NODES), "watches": len(WATCHES), "path-max": max(map(len, NODES)),
            "transaction-requests": len(TRANSACTION),
            "transaction-nodes": len(TRANSACTION) + 1,  # The new nodes and their parent.
            "memory": 32 << 10, "node-size": 64}  # The recordings do not show the last two.


class QuotaTest(unittest.TestCase):
    def test_only_lower_quotas_are_refused(self):
        for name, minimum in MINIMUMS.items():
            for value, is_valid in (minimum - 1, False), (minimum, True), (0, True):
                result = run(BUILD / "daemon/vxenstored", "--config", "/dev/null", "--check-config",
                             "--quota", f"{name}={value}", check=False)
                self.assertEqual((result.returncode == 0, f"at least {minimum}," not in result.stderr),
                                 (is_valid, is_valid), result)

    def test_guest_works_with_all_minimums(self):
        host = self.enterContext(SimulatedHost())
        host.boot(*(f"--quota={name}={value}" for name, value in MINIMUMS.items()))
        guest = host.start_vm("small")
        for key in "data", "device":
            host.client.call(Type.RM, f"{guest.home}/{key}")
        for key, value in NODES.items():
            if key not in dict(TRANSACTION):
                host.write(f"{guest.home}/{key}", value)
                host.client.call(Type.SET_PERMS, f"{guest.home}/{key}", f"n{guest.domid}", "r0")
        for watch in WATCHES:
            guest.call(Type.WATCH, *watch)
        transaction = int(guest.call(Type.TRANSACTION_START))
        for write in TRANSACTION:
            guest.call(Type.WRITE, *write, transaction=transaction)
        guest.call(Type.TRANSACTION_END, "T", transaction=transaction)
        guest.call(Type.WRITE, "control/shutdown", "")
        self.assertEqual(guest.call(Type.WRITE, "data/more", 1, check=False), "ENOSPC")


if __name__ == "__main__":
    unittest.main()
