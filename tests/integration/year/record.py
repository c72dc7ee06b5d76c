"""The test's own record of a host's changes, and the rule that protects them. It never reads the history."""

import dataclasses
import itertools
import math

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
    first_commit: str | None = None
    delayed_until: int = 0  # the end of the outage during which it waited in the journal

    @property
    def is_misdated(self):
        return self.time != self.answered


class Record:
    def __init__(self):
        self.changes = []
        self.pins = {}  # name: Change
        self.pinned_epochs = {}  # name: the set of changes that were seen in the pin's epoch
        self.attempts = []  # the index of the change that follows each failed transaction
        self.domains = []  # the changes before and after the VMs of one domid, and {name: verdict}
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
                change.first_commit = change.first_commit or change.commit
                assert change.commit == change.first_commit, f"the commit ID has changed: {change}"

    def protected(self):
        return [each for each in self.changes if each.commit and not each.deletable]

    def within_limits(self):
        return [each for each in self.changes if each.commit and not each.deletable & {"max_age", "max_size"}]

    def overdue(self, now):
        """Returns the changes that max-age should have deleted."""
        return [each for each in self.changes
                if each.commit and self.max_age
                and now - max(each.time, each.delayed_until) > self.max_age + EPOCH_SPAN
                and all(abs(each.time - pin.time) > EPOCH_SPAN for pin in self.pins.values())]

    def clock_errors(self):
        """Yields the changes of each error of the clock, with one more on either side."""
        for is_misdated, run in itertools.groupby(enumerate(self.changes), lambda each: each[1].is_misdated):
            if is_misdated:
                indices = [index for index, _ in run]
                yield self.changes[indices[0] - 1:indices[-1] + 2]

    def is_affected(self, time):
        """Returns whether an error of the clock affects the pause between the changes around `time`."""
        dated = [each for each in self.changes if each.commit and not each.is_misdated]
        start = max((each.answered for each in dated if each.answered <= time), default=-math.inf)
        end = min((each.sent for each in dated if each.sent >= time), default=math.inf)
        for changes in self.clock_errors():
            first, last, error = changes[0].answered, changes[-1].sent, changes[1].answered - changes[1].time
            duration = last - first
            periods = [(first, last), (first + error - duration, last + error + duration)]
            # The times that the clock skipped count only if its jump cannot be told from a pause.
            if abs(error) / 2 <= end - start < math.inf or not all(each.commit for each in changes):
                periods.append((first + min(error, 0), last + max(error, 0)))
            if any(start < to and since < end for since, to in periods):
                return True
        return False

    def may_be_ambiguous(self, change):
        """Returns whether the clock was wrong at `change`, or was later set back to before it."""
        later = self.changes[self.changes.index(change) + 1:]
        return change.is_misdated or any(each.sent < change.answered for each in later)
