"""Compares the answers of vxs and of stock Git with the record."""

import collections
import contextlib
import datetime
import json
import re

from programs import json_lines, run
from promises import consistently, history_files

VALUE = r"change-\d+"
NAMES_GAP = re.compile(r"gap|expired|missing|deleted|set aside")


def timestamp(time):
    return f"{datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=time):%Y-%m-%dT%H:%M:%S.%fZ}"


def parse_timestamp(text):
    return round(datetime.datetime.fromisoformat(text).timestamp() * 1e6)


def find_changes(repository):
    """Returns the commit of each recorded value, according to Git. A boundary is only a tree."""
    log = run("git", "--git-dir", repository, "log", "--all", "--min-parents=1", "-z", "--grep=change-",
              "--format=%H%n%B").stdout
    return {value: commit[:40] for commit in log.split("\0")
            for value in re.findall(rf"^Request: .*?({VALUE})$", commit, re.MULTILINE)}


class Checks:
    def __init__(self, host, record):
        self.host, self.record = host, record
        self.follower = host.dir / "follower.git"

    def consistently(self, *checks):
        """Audits the history and runs the checks."""
        consistently(self.host, lambda: self.record.audit(find_changes(self.host.history)), *checks)

    def size(self):
        return sum(size for _, size in history_files(self.host).values())

    def epoch_indexes(self, commit):
        """Returns the pack indexes of the commit's epoch. The next epoch may start with a copy of it."""
        epochs = collections.defaultdict(dict)
        for index in self.host.history.glob("objects/pack/*.idx"):
            with contextlib.suppress(FileNotFoundError):
                epochs[int(index.name.split("-")[1])][index] = index.read_bytes()
        numbers = [number for number, indexes in epochs.items() if bytes.fromhex(commit) in b"".join(indexes.values())]
        assert numbers, f"no pack has {commit}"
        return epochs[min(numbers)]

    def problems(self):
        status = json.loads(self.host.vxs("status", "--json", check=False).stdout)
        return {each["problem"] for each in status["problems"] if each["severity"] != "info"}

    def queries(self, change):
        """Reads the node by revision, and by the times just before and after the change."""
        may_be_ambiguous = self.record.may_be_ambiguous(change)
        index = self.record.changes.index(change)
        self._read(change, f"#{change.seq}", change.value, not change.commit, False)
        if change.commit or not change.is_misdated:
            # The reply follows the commit, so its time may already be in a hole.
            is_at_gap = not all(each.commit for each in self.record.changes[index:index + 2])
            self._read(change, timestamp(change.answered), change.value, is_at_gap, may_be_ambiguous)
        previous = self.record.changes[index - 1]
        if change.commit and change.old_value and not (previous.is_misdated or change.is_misdated):
            self._read(change, timestamp(change.sent), change.old_value, not previous.commit, may_be_ambiguous)

    def clock_error(self):
        """Reads the changes around the latest error of the clock, by their dates and their true times."""
        *_, changes = self.record.clock_errors()
        for change in changes:
            self.queries(change)
            if change.is_misdated and all(each.commit for each in changes):
                self._read(change, timestamp(change.time), change.value, False, True)

    def _check_ambiguity(self, result, *revisions):
        affected = [each for each in revisions if each.endswith("Z") and self.record.is_affected(parse_timestamp(each))]
        assert result.stderr.count("is ambiguous") <= len(affected), \
            f"no clock error explains the ambiguity of {revisions}: {result.stderr}"

    def _read(self, change, revision, expected, may_be_missing, may_be_ambiguous):
        result = self.host.vxs("read", change.path, "--at", revision, check=False)
        self._check_ambiguity(result, revision)
        assert (result.stdout == expected + "\n" or (may_be_missing and NAMES_GAP.search(result.stderr))
                or (may_be_ambiguous and "ambiguous" in result.stderr)), \
            f"wrong answer at {revision}: expected {expected}, got {result.stdout + result.stderr!r} for {change}"

    def log(self, first, last):
        """Lists the changes from `first` to `last`, by revision and by time."""
        changes = self.record.changes
        selected = changes[changes.index(first):changes.index(last) + 1]
        self._log(f"#{first.seq}", f"#{last.seq}", selected[1:], False)
        if not first.is_misdated and not last.is_misdated:
            self._log(timestamp(first.sent), timestamp(last.answered), selected,
                      any(map(self.record.may_be_ambiguous, (first, last))))

    def _log(self, since, until, changes, may_be_ambiguous):
        result = self.host.vxs("log", "--since", since, "--until", until, check=False)
        self._check_ambiguity(result, since, until)
        if may_be_ambiguous and "ambiguous" in result.stderr:
            return
        wrong = set(re.findall(rf"({VALUE})$", result.stdout, re.MULTILINE))
        wrong ^= {each.value for each in changes if each.commit}
        if "ambiguous" in result.stderr:
            wrong -= {each.value for each in self.record.changes if each.is_misdated}
        assert not wrong, f"the log from {since} to {until} is wrong about {sorted(wrong)}: {result.stderr}"
        missing = [each for each in changes if not each.commit]
        assert not missing or NAMES_GAP.search(result.stdout + result.stderr), \
            f"the log from {since} to {until} names no gap for {missing[0]}: {result.stdout}{result.stderr}"

    def missing_periods(self):
        """Each absent change must be listed, with a cause that the record confirms."""
        absent = [each for each in self.record.changes if not each.commit]
        periods = json.loads(self.host.vxs("status", "--history", "--json").stdout).get("missing", [])
        for change in absent:
            causes = {each["cause"] for each in periods if each["first_seq"] <= change.seq <= each["last_seq"]}
            assert causes & {change.unrecorded, *change.deletable}, f"status lists {causes} for {change}"

    def preview(self, text, changes):
        """A redaction must delete exactly those of `changes` that are in the periods that it has listed."""
        periods = re.findall(r"([\d-]{10} [\d:]{8}) to ([\d-]{10} [\d:]{8}|now)", text)
        for change in changes:
            sent, answered = (timestamp(time)[:19].replace("T", " ") for time in (change.sent, change.answered))
            if not change.commit:
                assert any(start <= answered and sent <= end for start, end in periods), f"{text} omits {change}"
            elif not self.record.may_be_ambiguous(change):
                assert not any(start < sent and answered < end for start, end in periods), f"{text} lists {change}"

    def pins(self):
        """Exactly the recorded pins exist, and each keeps its whole epoch."""
        listed = {each["name"]: each["commit"] for each in json_lines(self.host.vxs("--json", "pin", "list"))}
        listed.pop("aged", None)  # from aged_store.py
        assert listed.keys() == self.record.pins.keys(), f"the pins are {listed}"
        for name, change in self.record.pins.items():
            if listed[name] != change.commit:  # These two commits can complete the state at a change.
                message = self.host.git("show", "--no-patch", "--format=%B", listed[name])
                assert change.commit and f"\nAfter-Seq: {change.seq}\n" in message and message.startswith(
                    ("snapshot: ", "history: update the list of stale paths")), f"{name} is not at {change}: {message}"
            self._read(change, name, change.value, False, False)
            index = b"".join(self.epoch_indexes(change.commit).values())
            epoch = self.record.pinned_epochs[name]
            epoch.update(each for each in self.record.changes if each.commit and bytes.fromhex(each.commit) in index)
            assert all(each.commit for each in epoch), f"{name} has not kept its whole epoch"

    def failed_transactions(self):
        """A failed transaction is kept for as long as the changes before and after it."""
        log = self.host.git("log", "--all", "--grep=attempt-", "--format=%B")
        for index in self.record.attempts:
            if all(each.commit for each in self.record.changes[index - 1:index + 1]):
                assert f"attempt-{index}\n" in log, f"the failed transaction before change-{index} is lost"

    def domains(self):
        """Each VM keeps its own verdict, whichever VM had its domid before or after it."""
        for first, last, verdicts in self.record.domains:
            changes = self.record.changes
            if all(each.commit for each in changes[changes.index(first):changes.index(last) + 1]):
                for name, verdict in verdicts.items():
                    result = self.host.vxs("--json", "why", name, "--at", f"#{last.seq}", check=False)
                    found = [(each["vm"], each["verdict"]) for each in json_lines(result) if "verdict" in each]
                    assert found == [(name, verdict)], f"expected {verdict}: {result}"

    def git_follows(self):
        """Updates a mirror as docs/reference/git-format.md describes."""
        upload_pack = f"--upload-pack={self.host.build}/tools/vxs git upload-pack"
        if not self.follower.exists():
            run("git", "clone", "--mirror", upload_pack, "-c", "gc.auto=0", "-c", "maintenance.auto=false",
                "-c", "transfer.unpackLimit=1", f"file://{self.host.history}", self.follower)
        run("git", "--git-dir", self.follower, "fetch", "--prune", "--update-shallow", upload_pack)
        copied = find_changes(self.follower)
        missing = [each for each in self.record.changes if each.commit and copied.get(each.value) != each.commit]
        assert not missing, f"the mirror lacks {len(missing)} changes, from {missing[0]}"

    def fsck(self):
        self.host.vxs("fsck")
        for repository in (self.host.history, self.follower):
            run("git", "--git-dir", repository, "fsck", "--strict", "--no-dangling")
