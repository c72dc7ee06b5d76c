"""usage: random_round_trip_test.py c|ocaml

Switches a host with hostile guests from a stock daemon to vxenstored, to C xenstored, and to
vxenstored again. Each switch must start the intended daemon, and preserve the tree and every client
that follows the protocol.

VXS_SIZE is the number of rounds, and VXS_SEED the seed of the first. XEN_BIN selects the stock
daemons, as for tests/fakexen/run-stock.
"""

import collections
import contextlib
import os
import random
import re
import shutil
import signal
import sys
import tempfile
import uuid
from pathlib import Path

from hostile_guest import ALIASED_DOMID, SHARED, VOLATILE, Guest, HostileGuest
from long_run import quick_or_full
from programs import BUILD, ENVIRONMENT, SOURCE, Background, wait_until
from ring_client import DOM0_PORT, Machine
from simulated_host import STORE_GFN
from wire_client import Type, WireClient, encode

SEED = int(os.environ.get("VXS_SEED", 1))
ROUNDS = int(os.environ.get("VXS_SIZE", quick_or_full(8, 30)))
VXENSTORED = BUILD / "daemon/vxenstored"
DOMID_ANY = str(0x7FF5)
SPECIAL_NODES = ("@introduceDomain", "@releaseDomain")
CRASH = r"exited unexpectedly|is not responding|history process terminated|Sanitizer: |: runtime error: "


def find_stock_daemons():
    if "XEN_BIN" in os.environ:
        return Path(os.environ["XEN_BIN"])
    for root in Path("/"), BUILD / "xen-utils":
        for program in root.glob("usr/lib/xen-4.*/bin/xenstored"):
            return program.parent
    print("SKIP: missing package: xen-utils")
    sys.exit(77)


def is_same(old, new):
    return old and new and old[:2] == new[:2] and {old[2], new[2]} != {True, False}


