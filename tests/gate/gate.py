"""Schedules the suites of the release gate. README.md describes its behaviour."""

import fcntl
import functools
import math
import os
import subprocess
import sys
import time

from runner import PASSED, Run
from state import Row, read_rows, write_rows
from suites import ALONE, BOTH, GATE

STATE = "tests/gate/results.tsv"
NOT_DOCUMENTS = (":!*.md", ":!docs/man", ":!docs/pictures", ":!docs/demo.html")


def with_needs(suites, names, ready):
    """Returns the named suites and those that they need, unless these are in `ready`, in order."""
    names = set(names)
    for suite in reversed(suites):
        if suite.name in names:
            names |= set(suite.needs) - ready
    return [suite for suite in suites if suite.name in names]


def next_suite(pending, running, ready, minutes=math.inf):
    """Returns the first suite that can start now and is expected to end in time, or None."""
    for suite in pending:
        if (ready.issuperset(suite.needs) and suite.minutes <= minutes
                and suite.cpus + sum(other.cpus for other in running) <= ALONE
                and not any(suite.locks and suite.locks == other.locks for other in running)):
            return suite
    return None


def estimate(suites, ready=()):
    """Returns the expected minutes of a run. All suites slow down while they exceed two CPUs."""
    pending, running, ready, total = list(suites), {}, set(ready), 0
    while pending or running:
        while suite := next_suite(pending, running, ready):
            pending.remove(suite)
            running[suite] = suite.minutes
        first = min(running, key=running.get)
        total += running[first] * max(1, sum(min(suite.cpus, BOTH) for suite in running) / BOTH)
        running = {suite: left - running[first] for suite, left in running.items() if suite != first}
        ready.add(first.name)
    return total


def git(directory, *arguments):
    return subprocess.check_output(["git", "-C", directory, *arguments], text=True).strip()


def differs(root, *arguments):
    """Also returns True for an unknown commit."""
    return subprocess.run(["git", "-C", root, "diff", "--quiet", *arguments], capture_output=True).returncode != 0


def is_older(root, head, commit):
    return differs(root, commit, head, "--", *NOT_DOCUMENTS, ":!tests")


def check_out(root, source, head):
    """Updates the gate's checkout to `head`, unless only the state differs. Returns its commit."""
    git(root, "init", "--quiet", source)
    git(source, "fetch", "--quiet", "--update-shallow", root, "HEAD")
    target = head if differs(source, "HEAD", head, "--", f":!{STATE}") else "HEAD"
    git(source, "checkout", "--quiet", "--force", "--detach", target)
    git(source, "clean", "--quiet", "--force", "-d")
    return git(source, "rev-parse", "--short=8", "HEAD")


def report(text):
    print(time.strftime("%H:%M"), text, flush=True)


class Gate:
    """The gate for the commit that is checked out in `root`. Exits if another one is running."""

    def __init__(self, root, suites):
        if differs(root, "HEAD", "--", *NOT_DOCUMENTS, f":!{STATE}"):
            sys.exit("cannot run the gate: it tests a commit, but the code has uncommitted changes")
        self._suites, self._work = suites, root / "build-gate"
        # A file in `ready` names the commit on which the suite has passed on this machine.
        self._source, self._stamps = self._work / "source", self._work / "ready"
        self._stamps.mkdir(parents=True, exist_ok=True)
        self._lock = (self._work / "lock").open("w")
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("cannot run the gate: it is already running")
        self._commit = check_out(root, self._source, git(root, "rev-parse", "HEAD"))
        self._is_older = functools.cache(functools.partial(is_older, root, self._commit))
        self._state = root / STATE
        self._rows = read_rows(self._state)

    def _record(self, row):
        self._rows[row.suite] = row
        write_rows(self._state, [self._rows[suite.name] for suite in self._suites if suite.name in self._rows])

    def _report_summary(self):
        rows = [self._rows[name] for name in GATE if name in self._rows]
        passed = [row.suite for row in rows if row.result == PASSED]
        older = [name for name in passed if self._is_older(self._rows[name].commit)]
        failed = sum(row.failed for row in rows)
        if older:
            report(f"passed on older code: {', '.join(older)}")
        report(f"the gate at commit {self._commit}: {len(passed) - len(older)} passed, {len(older)} passed on older "
               f"code, {failed} failed, {len(GATE) - len(passed) - failed} not run")

    def _has_passed(self, name, keep_older):
        row = self._rows.get(name)
        return bool(row) and row.result == PASSED and (keep_older or not self._is_older(row.commit))

    def _plan(self, names, ready):
        """Returns the suites to run. Those that only repeat a pass come last."""
        new = with_needs(self._suites, [name for name in names if not self._has_passed(name, True)], ready)
        return new + [suite for suite in with_needs(self._suites, names, ready) if suite not in new]

    def _start(self, suite):
        old = self._rows.get(suite.name)
        (self._stamps / suite.name).unlink(missing_ok=True)
        run = Run(suite, self._source, self._source / "build", self._work / "logs",
                  seed=old.seed if old and old.result != PASSED else None)
        self._record(Row(suite.name, self._commit, run.size, run.seed))
        report(f"{suite.name}: started; log: {run.log}")
        return run

    def _move_changes(self, patch):
        """Moves a suite's changes to tracked files from the gate's checkout to the working tree."""
        if differs(self._source):
            git(self._source, "diff-files", "--binary", f"--output={patch}")
            git(self._source, "checkout", "--quiet", "--force")
            status = subprocess.run(["git", "apply", patch], cwd=self._work.parent).returncode
            report(f"{'cannot apply' if status else 'applied'} {patch}")

    def _finish(self, run):
        """Returns whether the suite passed."""
        self._move_changes(run.log.with_suffix(".patch"))
        row = Row(run.suite.name, self._commit, run.size, run.seed, *run.finish())
        self._record(row)
        report(f"{row.suite}: {row.result.lower()} after {row.minutes:.1f} min (estimate: {run.suite.minutes})")
        if not row.failed:
            (self._stamps / row.suite).write_text(self._commit)
        return not row.failed

    def run(self, names=(), minutes=math.inf, keep_older=False):
        """Runs the named suites, or else the rest of the gate. Returns whether they all passed."""
        deadline = time.monotonic() / 60 + minutes
        names = names or [name for name in GATE if not self._has_passed(name, keep_older)]
        ready = {stamp.name for stamp in self._stamps.iterdir() if stamp.read_text() == self._commit} - set(names)
        pending, running = self._plan(names, ready), {}
        report(f"suites to run: {len(pending)}, in about {estimate(pending, ready):.0f} min")
        while True:
            while suite := next_suite(pending, [run.suite for run in running.values()], ready,
                                      deadline - time.monotonic() / 60):
                pending.remove(suite)
                run = self._start(suite)
                running[run.process.pid] = run
            if not running:
                break
            run = running.pop(os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT).si_pid)
            if self._finish(run):
                ready.add(run.suite.name)
        for suite in pending:
            report(f"{suite.name}: not started; needs {', '.join(sorted(set(suite.needs) - ready)) or 'more time'}")
        self._report_summary()
        return not pending and all(self._has_passed(name, keep_older) for name in names)
