#!/usr/bin/python3
"""Tests block-pool and the autostart wait with real locks in etcd and Xen's shell libraries.

xl, Xenstore and Xen's block script are simulated. tests/system/host runs the real ones.
"""
import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import threading
import unittest

from programs import BUILD, SOURCE, Etcd, free_port, wait_until
from stalled_storage import StalledStorage

XEN_SCRIPTS = pathlib.Path("/etc/xen/scripts")
REPLICATE = BUILD / "replication/vxenstored-replicate"
UUID = "8d3f2a10-0000-4000-8000-000000000001"
# Replaces Xen's hotplugpath.sh. Each Xenstore node is a file.
SIMULATION = """
bindir=$HOST
XEN_RUN_DIR=$HOST/run
xenstore-read() { [ -e "$HOST/${1//\\//_}" ] && echo "$(<"$HOST/${1//\\//_}")"; }
xenstore-exists() { [ -e "$HOST/${1//\\//_}" ]; }
xenstore-write() { while [ $# -gt 0 ]; do printf %s "$2" >"$HOST/${1//\\//_}"; shift 2; done; }
xl() { [ -n "$STATE" ] && printf 'Name ID Mem VCPUs State Time(s)\\nweb1 1 64 1 %s 0.0' "$STATE"; }
logger() { :; }
"""
# Runs the script once for each line of variables, and reports its status.
TOOLSTACK = """set -f
while read -r action variables; do
  env $variables "$HOST/block-pool" "$action" </dev/null 2>&1
  echo $? >&2
done"""


def write_script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


class Host:
    def __init__(self, directory, name, url):
        self.dir = directory / name
        (self.dir / "disks").mkdir(parents=True)
        self.disk = directory / "web1.img"
        self.disk.touch()
        (self.dir / "disks/web1").symlink_to(self.disk)
        self.configure(url)
        for library in XEN_SCRIPTS.glob("*.sh"):
            text = library.read_text().replace("/var/log/xen", str(self.dir))
            (self.dir / library.name).write_text(text)
        (self.dir / "hotplugpath.sh").write_text(SIMULATION)
        shutil.copy(SOURCE / "replication/locks/block-pool", self.dir)
        write_script(self.dir / "block", 'exit "${BLOCK_STATUS:-0}"')
        write_script(self.dir / "vxenstored-replicate",
                     f'export XENSTORED_PATH={self.dir}/socket\n'
                     f'exec {REPLICATE} --config {self.dir}/config.toml "$@"')
        for toolstack in ("xl", "other-toolstack"):
            write_script(self.dir / toolstack, TOOLSTACK)
        self.toolstack = None

    def configure(self, url):
        (self.dir / "new.toml").write_text(
            f'[replication]\netcd = ["{url}"]\nname = "{self.dir.name}"\n'
            f'lock-dir = "{self.dir}/locks"\nallow-duplicates = ["sys-*"]\n')
        (self.dir / "new.toml").rename(self.dir / "config.toml")

    def replicate(self, *args):
        return subprocess.check_output([self.dir / "vxenstored-replicate", *args], text=True)

    def node(self, path):
        return self.dir / path.replace("/", "_")

    @contextlib.contextmanager
    def process(self, command, monitor=False):
        """Makes one process the parent of all scripts that run in this context."""
        program, *args = command.split()
        with open(self.dir / "xl-web1.log", "w") as log, subprocess.Popen(
                [self.dir / program, *args], env=os.environ | {"HOST": str(self.dir)}, text=True,
                stdin=subprocess.PIPE, stdout=log, stderr=subprocess.PIPE,
                start_new_session=monitor) as self.toolstack:
            yield
        self.toolstack = None

    def hotplug(self, action, command, domid, state, monitor=False, **env):
        """Runs the script below `command`, or below its daemon. Returns the error, or ""."""
        backend = f"backend/vbd/{domid}/51712"
        self.node(f"{backend}/params").write_text(str(self.disk))
        error = self.node(f"{backend}/hotplug-error")
        error.write_text("failed")
        env.update(STATE=state, XENBUS_PATH=backend)
        with contextlib.nullcontext() if self.toolstack else self.process(command, monitor):
            print(action, *map("=".join, env.items()), file=self.toolstack.stdin, flush=True)
            status = int(self.toolstack.stderr.readline())
        return error.read_text() if status else ""

    def add(self, command, domid, name="web1", uuid=UUID, **options):
        self.node(f"/local/domain/{domid}/name").write_text(name)
        if domid != 0:
            self.node(f"/local/domain/{domid}/vm").write_text(f"/vm/{uuid}")
        error = self.hotplug("add", command, domid, "--p---", **options)
        if error:
            self.remove(command, domid, "--p---", **options)
        return error

    def remove(self, command, domid, state, **options):
        error = self.hotplug("remove", command, domid, state, **options)
        assert not error, error


