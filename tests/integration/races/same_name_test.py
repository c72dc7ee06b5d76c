"""Gives two domains one name on a real daemon, as two concurrent `xl create` commands do."""

import os
import signal
import unittest

from live_history import LiveHistoryTest


class SameNameTest(LiveHistoryTest):
    def prepare(self, domid, name):
        """Returns a function that commits the new domain."""
        options = {"transaction_id": int(self.client.call("start"))}
        self.client.call("write", f"/local/domain/{domid}/name", name, **options)
        return lambda: self.client.call("end", "T", **options)

    def race(self, event):
        self.assertEqual(self.prepare(1, "old")(), "OK")
        winner, *others = (self.prepare(*vm) for vm in enumerate(["web", "web", "db", "old"], 2))
        self.assertEqual(winner(), "OK")
        event()
        self.assertEqual([commit() for commit in others], ["EAGAIN", "OK", "OK"])
        self.assertEqual(self.prepare(3, "web")(), "OK")

        self.supervisor.stop()
        [failed] = [entry for entry in self.vxs("log", "--graph") if entry["conflicts_with"]]
        self.assertEqual(failed["conflicts_with"]["request"], "DUPLICATE_NAME")
        self.assertRegex(" ".join(self.screen("show", failed["seq"]).split()),
                         r"#\d+ by xl\S+ gave another domain the same name \(/local/domain/2/name\)")
        self.assertIn("same name for two domains", self.screen("top", "conflicts"))

    def test_only_the_duplicate_conflicts(self):
        self.race(lambda: None)

    def test_across_a_crash(self):
        self.race(lambda: os.kill(self.daemon_pid(), signal.SIGKILL))

    def test_across_a_live_update(self):
        self.race(self.live_update)


if __name__ == "__main__":
    unittest.main()
