"""A simulated machine on which the test plays xl and Xen's block script. block-pool and Xenstore are real."""

import contextlib
import itertools
import shutil
import textwrap
import time

from machines import Machine, create_network
from programs import BUILD, SOURCE, wait_until
from simulated_host import STORE_GFN, Guest
from wire_client import Type, WireClient

VMS = ["web1", "web2", "web3"]
START = time.monotonic()
# The output of `xl list` while a command removes the disk. Other commands leave the domain paused.
DOMAIN_STATES = {"save": "---ss-", "migrate": "---ss-", "shutdown": "---s--"}
INSTALL = rf"""
    printf '[replication]\ninterval = "500ms"\n[ha-store]\nttl = "3s"\n' >/etc/vxenstored/vxenstored.toml
    cd /etc/xen/scripts
    cp {SOURCE}/replication/locks/block-pool .
    ln -sf /bin/true block
    sed -i s,/var/log/xen,/run, xen-hotplug-common.sh
    echo 'bindir=$PATH; logger() {{ :; }}; xl() {{ echo "vm 1 64 1 $STATE 0.0"; }}' >>hotplugpath.sh
    # Without a quorum, each refusal would take 15 s.
    sed -i 's/vxenstored-replicate lock "/vxenstored-replicate lock --timeout 1s "/' block-pool"""


def report(text):
    print(f"[{time.monotonic() - START:4.0f}] {text.rstrip()}\n", end="", flush=True)  # One write, for threads.


class XenHost:
    def __init__(self, name, address, directory, build):
        self.name, self.address = name, address
        self.uuids, self._guests = {}, {}  # by VM
        self._domids = itertools.count(1)
        self._machine = Machine(name, address, directory, build)
        self.check = self._machine.check
        self.check(INSTALL)
        self.check("".join(f"ln -s {directory}/{vm}.img /etc/vxenstored/disks/{vm}\n" for vm in VMS))
        self._start_xenstore()

    def _start_xenstore(self):
        self.check("mkdir /run/machine")
        self._machine.start_xenstore("on", f"FAKEXEN_DIR=/run/machine LD_PRELOAD={BUILD}/tests/fakexen/libfakexen.so")
        self._machine.wait_for("xenstore-exists /; echo up", "^up")
        self._run_dir = f"/proc/{self._machine.process.pid}/root/run"
        self._store = WireClient(f"{self._run_dir}/xenstored/socket")

    def power_on(self):
        report(f"{self.name} boots")
        self._machine.power_on()
        self._start_xenstore()

    def power_off(self):
        self._machine.power_off()
        self._store.close()
        while self._guests:
            self._guests.popitem()[1].destroy()

    def run(self, command):
        return self._logged(command, self._machine.run(command))

    def _logged(self, command, result):
        lines = "\n".join(line for line in result.stdout.splitlines() if not line.startswith("["))
        report(f"{self.name}$ {command} -> {result.returncode}\n{textwrap.indent(lines, ' ' * 9)}")
        return result

    def restart_failed_services(self):
        self.check("systemctl default")

    def wait_for_etcd(self):
        self._machine.wait_for("(. /etc/vxenstored/pool/admin/etcdctl.sh; etcdctl --command-timeout 2s get x); echo up",
                               "^up")

    def enable_ha_store(self):
        self.check("systemctl enable --now vxenstored-ha")

    def use_ha_store(self, command, seconds=2):
        return self.run(f"XENSTORED_PATH=/run/vxenstored-ha/socket timeout {seconds} {command}")

    def is_ready(self):
        """Does what the boot does before xendomains starts."""
        return self.run("vxenstored-replicate lock ready").returncode == 0

    def attach(self, vm, verb, uuid, variables=()):
        """Creates a domain for `xl VERB`, and destroys it again if the hotplug script fails."""
        guest = self._guests[vm] = Guest(f"{self._run_dir}/machine", next(self._domids))
        self.uuids[vm] = uuid
        backend, disk = self._backend(vm), {"params": self._machine.home.parent / f"{vm}.img", "mode": "w"}
        self._write(guest.home, name=vm + "--incoming" * (verb == "migrate-receive"), vm=f"/vm/{uuid}")
        self._store.call(Type.INTRODUCE, guest.domid, STORE_GFN, guest.port)
        self._write(backend, **disk)
        self._write(f"/libxl/{guest.domid}/device/vbd/51712", backend=f"/local/domain/0/{backend}", **disk)
        result = self._hotplug("add", vm, verb, "--p---", variables)
        if result.returncode:
            result.stdout += self._store.call(Type.READ, f"{backend}/hotplug-error")
            self.detach(vm, verb, variables)
        else:
            self._write(guest.home, name=vm)
            self._write(backend, **{"physical-device": "7:0"})
        return self._logged(" ".join([*variables, "xl", verb, vm]), result)

    def detach(self, vm, verb, variables=()):
        result = self._hotplug("remove", vm, verb, DOMAIN_STATES.get(verb, "--p---"), variables)
        assert result.returncode == 0, result.stdout + self._machine.logs()
        guest = self._guests[vm]
        for path in (f"backend/vbd/{guest.domid}", f"/libxl/{guest.domid}", guest.home):
            self._store.call(Type.RM, path)
        self._guests.pop(vm).destroy()

    def _backend(self, vm):
        return f"backend/vbd/{self._guests[vm].domid}/51712"

    def _write(self, directory, **nodes):
        for name, value in nodes.items():
            self._store.call(Type.WRITE, f"{directory}/{name}", value)

    def _hotplug(self, action, vm, verb, state, variables):
        # block-pool finds the xl command among the arguments of its parent.
        return self._machine.run(f"XENBUS_PATH={self._backend(vm)} STATE={state} {' '.join(variables)} "
                                 f"sh -c '/etc/xen/scripts/block-pool {action}; exit' xl {verb}")


@contextlib.contextmanager
def create_pool(names, build):
    """Yields the hosts by name. The first three run etcd."""
    with contextlib.ExitStack() as stack:
        directory, hosts = create_network(), {}
        stack.callback(shutil.rmtree, directory)
        for vm in VMS:
            (directory / f"{vm}.img").touch()
        for number, name in enumerate(names, 1):
            host = hosts[name] = XenHost(name, f"10.0.0.{number}", directory, build)
            stack.callback(host.power_off)
            if number == 1:
                host.check(f"vxs pool create {host.address}")
            else:
                hosts[names[0]].check(f"vxs pool add {name} {host.address}; scp {name}.join {name}:")
                host.check(f"vxs pool join {name}.join")
        for host in hosts.values():
            host.enable_ha_store()
        wait_until(lambda: all(host.use_ha_store("xenstore-write /written ''").returncode == 0
                               for host in hosts.values()), "the HA store is served")
        yield hosts
