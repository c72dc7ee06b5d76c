"""The files results.tsv and verdicts.txt, and the rates that follow from them. See README.md."""

import collections
import re

KILLED, KILLED_LATER, SURVIVED, EQUIVALENT, INVALID = "killed", "killed-later", "survived", "equivalent", "invalid"
Result = collections.namedtuple("Result", "id seed place change outcome test cpu_seconds")


def read_results(path):
    """Returns {ID: Result}."""
    lines = path.read_text().splitlines()[1:] if path.exists() else []
    return {result.id: result for result in (Result(*line.split("\t")) for line in lines)}


def save_result(path, result):
    rows = [Result._fields, *(read_results(path) | {result.id: result}).values()]
    temporary = path.with_suffix(".new")
    temporary.write_text("".join("\t".join(row) + "\n" for row in rows))
    temporary.replace(path)


def parse_verdicts(text):
    """Returns {ID: kind}. Raises ValueError for an invalid line."""
    verdicts = {}
    for line in text.splitlines():
        if match := re.fullmatch(r"([0-9a-f]{10}) +(new|slow|harmless) +\S.*", line):
            verdicts[match[1]] = match[2]
        elif line and line[0] not in "# ":
            raise ValueError(f"invalid verdict '{line}': expected an ID, new, slow or harmless, and a test or reason")
    return verdicts


def category(result, verdicts):
    """Returns fast, slow, new, harmless, open or invalid."""
    if result.outcome == SURVIVED:
        return verdicts.get(result.id, "open")
    if result.outcome == KILLED_LATER:
        return "slow" if verdicts.get(result.id) == "slow" else "new"
    return {KILLED: "fast", EQUIVALENT: "harmless", INVALID: "invalid"}[result.outcome]


def summary(sample, verdicts):
    """Tests that were added after a mutant survived do not raise its sample's rate."""
    counts = collections.Counter(category(result, verdicts) for result in sample)
    compiled = len(sample) - counts["invalid"]
    noticeable, detected = compiled - counts["harmless"], counts["fast"] + counts["slow"]
    seconds = sum(float(result.cpu_seconds) for result in sample)
    return (f"{compiled:5} compiled, at {seconds / max(1, compiled):.0f} CPU seconds each\n"
            f"{counts['fast']:5} detected by the fast tests\n"
            f"{counts['slow']:5} detected by slower tests\n"
            f"{counts['new']:5} detected only by tests that were added later\n"
            f"{counts['open']:5} without a verdict\n"
            f"{counts['harmless']:5} set aside, because no client could notice\n"
            f"Detection rate: {detected} of {noticeable} ({detected / max(1, noticeable):.1%})")