class Hotplug(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if not (XEN_SCRIPTS / "block-common.sh").exists():
            print("SKIP: missing package: xen-utils-common")
            raise SystemExit(77)
        data = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.etcd = cls.enterClassContext(Etcd(pathlib.Path(data)))
        for name in "ab":
            cls.etcd.etcdctl("put", f"/vxs/pool/member/{name}", "address=127.0.0.1")

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for prefix in ("/vxs/host/", "/vxs/lock/", "/vxs/vm/"):
            self.etcd.etcdctl("del", "--prefix", prefix)
        self.a, self.b = (Host(self.dir, name, self.etcd.url) for name in "ab")
        for host in (self.a, self.b):
            host.replicate("lock", "sync")

    def expect(self, *holders):
        locks = map(json.loads, self.b.replicate("pool", "locks", "--json").splitlines())
        self.assertEqual(tuple(f"{lock['host']} {lock['state']}" for lock in locks), holders)

    def start(self, host, *args, **options):
        self.assertEqual(host.add(*args, **options), "")

    def save(self, command="xl save web1 image"):
        self.start(self.a, "xl create", 1)
        self.a.remove(command, 1, "--pss-")
        self.expect("a saved")

    def test_detached_disk_stays_locked_while_qemu_has_it_open(self):
        self.assertEqual(self.a.add("xl create", 1), "")
        self.a.node("/local/domain/0/device-model/1").touch()
        self.a.node("/local/domain/1/image/device-model-pid").write_text(str(os.getpid()))
        with open(self.a.disk):
            self.a.remove("xl block-detach", 1, "-b----")
        self.assertIn("in use by", self.b.add("xl create", 1))
        self.a.remove("xl block-detach", 1, "-b----")
        self.assertEqual(self.b.add("xl create", 1), "")

    def test_vm_is_refused_although_its_disk_has_another_name(self):
        (self.b.dir / "disks/web1").rename(self.b.dir / "disks/alias")
        other = UUID[:-1] + "2"
        self.start(self.a, "xl create", 1)
        self.assertIn("same UUID", self.b.add("xl create", 1, "sys-net"))
        for name in ("web1", "web1--migratedaway"):
            self.etcd.etcdctl("put", f"/vxs/vm/a/{UUID}", json.dumps({"name": name}))
            self.assertIn("same name", self.b.add("xl create", 2, uuid=other))
        self.etcd.etcdctl("put", f"/vxs/vm/a/{UUID}", json.dumps({"name": "renamed"}))
        self.start(self.b, "xl create", 3, uuid=other)
        for host, domid, uuid in ((self.a, 1, UUID), (self.b, 3, other)):
            host.remove("xl destroy", domid, "--p---")
            self.start(host, "xl create", 4, "sys-net", uuid=uuid)

    def use_disk(self, path):
        for host in (self.a, self.b):
            host.disk = path
            (host.dir / "disks/web1").unlink()
            (host.dir / "disks/web1").symlink_to(path)

    def expect_draining(self):
        wait_until(lambda: '"draining":true' in self.b.replicate("pool", "locks", "--json"), "the lock is draining")
        self.assertRegex(self.b.add("xl create", 1), "in flight.*storage paths of a")
        self.assertRegex(self.b.replicate("pool", "locks"), "web1 +a +draining")

    def test_lock_outlasts_a_killed_script_until_the_storage_returns(self):
        storage = self.enterContext(StalledStorage(self.dir))
        self.use_disk(storage.device)
        storage.iostats.write_text("0")
        self.start(self.a, "xl create", 1)
        self.assertEqual(storage.iostats.read_text(), "1\n")
        storage.hide_requests()
        storage.stall_a_write()
        write_script(self.a.dir / "block", 'cut -d " " -f 4 /proc/$PPID/stat >"$HOST/script"')
        self.a.node("backend/vbd/1/51712/physical-device").write_text("7:0")
        save = threading.Thread(target=self.a.hotplug, args=("remove", "xl save", 1, "--pss-"))
        save.start()
        self.expect_draining()
        os.kill(int((self.a.dir / "script").read_text()), 9)
        save.join()
        self.a.replicate("lock", "sync")
        self.expect_draining()
        storage.resume()
        wait_until(lambda: '"saved"' in self.b.replicate("pool", "locks", "--json"), "the VM is saved")

    def test_manual_detach_waits_for_the_loop_device_of_an_image(self):
        storage = self.enterContext(StalledStorage(self.dir))
        self.use_disk(storage.image)
        self.start(self.a, "xl create", 1)
        storage.stall_a_write()
        detach = subprocess.Popen([self.a.dir / "vxenstored-replicate", "lock", "detach", "vbd/1/51712"])
        self.expect_draining()
        storage.resume()
        self.assertEqual(detach.wait(60), 0)
        self.expect()

    def test_a_repeated_detach_keeps_the_path_and_the_saved_lock(self):
        storage = self.enterContext(StalledStorage(self.dir))
        self.use_disk(storage.device)
        self.start(self.a, "xl create", 1)
        storage.stall_a_write()
        command = [self.a.dir / "vxenstored-replicate", "lock", "detach", "vbd/1/51712"]
        killed = subprocess.Popen([*command, "--saved"])
        self.expect_draining()
        killed.kill()
        mistyped = subprocess.Popen([*command, "--path", "/dev/null"], stderr=subprocess.PIPE, text=True)
        self.assertIn("waiting until sysfs shows no writes", mistyped.stderr.readline())
        storage.resume()
        mistyped.communicate(timeout=60)
        killed.wait(60)
        self.expect("a saved")

    def test_only_a_successful_restore_ends_a_saved_lock(self):
        self.save("xl -vvv -f sav web1 image")
        self.assertIn("saved on a", self.b.add("xl create", 1))
        self.assertIn("saved on a", self.b.add("xl restore image", 2, VXS_RESTORE_UNCHECKED="1"))
        self.assertIn("saved on a", self.a.add("xl create restore", 2))
        self.assertEqual(self.a.add("xl restore image", 3, BLOCK_STATUS="1"), "failed")
        self.expect("a saved")
        self.start(self.a, "xl restore image", 4)
        self.a.remove("xl restore image", 4, "--p---")  # another device has failed
        self.expect("a saved")
        self.start(self.a, "xl -t rest image", 5)
        self.expect("a running")
        self.assertEqual(self.a.node("backend/vbd/5/51712/pool-disk").read_text(), "name-web1")

    def test_abandoned_image_is_not_restored(self):
        self.save("other-toolstack")
        self.b.replicate("pool", "release", "a", "--disk", "name-web1")
        self.start(self.b, "xl create", 1)
        self.b.remove("xl create", 1, "--ps--", monitor=True)
        self.assertIn("VXS_RESTORE_UNCHECKED", self.a.add("xl restore image", 2))
        self.expect()
        self.start(self.a, "xl restore image", 3, VXS_RESTORE_UNCHECKED="1")

    def test_restored_guest_reboots_with_a_boot_loader_and_shuts_down(self):
        for command, monitor in (("xl restore image", True), ("xl restore -F image", False)):
            self.save()
            self.start(self.a, command, 2)
            with self.a.process(command, monitor):
                self.a.remove(command, 2, "--psr-")
                self.start(self.a, command, 0)
                self.a.remove(command, 0, "r-----")
                self.expect("a running")
                self.start(self.a, command, 3)
                self.a.remove(command, 3, "--ps--")
            self.expect()
        # The monitor's new domain is not a restore, even if no lock was kept for it.
        self.start(self.a, "xl restore image", 4, monitor=True)

    def test_failed_reboot_does_not_make_the_image_valid_again(self):
        command = "xl restore -F image"
        self.save()
        with self.a.process(command):
            self.start(self.a, command, 2)
            self.a.remove(command, 2, "--psr-")
            self.start(self.a, command, 3)
            self.a.remove(command, 3, "--p---")
        self.expect()
        # If the new domain fails before it has disks, the lock is still kept for it.
        self.start(self.a, "xl create", 4)
        self.a.remove("xl create", 4, "--psr-", monitor=True)
        self.assertIn("may have changed", self.a.add(command, 5))
        self.expect("a running")

    def test_migration_moves_the_lock_and_does_not_count_as_a_save(self):
        self.start(self.a, "xl create", 1)
        self.assertIn("in use", self.b.add("xl create migrate-receive", 1, "web1--incoming"))
        self.assertIn("in use", self.b.add("xl migrate-receive -F", 2))
        self.start(self.b, "xl -t migrate-receive", 3, "web1--incoming")
        self.expect("a running", "b incoming")
        self.b.remove("xl destroy web1--incoming", 3, "--p---")
        self.expect("a running")
        self.start(self.b, "xl migrate-receive", 4, "web1--incoming")
        self.a.remove("xl migrate web1 save", 1, "--pss-")
        self.expect("b running")
        self.b.remove("xl destroy web1", 4, "--pss-")  # the guest has suspended itself
        self.expect()

    def test_lock_is_kept_if_the_state_of_the_domain_is_unknown(self):
        self.start(self.a, "xl create", 1)
        self.a.remove("xl create", 1, "", monitor=True)
        self.expect("a running")

    def test_sender_cannot_start_the_vm_again_whatever_the_state_of_its_domain(self):
        for command, state in (("xl migrate web1 b", ""), ("xl destroy web1", "--psc-")):
            self.start(self.a, "xl create", 1)
            self.start(self.b, "xl migrate-receive", 1, "web1--incoming")
            self.a.remove(command, 1, state)
            self.assertIn("in use by web1 on b", self.a.add("xl create", 2))
            self.b.remove("xl destroy web1", 1, "--p---")

    def test_guest_cannot_feign_a_save_with_an_invalid_shutdown_code(self):
        self.save()
        self.start(self.a, "xl restore -F image", 2)
        self.a.remove("xl restore -F image", 2, "--ps?-")
        self.expect()

    def test_host_is_ready_only_once_its_previous_boot_has_ended(self):
        key = "/vxs/host/a/boot/previous"
        self.etcd.etcdctl("put", key, "sequence=1 interval-ms=20 time=0 error=")
        self.a.replicate("lock", "ready")
        self.assertEqual(self.etcd.etcdctl("get", key).stdout, "")

    def boot(self, variable, contents):
        """Starts the wait on host a, with one file in the xendomains directory `variable`."""
        (self.dir / "vms").mkdir(exist_ok=True)
        (self.dir / "vms/web1").write_bytes(contents)
        (self.dir / "xendomains").write_text(f"{variable}={self.dir}/vms\n")
        wait = self.enterContext(subprocess.Popen(
            [SOURCE / "systemd/vxenstored-replicate-wait", self.dir / "xendomains"], text=True,
            stdout=subprocess.PIPE, env={"PATH": f"{self.a.dir}:{os.environ['PATH']}"}))
        self.addCleanup(wait.kill)
        return wait

    def test_autostart_waits_only_for_vms_that_need_a_lock(self):
        self.a.configure(f"http://127.0.0.1:{free_port()}")
        header = b"Xen saved domain, xl format\n \0 \r" + bytes(20)
        self.assertEqual(self.boot("XENDOMAINS_AUTO", b"# script=block-pool\n").wait(60), 0)
        self.assertEqual(self.boot("XENDOMAINS_SAVE", header + b"{}\0block-pool").wait(60), 0)
        waits = []
        for file in (("XENDOMAINS_AUTO", b"disk = ['script=block-pool,target=/x']\n"),
                     ("XENDOMAINS_SAVE", header + b'{\n"script": "block-pool"}\0')):
            waits.append(self.boot(*file))
            self.assertRegex(waits[-1].stdout.readline(), "autostart is waiting.*web1.*etcd")
        self.assertEqual([wait.poll() for wait in waits], [None, None])
        self.a.configure(self.etcd.url)
        self.assertEqual([wait.wait(60) for wait in waits], [0, 0])
        self.start(self.a, "xl create", 1)


if __name__ == "__main__":
    unittest.main()
