"""A real loop device whose writes can be stalled, by freezing the file system of its image."""
import contextlib
import pathlib
import subprocess
import unittest

from programs import run, wait_until


class StalledStorage(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self._volume, self._mount, self._writer = directory / "volume", directory / "mount", None
        self._mount.mkdir()
        self.image = self._mount / "image"
        run("truncate", "--size", "16M", self._volume)
        if subprocess.run(f"mkfs.ext4 -q {self._volume} && mount -o loop {self._volume} {self._mount}",
                          shell=True, check=False).returncode:
            raise unittest.SkipTest("needs root, loop devices and ext4")
        self.callback(run, "umount", "--lazy", self._mount)
        self.image.write_bytes(bytes(1 << 20))
        self.device = pathlib.Path(run("losetup", "--find", "--show", self.image).stdout.strip())
        self.callback(run, "losetup", "--detach", self.device)
        self.iostats = pathlib.Path("/sys/block", self.device.name, "queue/iostats")
        self.callback(self.iostats.write_text, "1")
        self.callback(self.resume)

    def hide_requests(self):
        """Makes the counters read zero, as they do while multipath has requeued every request."""
        zeros, counters = self._volume.with_name("zeros"), self.iostats.parent.with_name("inflight")
        zeros.write_text("0 0\n")
        run("mount", "--bind", zeros, counters)
        self.callback(run, "umount", "--lazy", counters)

    def stall_a_write(self):
        """Submits a write as blkback does, past the page cache."""
        run("fsfreeze", "--freeze", self._mount)
        self._writer = subprocess.Popen(["dd", "if=/dev/zero", f"of={self.device}", "bs=4096", "count=1",
                                         "oflag=direct", "status=none"])
        status = pathlib.Path(f"/proc/{self._writer.pid}/status")
        wait_until(lambda: "disk sleep" in status.read_text(), "the write has stalled")

    def resume(self):
        if self._writer:
            run("fsfreeze", "--unfreeze", self._mount)
            self._writer.wait()
            self._writer = None
