"""Parses and evaluates the result markers that dom0 prints on the serial console.

    @vxs TIME begin SCENARIO
    @vxs TIME check NAME ok|FAILED [DETAIL]
    @vxs TIME end SCENARIO
    @vxs TIME done
    @vxs-text NAME LINE          one line of the text NAME

TIME is dom0's uptime in seconds. A scenario passes if it has begin and end markers, every check
declared in its "# checks:" lines is reported exactly once as ok, and no other check is reported. A
"# checks with DAEMON:" line declares checks that run only with that daemon (vxs, c or ocaml).
"""

import re
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

MARKER = re.compile(r"@vxs (\d+\.\d+) (begin|check|end|done)(?: (.*))?$")
TEXT = re.compile(r"@vxs-text (\S+) (.*)$")


@dataclass(frozen=True)
class Scenario:
    """A script that runs in dom0, and the checks that it declares."""

    name: str
    script: Path
    checks: tuple

    @classmethod
    def load(cls, script, daemon="vxs"):
        declaration = rf"^# checks(?: with {daemon})?: (.*)$"
        declared = re.findall(declaration, script.read_text("utf-8"), re.MULTILINE)
        return cls(script.stem, script, tuple(" ".join(declared).split()))


@dataclass
class Verdict:
    """The result of a scenario. `reasons` is empty if it passed. Times are dom0's uptime."""

    name: str
    begin: float | None = None
    end: float | None = None
    checks: list = field(default_factory=list)  # (time, name, ok, detail)
    reasons: list = field(default_factory=list)


def is_marker(line):
    return MARKER.search(line) is not None


def extract_text(lines, name):
    """Returns the lines of the text that dom0 sent as `name`."""
    matches = (TEXT.search(line) for line in lines)
    return [match.group(2) for match in matches if match and match.group(1) == name]


def collect(lines):
    """Returns the unevaluated verdicts by scenario name, and whether "done" was reported."""
    verdicts, current, done = {}, None, False
    for line in lines:
        match = MARKER.search(line)
        if not match:
            continue
        time, kind, argument = float(match.group(1)), match.group(2), match.group(3) or ""
        if kind == "begin":
            current = verdicts[argument] = Verdict(argument, begin=time)
        elif kind == "check" and current:
            name, result, *detail = argument.split(" ", 2)
            current.checks.append((time, name, result == "ok", " ".join(detail)))
        elif kind == "end" and current:
            current.end, current = time, None
        elif kind == "done":
            done = True
    return verdicts, done


def failure_reasons(verdict, scenario):
    if verdict.begin is None:
        return ["did not start"]
    reasons = [
        f"{name} failed {detail}".rstrip() for _, name, ok, detail in verdict.checks if not ok
    ]
    seen = Counter(name for _, name, _, _ in verdict.checks)
    reasons += [f"{name} was not reported" for name in scenario.checks if not seen[name]]
    reasons += [f"{name} was reported {count} times" for name, count in seen.items() if count > 1]
    reasons += [f"{name} is not declared" for name in seen if name not in scenario.checks]
    if verdict.end is None:
        reasons.append("did not finish")
    return reasons


def evaluate(scenarios, lines, run_error=None):
    """Returns one verdict per scenario, in order. An incomplete run fails the last scenario."""
    verdicts, done = collect(lines)
    results = []
    for scenario in scenarios:
        verdict = verdicts.get(scenario.name, Verdict(scenario.name))
        verdict.reasons = failure_reasons(verdict, scenario)
        results.append(verdict)
    if not done:
        results[-1].reasons.append(run_error or "console output ended before the 'done' marker")
    return results
