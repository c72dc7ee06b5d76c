"""A random life on the simulated host, with its own record of the truth. It never reads the history."""

import dataclasses
import os
import signal

from commit_forms import produce_every_form
from programs import BUILD, ENVIRONMENT, SOURCE, run, run_vxs
from promises import Promises
from simulated_host import DAY, DISK_SIZE, HOUR, MIB, MINUTE, SECOND, SimulatedHost
from wire_client import Type

SECRETS = "/life/secret"
DIRECTORIES = ["/life/a", "/life/b", SECRETS]
EVENTS = []


def event(method):
    """An event yields whenever the host is in a state that is worth examining."""
    EVENTS.append(method)
    return method


@dataclasses.dataclass(frozen=True)
class Vm:
    name: str
    domid: int
    has_failed: bool
    started: int  # the index of the step
    exists: bool = True
    was_destroyed: bool = False  # rather than ended by a reboot


@dataclasses.dataclass(frozen=True, eq=False)
class Step:
    """One change, or all changes of a VM's start or end, and the state after it."""
    index: int
    seq: int
    sent: int  # the host's clock before the step
    answered: int  # and after it
    nodes: dict  # path: (value, the Step's index), for the leaves below /life and the guests' data
    vms: dict  # domid: Vm
    path: str | None  # if the step is a single write or removal
    is_boot: bool


class Host(SimulatedHost):
    """vxs finds the state directory through the configuration, as it does on a real host."""

    def config_text(self):
        return f'state-dir = "{self.state}"\n' + super().config_text()

    def vxs(self, *arguments, check=True):
        return run_vxs("--config", self.dir / "config", *arguments, build=self.build, check=check,
                       env=self.environment, errors="replace")


