"""Reads and writes the results page, which is also the state of the release gate."""

import dataclasses
import re

from runner import PASSED

UNFINISHED = "Not finished"
COLUMNS = "| Suite | Commit | Size | Seed | Minutes | Result |\n|---|---|--:|--:|--:|---|\n"
ROW = re.compile(r"^\| `(\S+)` \| `(\w+)` \|([ \d,]*)\|([ \d]*)\|([ \d.]*)\| \**([\w ]*\w)", re.MULTILINE)
TEMPLATE = """# Release tests

`tests/long gate` writes this page, except for the notes, and resumes from it. See
[the release gate](../../tests/gate/README.md). `tests/long` describes each suite and the unit of its
size, and [Security tests](security-tests.md#advisories) maps each Xenstore advisory to its tests.

{summary}

## Results

A result is marked as older if more than documents changed between its commit and the one above.
Suites overlap, so their minutes add up to more than the duration of the gate.

{results}
## Not run

{not_run}
## Earlier failures

{failures}
## Notes
{notes}"""


@dataclasses.dataclass
class Row:
    suite: str
    commit: str
    size: int
    seed: int
    result: str = UNFINISHED
    minutes: float = 0

    @property
    def failed(self):
        return self.result not in (PASSED, UNFINISHED)

    def text(self, age=""):
        result = self.result if self.result == PASSED else f"**{self.result}**"
        cells = [f"`{self.suite}`", f"`{self.commit}`", self.size and f"{self.size:,}", self.seed,
                 self.result != UNFINISHED and f"{self.minutes:.1f}", result + (age and f", on {age}")]
        return "| " + " | ".join(str(cell or "") for cell in cells) + " |\n"


def parse(text):
    return [Row(suite, commit, int(size.strip().replace(",", "") or 0), int(seed.strip() or 0),
                result, float(minutes.strip() or 0))
            for suite, commit, size, seed, minutes, result in ROW.findall(text)]


def table(header, lines):
    return header + "".join(lines) if lines else "None.\n"


class Page:
    """The latest row of each suite, and the failures that later runs have replaced.

    `age(commit)` describes how a commit differs from `head`, and is empty if only documents do.
    """

    def __init__(self, path, suites, head, age):
        self._path, self._suites, self._head, self._age = path, suites, head, age
        latest, _, failures = self._read()[0].partition("\n## Earlier failures\n")
        names = {suite.name for suite in suites}
        self.rows = {row.suite: row for row in parse(latest) if row.suite in names}
        self._failures = parse(failures)

    def _read(self):
        """Returns the generated text and the notes."""
        return (self._path.read_text() if self._path.exists() else "").partition("\n## Notes\n")[::2]

    def record(self, row):
        if (old := self.rows.get(row.suite)) and old.failed:
            self._failures.append(old)
        self.rows[row.suite] = row
        self.write()

    def summary(self):
        passed = [row for row in self.rows.values() if row.result == PASSED]
        older = sum(bool(self._age(row.commit)) for row in passed)
        failed = sum(row.failed for row in self.rows.values())
        return (f"Suites at commit `{self._head}`: {len(passed) - older} passed, {older} passed on older "
                f"code, {failed} failed, {len(self._suites) - len(passed) - failed} not run.")

    def write(self):
        results, not_run = [], []
        for suite in self._suites:
            if row := self.rows.get(suite.name):
                results.append(row.text(self._age(row.commit)))
            if not row or row.result == UNFINISHED:
                state = "Running or interrupted" if row else "Not started"
                not_run.append(f"| `{suite.name}` | {state} | {suite.description.format(f'{suite.size:,}')} |\n")
        partial = self._path.with_suffix(".partial")
        partial.write_text(TEMPLATE.format(
            summary=self.summary(), results=table(COLUMNS, results),
            not_run=table("| Suite | State | Purpose |\n|---|---|---|\n", not_run),
            failures=table(COLUMNS, [row.text() for row in self._failures]), notes=self._read()[1]))
        partial.replace(self._path)
