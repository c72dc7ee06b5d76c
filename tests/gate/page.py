"""Reads and writes the results page, which is also the state of the release gate."""

import dataclasses
import re

from runner import PASSED
from suites import GATE

UNFINISHED = "Not finished"
COLUMNS = "| Suite | Commit | Size | Seed | Minutes | Result |\n|---|---|--:|--:|--:|---|\n"
ROW = re.compile(r"^\| `(\S+)` \| `(\w+)` \|([ \d,]*)\|([ \d]*)\|([ \d.]*)\| \**([\w ]*\w)", re.MULTILINE)
TEMPLATE = """# Log of the release gate

[The gate](README.md) writes this page, except for the notes, and resumes from it. `tests/long`
describes each suite and the unit of its size. Users should read the
[summary](../../docs/reference/test-results.md).

{summary}

## The gate

A result is on older code if the product changed between its commit and the one above. Suites
overlap, so their minutes add up to more than the duration of the gate.

{gate}
## Other suites

{others}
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

    def text(self, is_older=False):
        result = self.result if self.result == PASSED else f"**{self.result}**"
        cells = [f"`{self.suite}`", f"`{self.commit}`", self.size and f"{self.size:,}", self.seed,
                 self.result != UNFINISHED and f"{self.minutes:.1f}", result + (", on older code" if is_older else "")]
        return "| " + " | ".join(str(cell or "") for cell in cells) + " |\n"


def parse(text):
    return [Row(suite, commit, int(size.strip().replace(",", "") or 0), int(seed.strip() or 0),
                result, float(minutes.strip() or 0))
            for suite, commit, size, seed, minutes, result in ROW.findall(text)]


def table(lines):
    return COLUMNS + "".join(lines) if lines else "None.\n"


class Page:
    """The latest row of each suite, and the failures that later runs have replaced.

    `is_older(commit)` returns whether a commit's product code differs from that of `head`.
    """

    def __init__(self, path, suites, head, is_older):
        self._path, self._suites, self._head, self._is_older = path, suites, head, is_older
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
        rows = [self.rows[name] for name in GATE if name in self.rows]
        passed = [row for row in rows if row.result == PASSED]
        older = sum(self._is_older(row.commit) for row in passed)
        failed = sum(row.failed for row in rows)
        return (f"The gate at commit `{self._head}`: {len(passed) - older} passed, {older} passed on older "
                f"code, {failed} failed, {len(GATE) - len(passed) - failed} not run.")

    def write(self):
        gate, others = [], []
        for suite in self._suites:
            row = self.rows.get(suite.name)
            line = row.text(self._is_older(row.commit)) if row else f"| `{suite.name}` | | | | | Not run |\n"
            (gate if suite.name in GATE else others).append(line)
        partial = self._path.with_suffix(".partial")
        partial.write_text(TEMPLATE.format(
            summary=self.summary(), gate=table(gate), others=table(others),
            failures=table([row.text() for row in self._failures]), notes=self._read()[1]))
        partial.replace(self._path)
