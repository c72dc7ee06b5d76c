"""A new machine restores each release's backup of a pool, with its disk locks and its HA store."""

import contextlib
import tempfile
import unittest
from pathlib import Path

from host_sample import unpack
from pool_sample import HA_PATH, HA_SOCKET, HA_VALUE, boot, create_network, isolate, lock, save_pool
from programs import BUILD


class PoolBackup(unittest.TestCase):
    def expect_restore(self, backup):
        with contextlib.ExitStack() as stack:
            host = boot(stack, "host-a", create_network())
            host.check(f"vxs pool restore {backup}")
            host.wait_for("vxs pool locks", r"(?s)^(?=.*vm1 +host-b)(?=.*vm2 +host-b +saved)")
            host.wait_for(lock(1), "waiting for the locks of host-b")
            host.check("vxs pool release host-b --already-fenced; systemctl enable --now vxenstored-ha")
            host.wait_for(lock(1), "^disk=")
            host.wait_for("vxs pool recover --accept-loss --from-etcd || true; "
                          f"{HA_SOCKET} timeout 2 xenstore-read {HA_PATH}", f"^{HA_VALUE}$")

    def test_backup_of_each_release_is_restored(self):
        count = 0
        for archive in sorted(Path(__file__).parent.glob("*.tar.xz")):
            with tempfile.TemporaryDirectory() as directory:
                unpack(archive, directory)
                if (backup := Path(directory, "pool.backup")).exists():
                    self.expect_restore(backup)
                    count += 1
        self.assertGreater(count, 0)

    def test_sample_of_the_next_release_can_be_saved(self):
        with tempfile.TemporaryDirectory() as directory:
            with contextlib.ExitStack() as stack:
                save_pool(stack, BUILD, Path(directory))
            self.expect_restore(Path(directory, "pool.backup"))


if __name__ == "__main__":
    isolate()
    unittest.main()
