"""The histories to query, and what stock Git finds in each."""

import re

from programs import run, wait_until


class Source:
    def __init__(self, life, name, repository=None):
        """Without `repository`, this is the history of the host itself."""
        self.life, self.name, self.repository = life, name, repository
        self.recorded = set()
        self.scan()

    def scan(self):
        """Finds the records. Returns whether some have expired since the last call."""
        def read_log():  # It fails if the daemon deletes an epoch meanwhile.
            result = run("git", "-c", "safe.directory=*", "--git-dir", self.repository or self.life.host.history,
                         "log", "--branches=main*", "-z", "--format=%P%n%B", check=False)
            logs.append(result.stdout)
            return result.returncode == 0

        logs, before = [], self.recorded
        wait_until(read_log, "Git reads the history")
        log = logs[-1]
        # A commit without parents is only a tree.
        self.recorded, self.squashes, self.end = set(), [], 0
        for commit in log.split("\0"):
            seq = re.search(r"^(After-)?Seq: (\d+)$", commit, re.MULTILINE)
            self.end = max(self.end, int(seq[2]) if seq else 0)
            if not seq or seq[1] or commit.startswith("\n") or re.search(r"^(Aggregated|Gap):", commit, re.MULTILINE):
                continue
            records = [int(each) for each in re.findall(r"^Record: (\d+)", commit, re.MULTILINE)]
            self.recorded.update([int(seq[2]), *records])
            if records:
                self.squashes.append((records[0], records[-1]))
        return not before <= self.recorded

    def ask(self, *arguments):
        return self.life.host.vxs(*(["-R", self.repository] if self.repository else []), *arguments, check=False)

    def present(self):
        """Returns the last step: that of the host, or the last one that a saved history has."""
        steps = self.life.steps
        return max((step for step in steps if step.seq <= self.end), key=lambda step: step.seq) \
            if self.repository else steps[-1]

    def has_present(self):
        return bool(self.repository) or self.life.is_recording

    def has_steps(self, first, last):
        """Whether no change from the step `first` to the step `last` is missing."""
        steps = self.life.steps[first:last + 1]
        return all(step.seq in self.recorded for step in steps) and not any(step.is_boot for step in steps[1:])

    def squashed_with(self, seq):
        """Returns the steps that share a commit with the record `seq`."""
        return [step for first, last in self.squashes if first <= seq <= last
                for step in self.life.steps if first <= step.seq <= last]