class Life:
    def __init__(self, host, random):
        self.host, self.random = host, random
        self.steps, self.nodes, self.vms = [], {}, {}
        self.is_recording = True
        self.flooders = set()  # the guests that may be over their history quota
        self.promises = Promises(host, private=["/life", "/leak", "value-", "web0 ", "web0\n"])
        self.archive = host.dir / "archive.git"
        host.configure(keep_free="100MiB", max_size="96MiB", max_age="30d", guest_burst="256KiB",
                       redact=[f"{SECRETS}/*"])
        self.boot()

    # Steps

    def add_step(self, sent, path=None, seq=None, is_boot=False):
        answered = self.host.now()
        self.steps.append(Step(len(self.steps), seq or self.host.status()["seq"], sent, answered,
                               dict(self.nodes), dict(self.vms), path, is_boot))

    def write(self, path=None, client=None, seq=None, size=0):
        path = path or f"{self.random.choice(DIRECTORIES)}/n{self.random.randrange(3)}"
        value, sent = f"value-{len(self.steps)}-" + self.random.randbytes(size).hex(), self.host.now()
        (client or self.host.client).call(Type.WRITE, path, value)
        self.nodes[path] = value, len(self.steps)
        self.add_step(sent, path, seq)

    def forget(self, top):
        self.nodes = {path: node for path, node in self.nodes.items() if not (path + "/").startswith(top + "/")}

    def remove(self):
        paths = [path for path in self.nodes if path.startswith("/life/")]
        if paths:
            path, sent = self.random.choice(paths), self.host.now()
            path = self.random.choice([path, path, os.path.dirname(path)])
            self.host.client.call(Type.RM, path)
            self.forget(path)
            self.add_step(sent, path)

    def start_vm(self, fails=False):
        names = {f"web{number}" for number in range(8)} - {vm.name for vm in self.vms.values() if vm.exists}
        name, sent = self.random.choice(sorted(names)), self.host.now()
        guest = self.host.start_vm(name, connects=not fails)
        if fails:
            backend = f"/local/domain/0/backend/vif/{guest.domid}/0"
            self.host.write(f"{backend}/hotplug-error", "Could not find bridge device br0")
            self.host.write(f"{backend}/hotplug-status", "error")
        self.vms[guest.domid] = Vm(name, guest.domid, fails, len(self.steps))
        self.add_step(sent)
        if len(self.host.guests) > 4:
            self.destroy_vm(self.host.guests[0])
        return guest

    def destroy_vm(self, guest):
        sent = self.host.now()
        self.host.destroy_vm(guest)
        self.forget(guest.home)
        self.vms[guest.domid] = dataclasses.replace(self.vms[guest.domid], exists=False, was_destroyed=True)
        self.add_step(sent)

    def boot(self, sent=None):
        sent = sent or self.host.now()
        self.host.advance(3 * MINUTE)
        self.host.boot()
        self.is_recording, self.nodes = True, {}
        self.vms = {domid: dataclasses.replace(vm, exists=False) for domid, vm in self.vms.items()}
        self.host.sync()
        self.add_step(sent, is_boot=True)
        self.write()

    def work(self, count=8):
        for _ in range(count):
            choice, guests = self.random.randrange(10), self.host.guests
            if choice == 0:
                self.remove()
            elif choice in (1, 2):
                self.start_vm(fails=self.random.random() < 0.4)
            elif choice == 3 and guests:
                self.destroy_vm(self.random.choice(guests))
            elif choice == 4 and guests:
                guest = self.random.choice(guests)
                self.write(f"{guest.home}/data/n{self.random.randrange(3)}", guest)
            else:
                self.write()
            self.host.advance(self.random.choice([0, SECOND, MINUTE]))

    def idle(self, duration):
        self.host.sync()
        self.host.advance(duration)
        self.host.sync()

    def suspend(self):
        self.host.sync()
        self.host.set_free_space(MIB)
        self.is_recording = False
        self.host.wait_for(lambda status: self.write() or status["history_state"] == "suspended",
                           "the history is suspended")

    def resume(self):
        self.host.set_free_space(DISK_SIZE)
        self.is_recording = True
        self.host.sync()
        self.write()

    # Copies of the history

    def clone(self, directory):
        run("git", "clone", "--mirror", f"--upload-pack={BUILD}/tools/vxs git upload-pack",
            f"file://{self.host.history}", directory)

    def push_archive(self):
        if not self.archive.exists():
            run("git", "init", "--bare", "--initial-branch=main", self.archive)
            run("git", "--git-dir", self.archive, "config", "receive.shallowUpdate", "true")
            run("chown", "-R", f"--reference={self.host.history}", self.archive)
        run(SOURCE / "systemd/vxenstored-archive", env=ENVIRONMENT | {
            "ARCHIVE": self.archive, "HISTORY": self.host.history, "XENSTORED_RUNDIR": self.host.run_dir,
            "PATH": f"{BUILD}/tools:{ENVIRONMENT['PATH']}"})

    # Events

    @event
    def ordinary_day(self):
        self.work(16)
        self.idle(6 * HOUR)
        self.work()
        yield

    @event
    def rotated_secret(self):
        for _ in range(4):
            self.write(f"{SECRETS}/n0")
            self.write()
        yield

    @event
    def flood(self):
        """Faster than the rate at which the history squashes a guest's changes."""
        guest = self.start_vm()
        first = self.steps[-1].seq + 1
        for number in range(400):
            name = number % 2 if self.random.random() < 0.97 else 2
            self.write(f"{guest.home}/data/n{name}", guest, seq=first + number)
        assert self.host.status()["seq"] == self.steps[-1].seq, "each write has one sequence number"
        # On a busy machine, the writes are too slow to be squashed, and their commits use up the guest's quota.
        self.host.sync()
        self.flooders.update({guest.domid} & set(self.host.status()["history_over_quota_domains"]["domids"]))
        self.write()
        yield

    @event
    def guest_exceeds_its_quota(self):
        guest = self.start_vm()
        self.flooders.add(guest.domid)
        for number in range(200):
            self.write(f"{guest.home}/data/n{number // 40}", guest, size=1000)
        self.work(4)
        yield

    @event
    def every_form_of_commit(self):
        guest = self.start_vm()
        self.flooders.add(guest.domid)
        produce_every_form(self.host, guest)
        self.work(4)
        yield

    @event
    def brief_full_disk(self):
        self.suspend()
        self.work()
        self.start_vm(fails=True)
        yield
        self.resume()
        yield

    @event
    def long_full_disk(self):
        self.suspend()
        self.work()
        self.destroy_vm(self.start_vm(fails=True))
        self.host.discard_journal()
        self.work(4)
        self.host.discard_journal()
        self.resume()
        self.work(4)
        yield

    @event
    def killed_processes(self):
        for key in "pid", "history_pid":
            self.work(4)
            self.host.sync()
            pid = self.host.status()[key]
            self.write()
            os.kill(pid, signal.SIGKILL)
            self.host.wait_for(lambda status, key=key, pid=pid: status.get(key) not in (None, pid), "it restarts")
        self.work(4)
        yield

    @event
    def reboot(self):
        self.work()
        sent = self.host.now()
        self.host.shut_down()
        self.is_recording, self.nodes = False, {}
        yield
        self.boot(sent)
        self.work(4)
        yield

    @event
    def power_cut(self):
        guest = self.start_vm()
        self.suspend()
        self.destroy_vm(guest)
        self.work(4)
        sent = self.host.now()
        self.host.cut_power()
        self.host.set_free_space(DISK_SIZE)
        self.boot(sent)
        self.work(4)
        yield

    @event
    def redaction(self):
        self.idle(8 * DAY)
        self.work()
        path = f"/leak{len(self.steps)}"
        self.host.write(path, "SECRET")
        self.promises.redact(path, path, "SECRET")
        self.work()
        yield

    @event
    def expiry(self):
        for _ in range(6):
            self.work(2)
            self.idle(8 * DAY)
        self.work(2)
        yield
