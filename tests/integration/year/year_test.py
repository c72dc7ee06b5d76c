"""A year in a host's life. See README.md.

usage: year_test.py [--build DIR | --upgrade-from DIR] [EVENT...]
"""

import argparse
import collections
import contextlib
import os
import random
import re
import signal
import uuid

import aged_store
from checks import Checks, timestamp
from commit_forms import documented_forms, produce_every_form
from long_run import quick_or_full
from promises import Promises
from record import Change, Record
from simulated_host import BUILD, DAY, DISK_SIZE, HOUR, MIB, MINUTE, SimulatedHost
from wire_client import Type

SEED = int(os.environ.get("VXS_SEED", 1))
YEARS = int(os.environ.get("VXS_SIZE", 1))
KEEP_FREE = 100 * MIB
CRASH = re.compile(r"(Sanitizer|runtime error|exited unexpectedly|process terminated with)(?!.*signal 9).*")
EVENTS = {}


def event(method):
    EVENTS[method.__name__] = method
    return method


class Year:
    def __init__(self, host, seed):
        self.host, self.record = host, Record()
        self.checks = Checks(host, self.record)
        self.promises = Promises(host, private=["/year", " year\0", "year_test", "attempt-", "leak-", "chatty",
                                                "victim", *(f"change-{digit}" for digit in range(10))])
        # Choices that depend on the daemon's timing have their own generator, so that a seed always
        # gives the same events.
        self.random, self.sampler = random.Random(seed), random.Random(seed)
        self.values = {}  # of the recorded nodes, in this boot
        self.clock_error = 0
        self.outage = None  # why the history is not being written
        self.checked = 0  # the number of changes at the previous checkpoint
        host.configure(keep_free=f"{KEEP_FREE // MIB}MiB", redact=["/year/vault/*"])
        self.promises.redacted_paths.append("/year/vault/key")
        self.set_limits(days=0, mib=96)

    # Steps

    def now(self):
        return self.host.now() - self.clock_error

    def change(self, guest=None):
        path = f"{guest.home}/data/report" if guest else "/year/node"
        value, sent = f"change-{len(self.record.changes)}", self.host.now()
        (guest or self.host.client).call(Type.WRITE, path, value)
        answered = self.host.now()
        change = Change(path, value, self.values.get(path), self.host.status()["seq"], sent, answered,
                        answered - self.clock_error, self.record.bytes, self.outage)
        self.values[path] = value
        self.record.changes.append(change)
        return change

    def fail_transaction(self):
        """REQUIRES: a change precedes it, and another one follows."""
        call, index = self.host.client.call, len(self.record.changes)
        transaction = int(call(Type.TRANSACTION_START))
        call(Type.WRITE, "/year/node", f"attempt-{index}", transaction=transaction)
        call(Type.TRANSACTION_END, "F", transaction=transaction)
        self.record.attempts.append(index)

    def write_noise(self, client, path, size):
        """Uses enough nodes that a squashed commit keeps every value."""
        self.record.bytes += 2 * size  # with the commits and trees
        for number in range(size // 2000):
            client.call(Type.WRITE, f"{path}/{number % 64}", self.random.randbytes(2000).decode("latin-1"))
        client.call(Type.RM, path)

    def overrun_journal(self):
        """Makes the journal discard the changes that it holds during an outage."""
        self.record.bytes += 2 * MIB
        for _ in range(2500):
            self.host.write("/year/noise", "x" * 4000)

    def settle(self):
        self.host.status() if self.outage else self.host.sync()
        # The margin covers the time that passes while the test waits for the daemon.
        self.record.apply_limits(self.now() + HOUR)

    def end_outage(self):
        self.outage = None
        self.settle()
        for change in self.record.changes:
            if change.unrecorded:
                change.delayed_until = self.now()

    def idle(self, duration):
        self.settle()
        self.host.advance(duration)
        self.settle()

    def work(self, steps, interval):
        for _ in range(steps):
            self.change()
            self.idle(self.random.randrange(interval // 2, interval))

    def audit(self, *checks):
        self.settle()
        self.checks.consistently(*checks)

    def boot(self):
        self.values.clear()
        self.host.advance(3 * MINUTE)
        self.host.boot()
        if self.outage == "low_disk_space":
            self.host.wait_for(lambda status: status["history_state"] == "suspended", "the history pauses")

    def set_limits(self, days, mib):
        self.record.max_age, self.record.max_size = days * DAY, mib * MIB
        self.host.configure(max_age=f"{days}d" if days else "0", max_size=f"{mib}MiB",
                            guest_burst="256KiB" if mib > 64 else "128KiB")

    def set_clock_error(self, error, at_boot=False):
        self.settle()
        if at_boot:
            self.host.shut_down()
        self.host.step_clock(error - self.clock_error)
        self.clock_error = error
        if at_boot:
            self.boot()

    def need_max_age(self):
        self.set_limits(self.record.max_age // DAY or self.random.choice([30, 120, 300]), self.record.max_size // MIB)

    def leak_secret(self, path=None, pattern=None):
        """Writes a short-lived secret, and returns a function that redacts it."""
        name = f"leak-{self.change().seq}"
        path, value = path or f"/year/{name}", f"value-of-{name}."
        self.host.write(path, value)
        self.host.client.call(Type.RM, path)
        time = self.change().time

        def redact():
            self.audit()
            protected = self.record.protected()
            self.record.allow_loss(time, "redaction")
            preview = self.promises.redact(pattern or path, path, value)
            self.forget_pins("".join(re.findall(r"These pins will be lost: (.*)", preview)).split(", "))
            self.audit(self.promises.redacted_values_never_return, lambda: self.checks.preview(preview, protected))
        return redact

    def forget_pins(self, names):
        """A pin on the last commit of a deleted epoch survives in the next one."""
        for name in self.record.pins.keys() & set(names):
            self.host.vxs("pin", "rm", name, check=False)
            del self.record.pins[name]

    @contextlib.contextmanager
    def full_disk(self):
        """Another program fills the disk, slowly enough that deleting history would make room."""
        self.audit()
        self.outage = "low_disk_space"
        size = self.checks.size()
        for free in (KEEP_FREE + size, KEEP_FREE - size // 4, KEEP_FREE - size // 2, MIB):
            self.host.set_free_space(free)
            change = self.change()
            self.host.wait_for(lambda status: status["history_seq"] >= change.seq
                               or status["history_state"] == "suspended", "the history reacts")
        self.audit()
        assert "history-not-written" in self.checks.problems(), "a pause raises no alert"
        yield
        lag = self.host.status()["history_lag_records"]
        assert lag < 1000, f"the history claims to be {lag} records behind"
        self.host.set_free_space(DISK_SIZE)
        self.end_outage()

    def await_expiry(self):
        """REQUIRES: a day of uptime since the last jump of the clock."""
        def is_within_limits(_):
            self.audit()
            return not self.record.overdue(now) and self.checks.size() <= self.record.max_size

        now = self.now()
        try:
            self.host.wait_for(is_within_limits, "the history is within its limits")
        except AssertionError as error:
            error.add_note(f"{self.checks.size()} bytes; beyond max-age: {self.record.overdue(now)[:3]}")
            raise

    # Events

    @event
    def quiet_month(self):
        self.work(8, 6 * DAY)

    @event
    def idle_weeks(self):
        for _ in range(self.random.randint(2, 6)):
            self.idle(7 * DAY)

    @event
    def busy_month(self):
        for _ in range(quick_or_full(6, 20)):
            self.change(self.host.start_vm(f"PRIVATE-vm{self.host.last_domid + 1}"))
            self.change(self.random.choice(self.host.guests))
            if len(self.host.guests) > 3:
                self.host.destroy_vm(self.random.choice(self.host.guests))
            self.work(1, quick_or_full(6, 2) * DAY)

    @event
    def runaway_script(self):
        """Reaches max-size, except in a quick run."""
        self.set_limits(self.record.max_age // DAY, 96)
        first = self.change()
        for _ in range(quick_or_full(1, self.random.randint(40, 60))):
            self.write_noise(self.host.client, "/year/noise", MIB)
            self.work(1, HOUR)
        for mib in (96, 64):
            self.set_limits(self.record.max_age // DAY, mib)
            self.await_expiry()
            size = self.checks.size()
            assert first.commit or size > mib * MIB * 2 // 3, f"only {size} bytes remain of {mib} MiB"

    @event
    def guest_over_quota(self):
        guest = self.host.start_vm("chatty")
        self.write_noise(guest, "data/noise", MIB // 2)
        self.host.wait_for(lambda status: guest.domid in status["history_over_quota_domains"]["domids"],
                           "the guest is over its quota")
        self.change()
        guest.call(Type.WRITE, "data/deferred", "x" * 2000)
        change = self.change()
        victim = self.host.start_vm("victim", connects=False)
        self.work(2, 2 * MINUTE)
        self.random.choice([self.crash, self.settle, self.settle])()
        self.idle(DAY)
        self.host.destroy_vm(guest)

        def check():
            self.checks.queries(change)
            result = self.host.vxs("why", "victim", check=False)
            assert result.returncode == 1 and "vif0" in result.stdout, f"wrong diagnosis: {result}"
        self.audit(check)
        self.host.destroy_vm(victim)

    @event
    def every_form_of_commit(self):
        size, vm_uuid = self.checks.size(), str(uuid.UUID(int=self.random.getrandbits(128)))
        guest = self.host.start_vm("PRIVATE-vm", vm_uuid=vm_uuid)
        self.promises.private.add(vm_uuid)
        produce_every_form(self.host, guest)
        self.work(2, 4 * MINUTE)
        self.record.bytes += 2 * max(MIB, self.checks.size() - size)
        report = self.promises.report_has_no_private_text
        self.audit(lambda: report("--keep", "errors,programs", allowed="PRIVATE-program|year_test"),
                   lambda: report(f"dom{guest.domid}", "--keep", "vm-names", allowed="PRIVATE-vm"))
        self.host.destroy_vm(guest)

    @event
    def reused_domid(self):
        first = self.change()
        failed, healthy = (f"PRIVATE-{kind}-{first.seq}" for kind in ("failed", "healthy"))
        guest = self.host.start_vm(failed, connects=False)
        backend = f"/local/domain/0/backend/vif/{guest.domid}/0"
        self.host.write(f"{backend}/hotplug-error", "PRIVATE-error")
        self.host.write(f"{backend}/hotplug-status", "error")
        old = self.change(guest)
        self.host.destroy_vm(guest)
        self.work(1, HOUR)
        del self.values[old.path]
        guest = self.host.start_vm(healthy, domid=guest.domid)
        self.record.domains.append((first, self.change(guest), {failed: "failed", healthy: "healthy"}))
        self.audit(lambda: self.promises.report_has_no_private_text(failed, "--keep", "errors",
                                                                    allowed="PRIVATE-error"),
                   lambda: self.promises.report_has_no_private_text(healthy, "--keep", "errors,vm-names",
                                                                    allowed=healthy))
        result = self.host.vxs("restore", old.path, "--at", f"#{old.seq}", "--apply", check=False)
        assert result.returncode == 1 and guest.call(Type.READ, old.path) == self.values[old.path], result

    @event
    def repeated_commands(self):
        """Each rule is a part of the previous one's text, and must still be added."""
        top = f"/year/leak-{self.change().seq}"
        for path, pattern in ((f"/nested{top}/a/key", f"/nested{top}/*/key"), (f"{top}/b/key", f"{top}/*/key"),
                              (f"{top}/c", f"{top}/*")):
            self.leak_secret(path, pattern)()
        self.promises.probe()
        self.change()
        self.audit()
        self.pin()
        name, kept = list(self.record.pins)[-1], self.record.within_limits()
        self.change()
        assert self.host.vxs("pin", "add", name, check=False).returncode, "a pin was replaced"
        self.host.vxs("redact", "--dry-run", "/year/node")
        self.host.vxs("redact", "--yes", pattern)
        self.host.vxs("fsck", "--repair")
        self.audit()
        assert all(each.commit for each in kept), "a command without an effect has deleted changes"

    @event
    def undo(self):
        call, node, secret = self.host.client.call, "/year/undo/node", "/year/undo/password"
        self.host.write(node, "PRIVATE-good")
        self.host.write(secret, "SECRET-kept")
        before = call(Type.GET_PERMS, node)
        restore = "restore", "/year/undo", "--at", f"#{self.change().seq}"
        for _ in range(2):
            self.host.write(node, "PRIVATE-bad")
            call(Type.SET_PERMS, node, "b0")
            self.settle()
            self.host.vxs(*restore)
            assert call(Type.READ, node) == "PRIVATE-bad", "a dry run has changed the store"
            self.host.vxs(*restore, "--apply")
            assert (call(Type.READ, node), call(Type.GET_PERMS, node)) == ("PRIVATE-good", before)
            assert call(Type.READ, secret) == "SECRET-kept", "a placeholder was written back"
            restore += ("--force",)  # The first restore counts as another client.

    @event
    def crash(self):
        for process in self.random.sample(["pid", "history_pid"], 2):
            self.settle()
            pid = self.host.status()[process]
            self.change()
            os.kill(pid, signal.SIGKILL)
            self.change()
            self.host.wait_for(lambda status: status.get(process) not in (None, pid), "the process is replaced")

    @event
    def reboot(self):
        self.change()
        self.settle()
        self.host.shut_down()
        self.host.advance(self.random.choice([0, HOUR, 3 * DAY]))
        self.boot()

    @event
    def power_cut(self):
        first = self.change()
        self.settle()
        os.kill(self.host.status()["history_pid"], signal.SIGSTOP)
        self.outage = "unclean_shutdown"
        self.change()
        self.host.cut_power()
        self.outage = None
        self.boot()
        last = self.change()
        self.audit(lambda: self.checks.log(first, last))

    def wrong_clock(self, error):
        self.need_max_age()
        self.set_clock_error(error, at_boot=self.random.random() < 0.5)
        self.work(2, 5 * HOUR)
        self.random.choice([self.crash, self.settle])()
        self.work(2, 5 * HOUR)
        self.set_clock_error(0, at_boot=self.random.random() < 0.3)
        self.change()
        self.work(2, HOUR)
        self.audit(self.checks.clock_error)

    @event
    def clock_ahead(self):
        self.wrong_clock(self.random.choice([3, 45, 400, 4000]) * DAY)

    @event
    def clock_behind(self):
        self.wrong_clock(-self.random.choice([3, 45, 400, 9000]) * DAY)

    @event
    def hole_after_wrong_clock(self):
        first = self.change()
        self.wrong_clock(self.random.choice([-400, 400]) * DAY)
        change = self.change()
        self.leak_secret()()
        last = self.change()
        self.audit(lambda: self.checks.queries(change), lambda: self.checks.log(first, change),
                   lambda: self.checks.log(change, last))

    @event
    def repeated_hour(self):
        repeated = self.change().answered + 10 * MINUTE
        self.work(3, 20 * MINUTE)
        self.change()
        self.set_clock_error(-HOUR)
        self.work(9, 20 * MINUTE)
        self.set_clock_error(0)

        def check():
            result = self.host.vxs("read", "/year/node", "--at", timestamp(repeated), check=False)
            assert "ambiguous" in result.stderr, f"a time that occurred twice is not reported: {result}"
        self.audit(check)

    @event
    def clock_stays_ahead(self):
        self.need_max_age()
        self.set_clock_error(self.random.randint(2, 25) * DAY, at_boot=self.random.random() < 0.5)
        self.idle(22 * HOUR)
        self.audit()
        self.clock_error = 0

    @event
    def disk_fills(self):
        redact = self.leak_secret()
        self.work(2, self.random.choice([HOUR, 10 * DAY]))
        with self.full_disk():
            self.work(3, 5 * DAY)
            self.new_limits()
            self.await_expiry()
            if self.random.random() < 0.5:
                redact()

    @event
    def reboot_with_full_disk(self):
        first = self.change()
        with self.full_disk():
            self.reboot()
            self.work(2, HOUR)
        last = self.change()
        self.audit(lambda: self.checks.log(first, last))

    @event
    def new_limits(self):
        self.set_limits(self.random.choice([0, 0, 10, 30, 90, 200]), self.random.choice([64, 96]))

    @event
    def redaction(self):
        redact = self.leak_secret()
        self.work(self.random.choice([0, 1, 5]), 5 * DAY)
        redact()

    @event
    def pin(self):
        if len(self.record.pins) == 2:
            self.unpin()
        change = self.sampler.choice(self.record.within_limits())
        name = f"PRIVATE-pin-{len(self.record.changes)}-{len(self.record.pins)}"
        self.host.vxs("pin", "add", name, f"#{change.seq}")
        self.record.pins[name], self.record.pinned_epochs[name] = change, set()

    @event
    def unpin(self):
        for name in list(self.record.pins)[:1]:
            self.host.vxs("pin", "rm", name)
            del self.record.pins[name]
        self.record.apply_limits(self.now() + HOUR)  # Its epoch may expire at once.

    @event
    def damaged_pack(self):
        change = self.sampler.choice(self.record.protected())
        self.host.shut_down()
        indexes = self.checks.epoch_indexes(change.commit)
        pins = [name for name, pin in self.record.pins.items() if self.checks.epoch_indexes(pin.commit) == indexes]
        for index, contents in indexes.items():
            if bytes.fromhex(change.commit) in contents:
                pack = index.with_suffix(".pack")
                os.truncate(pack, pack.stat().st_size // 2)
        self.record.allow_loss(change.time, "damage")
        self.boot()
        self.settle()
        self.host.vxs("fsck", "--repair", check=False)
        self.forget_pins(pins)
        self.audit()
        assert self.checks.problems() & {"history-damaged", "history-gap"}, "damage raises no alert"

    @event
    def disable_and_enable(self):
        problems = self.checks.problems()
        # In this order, the first gap is certain to have the number of its missing changes.
        for lose_journal in self.overrun_journal, self.reboot:
            self.host.configure(enabled=False)
            self.outage = "disabled"
            self.work(2, DAY)
            lose_journal()
            self.host.configure(enabled=True)
            self.end_outage()
            self.change()
        raised = {code for code in self.checks.problems() - problems if code.startswith("history-")}
        assert not raised, f"a deliberate gap raises {raised}"

    # The year

    def checkpoint(self):
        self.change()
        self.idle(DAY + HOUR)
        self.change()
        self.fail_transaction()
        self.change()
        self.promises.probe()
        self.await_expiry()
        assert 0 not in self.host.status()["history_over_quota_domains"]["domids"], "dom0 has a history quota"
        changes, count = self.record.changes, quick_or_full(1, 3)
        recent, self.checked = changes[self.checked:], len(changes)
        samples = self.sampler.choices(recent, k=count) + self.sampler.choices(changes, k=count)
        samples += [each for each in recent if each.unrecorded][:count]
        first, last = sorted(self.sampler.sample(changes, 2), key=changes.index)
        self.audit(*(lambda each=each: self.checks.queries(each) for each in samples),
                   lambda: self.checks.log(first, last), self.checks.pins, self.checks.git_follows,
                   self.checks.missing_periods, self.checks.failed_transactions, self.checks.domains)
        self.promises.check()

    def upgrade(self):
        """Ages the host with the old release, and live-updates it to this build."""
        aged_store.age(self.host)
        self.set_limits(days=0, mib=96)
        self.record.bytes += self.checks.size()
        self.work(12, 6 * DAY)
        self.audit(self.checks.git_follows)
        commits = set(self.host.git("rev-list", "--all").split())
        self.host.build = BUILD
        self.host.client.call(Type.CONTROL, "live-update", "-f", BUILD / "daemon/vxenstored")
        assert self.host.client.call(Type.CONTROL, "live-update", "-s") == "OK"
        for step in (self.checkpoint, self.reboot, self.quiet_month):
            step()

        def check():
            lost = commits - set(self.host.git("rev-list", "--all").split())
            assert not lost, f"the upgrade lost {len(lost)} of {len(commits)} commits"
        self.audit(check, self.checks.fsck)
        print(f"  all {len(commits)} commits of the old release remain")
        self.host.vxs("pin", "rm", "aged")
        self.set_limits(days=45, mib=96)

    def schedule(self):
        """Yields every event once, and then random ones until the year is over."""
        end = self.now() + 365 * DAY
        yield from ("quiet_month", "redaction")
        yield from self.random.sample(list(EVENTS), len(EVENTS))
        while self.now() < end:
            yield self.random.choice(quick_or_full(["quiet_month"], [*filter("runaway_script".__ne__, EVENTS)]))

    def live(self, names):
        self.checkpoint()
        for number, name in enumerate(names or self.schedule(), 1):
            print(f"  {timestamp(self.now())} change-{len(self.record.changes)}: {name}", flush=True)
            if not self.record.pins:
                self.pin()
            EVENTS[name](self)
            self.checkpoint()
            if number % 10 == 0:
                self.audit(self.checks.fsck)
        changes = self.record.changes
        self.audit(self.checks.fsck, lambda: self.checks.log(changes[0], changes[-1]))
        # The simulated host cannot age a transaction, because the daemon has the real monotonic clock.
        absent = documented_forms() - self.promises.reported_forms - {"Rebased-To"}
        assert names or not absent, f"no report had {absent}"
        crash = CRASH.search(self.host.log())
        assert not crash, crash[0]
        print(" ", dict(collections.Counter("kept" if each.commit else each.unrecorded or min(each.deletable)
                                            for each in changes)))


def main():
    parser = argparse.ArgumentParser(description="Check the history during a year in a host's life.")
    builds = parser.add_mutually_exclusive_group()
    builds.add_argument("--build", metavar="DIR", default=BUILD, help="test the daemon and vxs of another build")
    builds.add_argument("--upgrade-from", metavar="DIR", help="start with a store that this build has aged")
    parser.add_argument("events", nargs="*", metavar="EVENT", help="run only these: " + ", ".join(EVENTS))
    args = parser.parse_args()
    for seed in range(SEED, SEED + YEARS):
        print(f"VXS_SEED={seed}")
        with SimulatedHost(args.upgrade_from or args.build) as host:
            year = Year(host, seed)
            try:
                year.upgrade() if args.upgrade_from else host.boot()
                year.live(args.events)
            except Exception:
                print(*host.log().splitlines()[-25:], host.vxs("status", "--history", check=False).stdout, sep="\n")
                raise


if __name__ == "__main__":
    main()
