"""Compares a listing of the whole store with the golden listing from C xenstored.

The output of `xenstore-ls -fp` contains values that vary between runs: the guest's domid and UUID,
ring references, event channels and times. These are replaced with placeholders. Any remaining
difference is a failure unless golden/intended-differences lists it with a reason.
"""

import re
from pathlib import Path

LINE = re.compile(r'^(/\S*) = "(.*)"\s+\(([^)]*)\)$')
# A number that follows one of these path components is a domid.
BEFORE_DOMID = "domain|libxl|vbd|console|device-model"
# Names of the nodes whose values vary between runs.
VOLATILE = re.compile(
    r"^(ring-ref|event-channel|port|tty|pid|start_time|physical-device"
    r"|physical-device-path|node)$"
)
# Paths of the nodes whose value is the guest's domid.
DOMID = re.compile(r"/(domid|frontend-id)$")
DIFFERENCE = re.compile(r"^([a-z]+): ([-+]) (\S+) \| (.+)$")


def normalise(lines, domid, vm_path):
    """Replaces run-specific values and sorts the lines, since siblings are in creation order."""
    uuid = vm_path.rsplit("/", 1)[-1]
    result = []
    for line in lines:
        match = LINE.match(line.rstrip())
        if not match:
            continue
        path, value, permissions = match.groups()
        path = replace_ids(path, domid, uuid)
        value = replace_ids(value, domid, uuid)
        if VOLATILE.match(path.rsplit("/", 1)[-1]):
            value = "<volatile>"
        elif DOMID.search(path) and value == domid:
            value = "<domid>"
        permissions = re.sub(rf"\b([nrwb]){domid}\b", r"\1<domid>", permissions)
        result.append(f"{path} = {value} ({permissions})")
    return sorted(result)


def replace_ids(text, domid, uuid):
    text = text.replace(uuid, "<uuid>")
    return re.sub(rf"\b({BEFORE_DOMID})/{domid}(?=/|$)", r"\1/<domid>", text)


def load_intended_differences(file, daemon):
    """Returns the daemon's intended differences as a set of (sign, path) pairs.

    Raises ValueError if a line is malformed or gives no reason.
    """
    differences = set()
    for line in Path(file).read_text("utf-8").splitlines():
        if not line or line.startswith("#"):
            continue
        match = DIFFERENCE.match(line)
        if not match:
            raise ValueError(f"{file}: invalid line '{line}': expected 'DAEMON: +|- PATH | REASON'")
        name, sign, path, _ = match.groups()
        if name == daemon:
            differences.add((sign, path))
    return differences


def compare(golden, actual, allowed):
    """Returns the missing (-) and extra (+) lines of `actual` that are not in `allowed`."""
    differences = []
    for sign, lines in (("-", set(golden) - set(actual)), ("+", set(actual) - set(golden))):
        for line in sorted(lines):
            if (sign, line.split(" = ", 1)[0]) not in allowed:
                differences.append(f"{sign} {line}")
    return differences
