"""The test's own record of a host's changes, and the rule that protects them. It never reads the history."""

import dataclasses

from simulated_host import DAY, HOUR, MIB

# The most that a secret, a damaged pack or a pin affects on either side of a change, and the
# longest time by which a change may outlive max-age.
EPOCH_SPAN = 7 * DAY + HOUR
EPOCH_BYTES = 4 * MIB  # at the highest max-size in this test
# The part of max-size that must hold bulk writes. The rest is for compaction, other changes and one epoch.
USABLE_SHARE = 0.7


@dataclasses.dataclass(eq=False)
class Change:
    path: str
    value: str  # unique
    old_value: str | None
    seq: int  # a revision at which `path` has `value`
    sent: int  # the host's clock before the request
    answered: int  # and after the reply
    time: int  # `answered` without the error of the clock
    bytes_before: int  # Record.bytes
    unrecorded: str | None  # why the change may never reach the history
    deletable: set = dataclasses.field(default_factory=set)  # why the rule no longer protects it
    commit: str | None = None  # as of the latest audit
    delayed_until: int = 0  # the end of the outage during which it waited in the journal

    @property
    def is_misdated(self):
        return self.time != self.answered


class Record:
    def __init__(self):
        self.changes = []
        self.pins = {}  # name: Change
        self.bytes = 0  # an upper estimate of the space for all bulk writes so far
        self.max_age = self.max_size = 0

    def apply_limits(self, now):
        """Ends the protection of the changes that are beyond a limit."""
        room = USABLE_SHARE * self.max_size - EPOCH_BYTES * len(self.pins)
        for change in self.changes:
            if change in self.pins.values():
                continue
            if self.max_age and now - change.time > self.max_age:
                change.deletable.add("max_age")
            if self.bytes - change.bytes_before > room:
                change.deletable.add("max_size")

    def allow_loss(self, time, cause):
        """Ends the protection of the changes that may share an epoch with one at `time`."""
        for change in self.changes:
            if abs(change.time - time) <= EPOCH_SPAN:
                change.deletable.add(cause)

    def audit(self, commits):
        """Checks the rule. `commits` maps the value of each change in the history to its commit."""
        lost = [each for each in self.changes if not (each.value in commits or each.deletable or each.unrecorded)]
        assert not lost, f"{len(lost)} protected changes are lost, from {lost[0]} to {lost[-1]}"
        for change in self.changes:
            change.commit = commits.get(change.value)
            if change.commit:
                change.unrecorded = None

    def protected(self):
        return [each for each in self.changes if each.commit and not each.deletable]

    def overdue(self, now):
        """Returns the changes that max-age should have deleted."""
        return [each for each in self.changes
                if each.commit and self.max_age
                and now - max(each.time, each.delayed_until) > self.max_age + EPOCH_SPAN
                and all(abs(each.time - pin.time) > EPOCH_SPAN for pin in self.pins.values())]

    def may_be_ambiguous(self, change):
        """Returns whether the clock was wrong at `change`, or was later set back to before it."""
        later = self.changes[self.changes.index(change) + 1:]
        return change.is_misdated or any(each.sent < change.answered for each in later)
