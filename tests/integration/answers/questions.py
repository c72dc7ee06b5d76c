"""Asks vxs random questions. An answer must be true or unknown, and known if the source has what it needs."""

import collections
import dataclasses
import datetime
import os

from life import DIRECTORIES, SECRETS, Step
from programs import json_lines

UNKNOWN = 5


def is_within(path, top):
    return (path + "/").startswith(top + "/")


def timestamp(time):
    return f"{datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=time):%Y-%m-%dT%H:%M:%S.%fZ}"


@dataclasses.dataclass
class Moment:
    step: Step  # has the true state
    revision: str | None  # None for the present
    is_recorded: bool
    squashed: list  # the steps of a squashed commit that may contain the moment
    may_be_off: bool = False  # a history does not show when the host stopped

    def options(self):
        return ["--at", self.revision] if self.revision else []


class Questions:
    def __init__(self, life, random):
        self.life, self.random = life, random
        self.counts = collections.Counter()
        self.source = self.result = None
        self.recent = 0  # the first step of the latest event

    def ask_any(self, source):
        self.source = source
        question = self.random.choice([self.read, self.read_raw, self.ls, self.blame, self.diff, self.log,
                                       self.vms, self.why_vm, self.why])
        try:
            question()
        except AssertionError as error:
            # The daemon deletes epochs in the background. That can only turn an answer into an unknown one.
            if self.result.returncode == UNKNOWN and source.scan():
                return
            error.add_note(f"asked the {source.name}: {self.result}")
            raise
        self.counts[question.__name__, self.result.returncode == UNKNOWN] += 1

    # The parts of a question

    def step(self):
        steps = self.life.steps
        return self.random.choice(steps[self.recent:] if self.random.random() < 0.6 else steps)

    def moment(self):
        source, form = self.source, self.random.choice(["present", "number", "after", "before"])
        step = source.present() if form == "present" else self.step()
        if form == "present" or step is self.life.steps[-1]:
            return Moment(source.present(), None, source.has_present(), [])
        if form == "number":
            return Moment(step, f"#{step.seq}", step.seq in source.recorded, source.squashed_with(step.seq))
        following = self.life.steps[step.index + 1]
        # The first change of the next step can have the very time at which it was sent.
        time = step.answered if form == "after" else max(step.answered, following.sent - 1)
        return Moment(step, timestamp(time), source.has_steps(step.index, following.index),
                      source.squashed_with(following.seq),
                      following.is_boot and any(vm.exists for vm in step.vms.values()))

    def leaf(self, moment):
        near = [step.path for step in self.life.steps[max(0, moment.step.index - 2):moment.step.index + 3]
                if step.path and step.path not in DIRECTORIES]
        others = [*moment.step.nodes, "/life/a/n0", f"{SECRETS}/n0"]
        return self.random.choice(near if near and self.random.random() < 0.7 else others)

    def directory(self, moment):
        return "/life" if self.random.random() < 0.2 else os.path.dirname(self.leaf(moment))

    def is_flooded(self, path):
        return any(is_within(path, f"/local/domain/{domid}") for domid in self.life.flooders)

    def has_nodes(self, moment, top):
        return moment.is_recorded and not self.is_flooded(top) and not any(
            is_within(step.path or top, top) or is_within(top, step.path) for step in moment.squashed)

    def ask(self, *arguments, is_answerable):
        """Returns the objects of the answer by their kinds, or None if it is unknown."""
        self.result = result = self.source.ask("--json", *arguments)
        objects = collections.defaultdict(list)
        for each in json_lines(result):
            objects[each["schema"].split("/")[0]].append(each)
        if result.returncode != UNKNOWN:
            assert result.returncode in (0, 1), "the question has failed"
            assert result.returncode == 1 or not objects["unknown"], "the status contradicts the objects"
            return objects
        assert not is_answerable, "unknown, although the history has what the answer needs"
        assert "hint: " in result.stderr or objects["diagnosis"], "no way to a better answer"
        assert not result.stdout or objects["unknown"] or objects["diagnosis"], "the objects lack the reason"
        return None

    def shows(self, path, shown, value):
        """A placeholder is a true answer only where the history may hide the value."""
        if value is not None and is_within(path, SECRETS):
            return shown == "<redacted>"
        return shown == value or (value is not None and self.is_flooded(path) and str(shown).startswith("<omitted>"))

    def values(self, moment, top):
        return {path: value for path, (value, _) in moment.step.nodes.items() if is_within(path, top)}

    def check_leaves(self, objects, moment, top):
        shown = {each["path"]: each["value"] for each in objects if each["value"]}
        values = self.values(moment, top)
        assert shown.keys() == values.keys(), f"expected the nodes {sorted(values)}"
        for path, value in values.items():
            assert self.shows(path, shown[path], value), f"expected {path} = {value}"

    # Questions about nodes

    def read(self):
        moment = self.moment()
        path = self.leaf(moment)
        if answer := self.ask("read", path, *moment.options(), is_answerable=self.has_nodes(moment, path)):
            self.check_leaves(answer["node"], moment, path)

    def read_raw(self):
        moment = self.moment()
        path = self.leaf(moment)
        self.result = result = self.source.ask("read", "--raw", path, *moment.options())
        value = self.values(moment, path).get(path)
        if result.returncode == UNKNOWN:
            assert not self.has_nodes(moment, path) or (value and is_within(path, SECRETS)), "needlessly unknown"
        else:
            assert (result.returncode, result.stdout) == ((0, value) if value else (1, "")), f"expected {value}"

    def ls(self):
        moment = self.moment()
        top = self.directory(moment)
        if answer := self.ask("ls", top, *moment.options(), is_answerable=self.has_nodes(moment, top)):
            self.check_leaves(answer["node"], moment, top)

    def blame(self):
        moment = self.moment()
        top = self.directory(moment)
        if not (answer := self.ask("blame", top, *moment.options(), is_answerable=self.has_nodes(moment, top))):
            return
        self.check_leaves(answer["blame"], moment, top)
        for each in (each for each in answer["blame"] if each["value"] and not self.is_flooded(top)):
            step = self.life.steps[moment.step.nodes[each["path"]][1]]
            # A hidden value may have been written again in any missing step.
            last = moment.step if is_within(each["path"], SECRETS) else step
            is_missing = any(later.seq not in self.source.recorded
                             for later in self.life.steps[step.index:last.index + 1])
            assert each["seq"] == step.seq or (each["seq"] is None and is_missing), f"expected #{step.seq}"

    def diff(self):
        older, newer = self.moment(), self.moment()
        top = self.directory(newer)
        before, after = self.values(older, top), self.values(newer, top)
        changed = {path for path in before.keys() | after.keys() if before.get(path) != after.get(path)}
        first, last = sorted([older.step.index, newer.step.index])
        written = changed if self.source.has_steps(first, last) else before.keys()
        is_hidden = any(is_within(path, SECRETS) for path in written & before.keys() & after.keys())
        answer = self.ask("diff", older.revision or "HEAD", newer.revision or "HEAD", top,
                          is_answerable=self.has_nodes(older, top) and self.has_nodes(newer, top) and not is_hidden)
        if answer:
            shown = {each["path"]: each for each in answer["diff"] if each["old_value"] or each["new_value"]}
            assert shown.keys() == changed, f"expected differences in {sorted(changed)}"
            for path, each in shown.items():
                assert self.shows(path, each["old_value"], before.get(path)), f"expected {before.get(path)}"
                assert self.shows(path, each["new_value"], after.get(path)), f"expected {after.get(path)}"

    def log(self):
        """A list of records is never unknown, but must have a note if it lacks a change."""
        first = self.step()
        steps = self.life.steps[first.index:first.index + self.random.choice([3, 30, 500])]
        answer = self.ask("log", "--since", f"#{first.seq}", "--until", f"#{steps[-1].seq}", "/life",
                          is_answerable=True)
        listed = {each["seq"] for each in answer["commit"] if each["op"] in ("create", "write", "rm")}
        changes = {step.seq for step in steps[1:] if step.path and is_within(step.path, "/life")}
        assert listed <= changes, f"invented {listed - changes}"
        assert changes & self.source.recorded <= listed, f"omitted {changes & self.source.recorded - listed}"
        assert listed == changes or answer["missing"] or answer["expired"] or "missing" in self.result.stderr \
            or "expired" in self.result.stderr \
            or (self.source.repository and max(changes - listed) > self.source.end), \
            f"no note explains the absence of {changes - listed}"

    # Questions about VMs

    def has_vms(self, moment, since):
        """Whether the source has the moment, and everything that has happened since the step `since`."""
        steps = self.life.steps[since:moment.step.index + 1]
        return moment.is_recorded and not moment.may_be_off and all(
            step.seq in self.source.recorded and not step.is_boot for step in steps
            if not self.is_flooded(step.path or "/"))

    def check_verdict(self, each, moment):
        vm = moment.step.vms.get(each["domid"])
        assert vm and each["vm"] in (vm.name, None, ""), f"invented dom{each['domid']}"
        if each["verdict"] == "unknown":
            assert not self.has_vms(moment, max(vm.started - 1, 0)), f"needlessly unknown: {vm}"
        else:
            assert each["verdict"] == ("failed" if vm.has_failed else "healthy"), f"expected {vm}"

    def vms(self):
        moment = self.moment()
        if answer := self.ask("vms", *moment.options(), is_answerable=moment.is_recorded and not moment.may_be_off):
            existing = {domid for domid, vm in moment.step.vms.items() if vm.exists}
            assert {each["domid"] for each in answer["vm"] if each["exists"]} == existing, f"expected {existing}"
            for each in answer["vm"]:
                self.check_verdict(each, moment)

    def check_failures(self, answer):
        """A failure that was seen stands, whatever the source lacks."""
        failed = [each["domid"] for each in answer["diagnosis"] if each["verdict"] == "failed"]
        assert failed and all(self.life.vms[domid].has_failed for domid in failed), "no such VM has failed"

    def why_vm(self):
        moment = self.moment()
        name = self.random.choice([vm.name for vm in moment.step.vms.values()][-5:] or ["web0"])
        vm = max((vm for vm in moment.step.vms.values() if vm.name == name), key=lambda vm: vm.domid, default=None)
        is_answerable = vm is not None and self.has_vms(moment, max(vm.started - 1, 0))
        if not (answer := self.ask("why", name, *moment.options(), is_answerable=is_answerable)):
            return
        if self.result.returncode == 1:
            self.check_failures(answer)
            if not is_answerable:
                return
        (diagnosis,) = answer["diagnosis"]
        assert vm and (diagnosis["domid"], diagnosis["exists"]) == (vm.domid, vm.exists), f"expected {vm}"
        assert self.result.returncode == vm.has_failed, f"expected {vm}"
        if not vm.exists and not vm.has_failed:
            assert ("host reboot" in diagnosis["state_description"]) != vm.was_destroyed, f"expected {vm}"

    def why(self):
        moment = self.moment()
        first = self.life.steps[max(0, moment.step.index - self.random.choice([1, 10, 40]))]
        has_period = self.random.random() < 0.7
        vms = [vm for vm in moment.step.vms.values() if vm.exists or (has_period and vm.started > first.index)]
        start = min([first.index, *(vm.started - 1 for vm in first.vms.values() if vm.exists)])
        answer = self.ask("why", *moment.options(), *(["--since", f"#{first.seq}"] if has_period else []),
                          is_answerable=has_period and self.has_vms(moment, start))
        if answer and self.result.returncode == 1:
            self.check_failures(answer)
        elif answer:
            assert not any(vm.has_failed for vm in vms), f"expected a failure among {vms}"
