"""Guests block a live update from 0.3.0, and the steps in docs/how-to/upgrade.md complete it.

VXS_OLD_BUILD_DIR is a build of 0.3.0. That version publishes no checkpoint while it has deferred
watch events, and an update waits for a checkpoint.
"""

import concurrent.futures
import os
import signal
import unittest
from pathlib import Path

from simulated_host import BUILD, SimulatedHost, wait_until
from wire_client import Type, WireClient

PROGRAM = BUILD / "daemon/vxenstored"
# The commit fires WATCHERS * WATCHES * PATHS events, within the default quotas.
WATCHERS, WATCHES, PATHS = 4, 500, 1000


class BlockedUpdate(unittest.TestCase):
    def setUp(self):
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.host = self.enterContext(SimulatedHost(os.environ["VXS_OLD_BUILD_DIR"]))
        self.host.boot()

    def set_update_timeout(self, duration):
        host = self.host
        reloads = host.log().count("timeout.update")
        (host.dir / "config").write_text(f'[timeout]\nupdate = "{duration}"\n')
        host.supervisor.send_signal(signal.SIGHUP)
        wait_until(lambda: host.log().count("timeout.update") > reloads, "the daemon has reloaded")

    def update(self):
        with WireClient(self.host.run_dir / "socket") as client:
            client.call(Type.CONTROL, "live-update", "-f", PROGRAM)
            return client.call(Type.CONTROL, "live-update", "-s", "-t", 1)

    def start_storm(self, writer, watchers):
        """Returns the future reply to the commit."""
        shared = f"{writer.home}/data"
        writer.call(Type.SET_PERMS, shared, f"r{writer.domid}")
        for guest in watchers:
            for number in range(WATCHES):
                guest.call(Type.WATCH, shared, f"{number:03900}")
        transaction = int(writer.call(Type.TRANSACTION_START))
        for number in range(PATHS):
            writer.call(Type.WRITE, f"{shared}/{number}", "x", transaction=transaction)
        reply = self.threads.submit(writer.call, Type.TRANSACTION_END, "T", transaction=transaction)
        wait_until(lambda: self.host.client.call(Type.READ, f"{shared}/0", check=False) == "x", "it is committed")
        return reply

    def test_longer_timeout_outlasts_the_events_of_paused_guests(self):
        host = self.host
        guests = [host.start_vm(f"vm{number}") for number in range(1 + WATCHERS)]
        self.set_update_timeout("1s")  # xenstore-control's default would need a storm of over a minute.
        reply = self.start_storm(guests[0], guests[1:])
        self.assertIn("Timed out writing a checkpoint", self.update())

        host.build = BUILD
        quota = host.vxs("quota", check=False).stdout
        self.assertIn("vm0 (dom1) came close to its 'transaction-nodes'", quota)
        self.assertIn("vm1 (dom2) came close to its 'watches'", quota)
        for guest in guests:
            guest.relay.send_signal(signal.SIGSTOP)
        try:
            self.set_update_timeout("10m")
            self.assertEqual(self.update(), "OK")
        finally:
            for guest in guests:
                guest.relay.send_signal(signal.SIGCONT)

        self.assertTrue(Path(f"/proc/{host.status()['pid']}/exe").samefile(PROGRAM))
        self.assertEqual(reply.result(), "OK")
        for number, guest in enumerate(guests):
            self.assertEqual(guest.call(Type.READ, "name"), f"vm{number}")


if __name__ == "__main__":
    unittest.main()
