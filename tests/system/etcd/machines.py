"""Simulated machines, each with its own network, mount and UTS namespaces. Requires root.

etcd and its user come from Debian's package. fake_system.py stands in for systemd.
"""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid

from aged_store import copy_aged_store
from programs import BUILD, SOURCE

TIMEOUT = 120
SCRIPT_TIMEOUT = 600  # A script may run several commands, each of whose steps has its own timeout.


class Machine:
    def __init__(self, name, address, directory, build=BUILD):
        self.home = directory / name
        self.home.mkdir()
        self.name, self.address = name, address
        subprocess.run("cp -a /etc .etc && rm -rf .etc/etcd .etc/vxenstored && mkdir -m 755 .lib .log",
                       shell=True, cwd=self.home, check=True)
        path = [directory / "bin", build / "daemon", build / "replication", build / "tools",
                os.path.dirname(shutil.which("etcd"))]
        self.environment = {key: value for key, value in os.environ.items() if "SAN_" in key} | {
            "PATH": ":".join([*map(str, path), "/usr/sbin:/usr/bin:/sbin:/bin"]),
            "HOME": str(self.home), "VXS_SOURCE_DIR": str(SOURCE)}
        self.power_on()

    def power_on(self):
        """Keeps /etc, /var/lib and /var/log from the previous boot, and starts the enabled units."""
        name, address, directory = self.name, self.address, self.home.parent
        (self.home / ".boot").write_text(f"{uuid.uuid4()}\n")
        self.process = subprocess.Popen(
            ["unshare", "--mount", "--net", "--uts", "sh", "-ec", f"""
             hostname {name}
             mount --bind {self.home}/.etc /etc
             mount -t tmpfs -o mode=755 tmpfs /run
             mount --bind {self.home}/.lib /var/lib
             mount --bind {self.home}/.log /var/log
             mount --bind {self.home}/.boot /proc/sys/kernel/random/boot_id
             mkdir -p /etc/vxenstored/disks /run/xenstored
             echo ready
             exec sleep infinity"""], stdout=subprocess.PIPE)
        with self.process.stdout as output:
            assert output.readline() == b"ready\n"
        link = f"v{self.process.pid}"
        subprocess.run(f"ip link add {link} master {directory.name} up type veth peer name eth0 "
                       f"address 02:00:{socket.inet_aton(address).hex(':')} netns {self.process.pid}".split(),
                       check=True)
        self.check(f"ip link set lo up; ip address add {address}/24 dev eth0; ip link set eth0 up")
        self.check("systemctl default")

    def start_xenstore(self, xen="off", variables=""):
        """The first start continues the aged store."""
        if not (state := self.home / ".lib/vxenstored").exists():
            copy_aged_store(state)
        self.check(f"{variables} vxenstored --no-fork --xen {xen} >/run/vxenstored.log 2>&1 & "
                   "echo $! >/run/vxenstored.pid")

    def run(self, script):
        """Runs a script. Exported variables persist, as in one shell session."""
        # The rename allows concurrent scripts.
        session = 'cd; touch .session; . ./.session; trap "export -p >~/.$$; /bin/mv ~/.$$ ~/.session" EXIT\n'
        try:
            return subprocess.run(
                ["nsenter", "--target", str(self.process.pid), "--mount", "--net", "--uts", "bash", "-ec",
                 session + script], env=self.environment, stdin=subprocess.DEVNULL, text=True,
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=SCRIPT_TIMEOUT, check=False)
        except subprocess.TimeoutExpired as error:
            error.add_note((error.output or b"").decode(errors="replace"))
            raise

    def check(self, script):
        result = self.run(script)
        assert result.returncode == 0, f"{script}\nfailed on {self.home.name}:\n{result.stdout}{self.logs()}"
        return result.stdout

    def refuses(self, script, pattern):
        result = self.run(script)
        assert result.returncode and re.search(pattern, result.stdout, re.DOTALL), (
            f"{script}\nshould fail with '{pattern}', but returned {result.returncode}:\n{result.stdout}")

    def logs(self):
        return self.run("tail /run/*.log").stdout

    def wait_for(self, script, pattern):
        """Repeats a script until its output matches, and returns the result."""
        deadline = time.monotonic() + TIMEOUT
        while not re.search(pattern, (result := self.run(script)).stdout, re.MULTILINE):
            assert time.monotonic() < deadline, (
                f"no match for {pattern}:\n{result.stdout}{self.logs()}")
            # Delay: the polling interval.
            time.sleep(0.5)
        return result

    def power_off(self):
        if self.process.returncode is not None:
            return
        self.run("ip link delete eth0")
        namespace = os.readlink(f"/proc/{self.process.pid}/ns/uts")
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(process / "ns/uts") == namespace:
                    os.kill(int(process.name), signal.SIGKILL)
        self.process.wait()


def create_network():
    """Returns a directory for machines, which has the name of the bridge that connects them."""
    directory = pathlib.Path(tempfile.mkdtemp(dir="/dev/shm"))
    (directory / "bin").mkdir()
    for program in ("apt", "scp", "systemctl"):
        (directory / "bin" / program).symlink_to(SOURCE / "tests/system/etcd/fake_system.py")
    subprocess.run(["ip", "link", "add", directory.name, "up", "type", "bridge"], check=True)
    return directory


def isolate():
    """Restarts the test in its own namespaces, or skips it if a prerequisite is missing."""
    if os.getpid() != 1:
        if subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "true"], check=False).returncode:
            print("SKIP: missing privilege: CAP_SYS_ADMIN")
            sys.exit(77)
        for program, package in {"etcd": "etcd-server", "etcdctl": "etcd-client", "ip": "iproute2",
                                 "openssl": "openssl", "xenstore-ls": "xenstore-utils"}.items():
            if not shutil.which(program):
                print(f"SKIP: missing package: {package}")
                sys.exit(77)
        # All processes, mounts and links disappear with these namespaces.
        os.execvp("unshare", ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc",
                              sys.executable, "-B", *sys.argv])
    subprocess.run("mount -t tmpfs tmpfs /dev/shm".split(), check=True)