class Host(contextlib.ExitStack):
    """One round. The host is also the toolstack."""

    def __init__(self, seed, counts):
        super().__init__()
        self.random, self.counts = random.Random(seed), counts
        self.dir = Path(tempfile.mkdtemp(prefix="vxs-round-trip-", dir="/tmp"))
        self.dir.chmod(0o755)  # A daemon that root starts changes its user.
        self.callback(shutil.rmtree, self.dir)
        self.hostile, self.last_domid = [], 0
        self.living = {0}  # the domains that have been neither destroyed nor released
        self.unintroduced = set()
        self.stubs = set()

    def boot(self, kind, stock_dir):
        (self.dir / "machine").mkdir()
        self.machine = Machine(self.dir / "machine")
        self.callback(self.machine.close)
        with open(self.dir / "output", "a") as log:
            self.process = Background(SOURCE / "tests/fakexen/run-stock", kind, self.dir,
                                      env=ENVIRONMENT | {"VXS_BUILD_DIR": BUILD, "XEN_BIN": stock_dir},
                                      stdout=log, stderr=log, start_new_session=True)
        self.callback(self.switch_off)
        self.client = self.enter_context(WireClient())
        wait_until(lambda: self.client.connect_ex(str(self.dir / "socket")) == 0, "the stock daemon listens")
        self.create(SHARED, "b0")
        self.watcher = self.enter_context(WireClient(self.dir / "socket"))
        for path in "/local/domain/0/control", *SPECIAL_NODES:
            self.watcher.call(Type.WATCH, path, "watcher")
        kernel = self.enter_context(Guest(self.machine, 0, DOM0_PORT))
        kernel.watch_control()
        self.well_behaved = [kernel, self.start_guest(Guest), self.start_guest(Guest)]

    def switch_off(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        journal = self.dir / ".vxenstored/journal"
        if journal.is_symlink():  # to a private directory in /dev/shm
            shutil.rmtree(journal.readlink().parent, ignore_errors=True)

    def program(self):
        assert self.process.poll() is None, f"the host has no daemon: exit status {self.process.returncode}"
        return Path(f"/proc/{self.process.pid}/exe").readlink()

    def log(self):
        return (self.dir / "output").read_text(errors="replace")

    # The toolstack

    def create(self, path, *permissions):
        self.client.call(Type.MKDIR, path)
        self.client.call(Type.SET_PERMS, path, *permissions)

    def start_guest(self, kind, *arguments, introduce=True):
        domid = self.last_domid = self.last_domid + 1
        guest = self.enter_context(kind(self.machine, domid, self.machine.create_domain(domid), *arguments))
        self.living.add(domid)
        # Unlike libxl, some toolstacks let a guest create nodes in its whole directory.
        self.create(guest.home, *self.random.choice([("n0", f"r{domid}"), (f"n{domid}",)]))
        for name in "vm", "store":
            self.create(f"{guest.home}/{name}", "n0", f"r{domid}")
        self.client.call(Type.WRITE, f"{guest.home}/vm", f"/vm/{uuid.UUID(bytes=domid.to_bytes(16, 'little'))}")
        self.client.call(Type.WRITE, f"{guest.home}/store/port", guest.port)
        for name in "control", "data", VOLATILE:
            self.create(f"{guest.home}/{name}", f"n{domid}")
        if introduce:
            self.client.call(Type.INTRODUCE, domid, STORE_GFN, guest.port)
            guest.watch_control()
        else:
            self.unintroduced.add(domid)
        return guest

    def destroy(self, domid):
        """Leaves the domain's nodes to the daemon, and does not wait for it."""
        self.machine.destroy(domid)
        self.forget(domid)

    def forget(self, domid):
        self.hostile = [guest for guest in self.hostile if guest.domid != domid]
        for domids in self.living, self.unintroduced, self.stubs:
            domids.discard(domid)

    def responsive(self):
        return [guest for guest in self.hostile if not guest.disruption]

    def manage_guests(self):
        guest, other = self.random.sample(self.responsive(), 2)
        match self.random.randrange(8):
            case 0:
                self.destroy(guest.domid)
            case 1:
                self.client.call(Type.RELEASE, guest.domid)
                self.forget(guest.domid)
            case 2:
                self.client.call(Type.SET_TARGET, guest.domid, other.domid)
                self.stubs.add(guest.domid)
            case 3:
                self.start_guest(Guest, introduce=False)
            case 4:
                self.client.call(Type.SET_PERMS, self.random.choice(SPECIAL_NODES), "n0", f"r{guest.domid}")
            case _:
                path = self.random.choice(guest.nodes)
                path = path if path.startswith("/") else f"{guest.home}/{path}"
                if path != SHARED:
                    self.client.call(Type.SET_PERMS, path, f"n{other.domid}", f"b{guest.domid}", check=False)

    def run_guests(self):
        if self.program().name == "xenstored":
            # Otherwise a guest stalls for 20 s if other guests do not read the events that it causes.
            self.client.call(Type.CONTROL, "quota", "set", "outstanding", 100000)
        for _ in range(self.random.choice([20, 150, 400])):
            while len(self.responsive()) < 4:
                self.hostile.append(self.start_guest(HostileGuest, random.Random(self.random.random())))
            if self.random.random() < 0.02:
                self.manage_guests()
            else:
                self.random.choice(self.responsive()).act()
        probability = self.random.choice([0, 0.4, 0.9])
        for guest in self.responsive():
            if self.random.random() < probability:
                guest.disrupt(self.program().name)

    # The checks

    def list_directory(self, path):
        names = ""
        while not names.endswith("\0\0") and names != "\0":
            self.client.sendall(encode(Type.DIRECTORY_PART, f"{path}\0{len(names)}\0"))
            kind, part = self.client.read_reply()
            if kind == Type.ERROR:
                return kind, part
            names += part.partition("\0")[2]
        return Type.DIRECTORY, names

    def read_tree(self):
        """Returns the permissions and the value of each node, and whether one of the guests can read it."""
        tree, paths = {}, ["/"]
        while paths:
            path = paths.pop()
            kinds = Type.GET_PERMS, Type.READ, Type.DIRECTORY
            self.client.sendall(b"".join(encode(kind, f"{path}\0") for kind in kinds))
            replies = [self.client.read_reply() for _ in kinds]
            if replies[2] == (Type.ERROR, "E2BIG\0"):
                replies[2] = self.list_directory(path)
            if (Type.ERROR, "ENOENT\0") in replies:  # The daemon is removing the nodes of a destroyed domain.
                continue
            assert tuple(kind for kind, _ in replies) == kinds, f"cannot read {path}: {replies}"
            permissions, value, names = (payload for _, payload in replies)
            permissions, readable = permissions.rstrip("\0").split("\0"), False
            if any(entry[1:] == DOMID_ANY for entry in permissions):
                readable = None  # Only vxenstored and Xen 4.22 know this domid.
            elif any(entry[0] != "n" for entry in permissions):
                readable = self.well_behaved[ALIASED_DOMID].call(Type.GET_PERMS, path, check=False) != "EACCES"
            tree[path] = permissions, "" if path.endswith(f"/{VOLATILE}") else value, readable
            paths += (f"{path.rstrip('/')}/{name}" for name in names.split("\0") if name)
        for path in SPECIAL_NODES:
            if (reply := self.client.call(Type.GET_PERMS, path, check=False)) != "EINVAL":  # C xenstored 4.17
                tree[path] = reply.split("\0"), "", False
        return tree

    def comparable(self, tree):
        """Omits the nodes and the permission entries that a daemon may drop at any time."""
        living = self.living - {guest.domid for guest in self.hostile if not guest.identifiable}
        result, listed = {}, living - {ALIASED_DOMID}
        for path, ((owner, *others), value, readable) in tree.items():
            if path.startswith(("/tool", "/@")):  # the daemon's own nodes
                continue
            parent = path.rpartition("/")[0]
            if int(owner[1:]) in living and (not parent or parent in result):
                result[path] = [owner, *(entry for entry in others if int(entry[1:]) in listed)], value, readable
        return result

    def check_tree(self, before):
        trees = before, self.read_tree()
        before, after = map(self.comparable, trees)
        paths = (before.keys() | after.keys()) - (set(SPECIAL_NODES) - (before.keys() & after.keys()))
        changed = sorted(path for path in paths if not is_same(before.get(path), after.get(path)))
        assert not changed, f"nodes changed: {len(changed)}" + "".join(
            f"\n{path:.100}\n  before: {trees[0].get(path)!r:.150}\n  after:  {trees[1].get(path)!r:.150}"
            for path in changed[:5])
        self.counts["nodes compared"] += len(before)

    def check_clients(self):
        def expect_event(client, *event):
            while event not in client.take_events(at_least=1):
                pass

        name = f"control/{self.last_domid}"
        for guest in self.well_behaved + self.responsive():
            self.client.call(Type.WRITE, f"{guest.home}/{name}", "request")
            expect_event(guest, name, "control")
            assert guest.call(Type.READ, name) == "request"
        expect_event(self.watcher, f"/local/domain/0/{name}", "watcher")
        for guest in self.well_behaved:
            guest.call(Type.WRITE, name, "reply")
            assert self.client.call(Type.READ, f"{guest.home}/{name}") == "reply"
        with WireClient(self.dir / "socket") as client:
            client.call(Type.READ, "/")
        self.watcher.call(Type.READ, "/")
        self.watcher.take_events()
        guest = self.start_guest(Guest)
        expect_event(self.watcher, "@introduceDomain", "watcher")
        self.destroy(guest.domid)
        expect_event(self.watcher, "@releaseDomain", "watcher")

    # The switch

    def may_decline(self, daemon, reply):
        """Returns whether docs/internals/state-stream.md allows this refusal."""
        if daemon == "oxenstored":
            return re.match(r"[AD]\d+: \d+ tx, out: ", reply)
        reasons = (f"Domain {domid} owns nodes but has not been introduced" for domid in self.unintroduced)
        return daemon == "vxenstored" and reply.startswith(("The nodes of a destroyed domain", *reasons))

    def try_switch(self, target):
        """Returns False if the daemon declines."""
        source = self.program()
        before = self.read_tree()
        if self.hostile and self.random.random() < 0.2:
            self.destroy(self.random.choice(self.hostile).domid)
        for guest in self.well_behaved + self.responsive():
            guest.call(Type.GET_DOMAIN_PATH, 0)  # reads the pending events
        assert self.client.call(Type.CONTROL, "live-update", "-f", target) == "OK"
        # -F discards open transactions, but is unsafe with oxenstored.
        start = ["live-update", "-s", *(["-t", 1] if source.name == "oxenstored" else ["-t", 0, "-F"])]
        reply = wait_until(lambda: (text := self.client.call(Type.CONTROL, *start)) != "BUSY" and [text],
                           "the switch has ended")[0]
        switched = reply == "OK"
        assert switched or self.may_decline(source.name, reply), f"the switch failed: {reply}"
        self.client.call(Type.READ, "/")
        assert self.program().samefile(target if switched else source), f"{self.program()} serves after '{reply}'"
        self.counts[f"{source.name} {'handed over' if switched else 'declined'}"] += 1
        self.check_tree(before)
        if switched or source.name == "oxenstored":  # It waits for transactions and partial messages.
            for guest in self.hostile:
                guest.recover()
        self.check_clients()
        return switched

    def switch(self, target):
        self.run_guests()
        if self.try_switch(target):
            return True
        # Remove the reasons for a refusal, as an administrator would.
        for domid in sorted(self.unintroduced | self.stubs):
            self.destroy(domid)
        if self.try_switch(target):
            return True
        for guest in [guest for guest in self.hostile if guest.broken]:
            self.destroy(guest.domid)
        return self.try_switch(target)


def main(kind):
    stock_dir, counts = find_stock_daemons(), collections.Counter()
    for seed in range(SEED, SEED + ROUNDS):
        with Host(seed, counts) as host:
            target = stock_dir
            print(f"VXS_SEED={seed}", flush=True)
            try:
                host.boot(kind, stock_dir)
                for target in VXENSTORED, stock_dir / "xenstored", VXENSTORED:
                    if not host.switch(target):
                        break
                else:
                    counts["complete round trips"] += 1
                assert not re.search(CRASH, host.log()), "vxenstored crashed"
            except BaseException:
                # C xenstored does not end its lines.
                lines = re.sub(r"(?<=.)(?=\d{4}-\d\d-\d\dT)", "\n", host.log()).splitlines()
                print(*(f"{line:.300}" for line in lines[-40:]), sep="\n")
                print(f"FAILED with VXS_SEED={seed} VXS_SIZE=1, at the switch to {target}; guests: {host.hostile}")
                print(f"The daemon's exit status: {host.process.poll()}")
                raise
    print(f"{stock_dir}, {kind}, rounds: {ROUNDS}", *(f"{name}: {count}" for name, count in sorted(counts.items())),
          sep="\n  ")
    assert counts["complete round trips"] > ROUNDS / 2, "the daemons declined too often"


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The daemons are in their own sessions.
    main(*sys.argv[1:])
