"""The state of the release gate: a tab-separated file with the latest run of each suite."""

import csv
import dataclasses

from runner import PASSED

UNFINISHED = "Not finished"


@dataclasses.dataclass
class Row:
    suite: str
    commit: str
    size: int  # 0 if the suite has no size
    seed: int  # 0 if the suite has no seed
    result: str = UNFINISHED
    minutes: float = 0

    @property
    def failed(self):
        return self.result not in (PASSED, UNFINISHED)


FIELDS = dataclasses.fields(Row)


def read_rows(path):
    """Returns the rows by suite, or none if the file does not exist."""
    if not path.exists():
        return {}
    with path.open(newline="") as file:
        return {line["suite"]: Row(*(field.type(line[field.name]) for field in FIELDS))
                for line in csv.DictReader(file, delimiter="\t")}


def write_rows(path, rows):
    """Replaces the file atomically, because the gate can be killed at any time."""
    partial = path.with_suffix(".partial")
    with partial.open("w", newline="") as file:
        writer = csv.DictWriter(file, [field.name for field in FIELDS], delimiter="\t", lineterminator="\n")
        writer.writeheader()
        writer.writerows(dataclasses.asdict(row) | {"minutes": f"{row.minutes:.1f}"} for row in rows)
    partial.replace(path)
