"""Fails each allocation of the daemon's main thread during a VM's life, one in each life.

The daemon may restart, but its clients must receive the usual replies and lose no watch event.
"""

import mmap
import unittest

from long_run import quick_or_full
from programs import BUILD, wait_until
from simulated_host import SimulatedHost
from wire_client import Type, WireClient

THREAD, REMAINING = range(2)  # Countdown in failing_new.cc
NEVER = 1 << 40
FIRST_DOMID = 1000  # Paths of equal length need the same allocations.
RELEASE_EVENT = ("@releaseDomain", "release")


class AllocationFailureTest(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.host = host = self.enterContext(SimulatedHost())
        with open(host.dir / "countdown", "w+b") as file:
            file.truncate(mmap.PAGESIZE)
            self.countdown = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        (host.dir / "countdown").chmod(0o666)  # A daemon that root starts changes its user.
        host.environment["FAILING_NEW_FILE"] = host.dir / "countdown"
        host.environment["LD_PRELOAD"] += f":{BUILD}/tests/bin/libfailing_new.so"
        host.last_domid = FIRST_DOMID - 1
        host.boot()
        host.client.call(Type.MKDIR, "/shared")
        host.client.call(Type.SET_PERMS, "/shared", "b0")
        self.backend = self.enterContext(WireClient(host.supervisor.socket))
        self.backend.call(Type.WATCH, "/local/domain", "domains")
        self.backend.call(Type.WATCH, *RELEASE_EVENT)

    def run_vm(self):
        """Creates, uses and destroys a VM. Returns the replies and events, without the domid."""
        guest = self.host.start_vm("web", connects=False)
        front, back = f"{guest.home}/device/vif/0", f"/local/domain/0/backend/vif/{guest.domid}/0"
        guest.call(Type.WATCH, back, "backend")
        self.backend.call(Type.WRITE, f"{back}/state", 2)
        transaction = int(guest.call(Type.TRANSACTION_START))
        guest.call(Type.WRITE, f"{front}/ring-ref", 8, transaction=transaction)
        guest.call(Type.WRITE, f"{front}/state", 4, transaction=transaction)
        guest.call(Type.TRANSACTION_END, "T", transaction=transaction)
        guest.call(Type.WRITE, "/shared/a/b", 1)
        guest.call(Type.SET_PERMS, "data", f"n{guest.domid}", "b0")
        replies = [guest.call(Type.READ, "/tool", check=False), guest.call(Type.GET_PERMS, "data"),
                   self.backend.call(Type.READ, f"{front}/state"), self.backend.call(Type.DIRECTORY, front)]
        self.host.destroy_vm(guest)
        wait_until(lambda: not self.backend.call(Type.DIRECTORY, "/shared") and RELEASE_EVENT in self.backend.events,
                   "the VM's nodes are removed and its release is announced")
        events = [" ".join(event) for event in guest.take_events() + self.backend.take_events()]
        return [text.replace(str(guest.domid), "DOMID") for text in replies + events]

    def run_vm_with_failure(self, allocation):
        """Returns the result of run_vm(), and the number of allocations up to any restart."""
        self.countdown[REMAINING] = allocation
        self.countdown[THREAD] = self.host.status()["pid"]
        observed = self.run_vm()
        self.countdown[THREAD] = 0
        self.assertEqual(self.host.client.call(Type.CONTROL, "check"), "OK")
        return observed, allocation - self.countdown[REMAINING]

    def test_clients_notice_no_failure(self):
        self.run_vm()  # Only the first VM creates the common directories.
        expected, total = self.run_vm_with_failure(NEVER)
        self.assertIn("/local/domain/0/backend/vif/DOMID/0/state backend", expected)

        # A daemon that has just restarted allocates more, so continue until a life has no failure.
        for allocation in range(1, NEVER, quick_or_full(23, 1)):
            try:
                observed, count = self.run_vm_with_failure(allocation)
                self.assertEqual(observed, expected)
            except (AssertionError, OSError) as error:
                error.add_note(f"after the failure of allocation {allocation}:\n{self.host.log()[-2000:]}")
                raise
            if allocation > max(count, total):
                break

        lives, restarts = self.host.last_domid - FIRST_DOMID, self.host.status()["restarts"]
        print(f"{allocation} allocations, {lives} lives, {restarts} restarts")
        self.assertGreater(restarts, lives / 2, "the failures must be injected")
        self.host.sync()
        self.host.vxs("fsck")


if __name__ == "__main__":
    unittest.main()
