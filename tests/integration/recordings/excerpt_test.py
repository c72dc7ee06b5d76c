#!/usr/bin/python3
"""Cuts the recorded dumps and logs as people do, and diagnoses the excerpts. See README.md."""

import datetime
import functools
import lzma
import os
import re
import tempfile
import unittest
import zlib

from long_run import quick_or_full
from programs import RECORDINGS, json_lines, run_vxs
from why_test import SECOND, revision

STRIDE = int(os.environ.get("VXS_STRIDE", quick_or_full(144, 36)))
# Arguments of `grep -E`. {0} is the VM's domid and {1} its name.
PATTERNS = ("vif", "vbd", "state", "error", "hotplug", "backend", "device", "/local/domain", "{1}",
            r"/{0}\b", r"/{0}/|\b[Dd]{0}\b", "vif/{0}/", "state|error|name")
LOG_PATTERNS = ("write|WRITE", "vif|commit|TRANSACTION")
SUBTREES = ("/local", "/local/domain/0", "/local/domain/{0}", "/local/domain/{0}/device",
            "/local/domain/0/backend/vif", r"/local/domain/\d+/backend", "/libxl")
MASKED_KEYS = ("state", "online", "backend", "hotplug-status", "script", "params", "mac", "name")
TIME = re.compile(r"(\d{4}-?\d\d-?\d\d)[T ](\d\d:\d\d:\d\d(\.\d+)?)")
WRITE = re.compile(r"^/| write | IN .* WRITE |^IN .* WRITE ")
EVIDENCE = re.compile(r"/(state|online|backend|hotplug-\w+|error|shutdown) ")
ERROR = re.compile(r'[/-]error (?:= ")?(\w[\w /.-]{8,30})')


def lines_about(domid, lines):
    """Returns the numbers of the lines that give a value to a node of the VM."""
    pattern = re.compile(rf"(^|[ (])(/local/domain/{domid}/(?!backend)|[\w/]*backend/\w+/{domid}/)"
                         rf"|\b[Dd]{domid}\b.*[ (](error/)?(device|control)/")
    return [number for number, line in lines.items() if "/" in line and WRITE.search(line) and pattern.search(line)]


def cuts(is_dump, domid, vm):
    """Yields the name of each cut, and a function that applies it to {number: line}."""
    def grep(pattern, lines):
        return {number: line for number, line in lines.items() if re.search(pattern, line)}

    def split(is_head, eighths, lines):
        own = lines_about(domid, lines) or [0]
        point = own[(len(own) - 1) * eighths // 8]
        return {number: line for number, line in lines.items() if (number <= point) == is_head}

    def mask(key, pattern, replacement, lines):
        own = [number for number in lines_about(domid, lines) if f"/{key} " in lines[number]]
        return lines | {number: re.sub(pattern, replacement, lines[number]) for number in own[-1:]}

    for pattern in PATTERNS + (tuple(f"^{path}/" for path in SUBTREES) if is_dump else LOG_PATTERNS):
        yield f"grep {pattern.format(domid, vm)}", functools.partial(grep, pattern.format(domid, vm))
    for eighths in range(9):
        yield f"tail {eighths}/8", functools.partial(split, False, eighths)
        if is_dump:
            yield f"head {eighths}/8", functools.partial(split, True, eighths)
    for key in MASKED_KEYS:
        yield f"mask line {key}", functools.partial(mask, key, ".+", "[...]")
        if is_dump:
            yield f"mask value {key}", functools.partial(mask, key, '".*"', "<filtered for security>")


@functools.lru_cache(maxsize=16)
def diagnose(text, *options):
    """Returns the exit status of `vxs why` and {domid: VM}, with the findings of each problem."""
    with tempfile.TemporaryDirectory(prefix="vxs-excerpt-") as directory:
        def vxs(*arguments, statuses, data=""):
            result = run_vxs("--utc", "--json", *arguments, statuses=statuses, input=data, cwd=directory)
            return result.returncode, json_lines(result)

        if vxs("ingest", "--output", "history.git", "-", statuses=(0, 1, 2), data=text)[0] != 0:
            return None, {}
        vms = [] if options else vxs("--repository", "history.git", "vms", statuses=(0, 1, 5))[1]
        status, problems = vxs("--repository", "history.git", "why", *options, statuses=(0, 1, 4, 5))
        return status, {vm["domid"]: vm for vm in vms[::-1] + problems if "domid" in vm}


def read_lines(path):
    return lzma.decompress(path.read_bytes()).decode(errors="replace").splitlines(keepends=True)


def marks(*paths):
    """Returns {label: (VM, domid, time)} for the marks that have a domid."""
    rows = (line.split("\t") for path in paths for line in path.read_text().splitlines())
    return {label: (vm, int(domid), int(time)) for label, vm, domid, time in rows if domid.isdigit()}


def is_sampled(*key):
    return zlib.crc32(repr(key).encode()) % STRIDE == 0


def log_heads():
    """Yields each log up to each mark: a name, the log, the head, its last time, domid and VM."""
    for path in sorted(RECORDINGS.glob("*/*.log.xz")):
        lines = read_lines(path)
        times = [(number, datetime.datetime.fromisoformat(f"{match[1]}T{match[2]}Z").timestamp() * SECOND)
                 for number, match in enumerate(map(TIME.search, lines)) if match]
        for label, (vm, domid, time) in marks(path.with_name(path.name.split(".")[0] + ".marks")).items():
            last, end = max(each for each in times if each[1] <= time)
            yield f"{path.parent.name}/{label}", lines, lines[:last + 1], round(end), domid, vm


class ExcerptTest(unittest.TestCase):
    def test_dumps(self):
        for path in sorted(RECORDINGS.glob("dumps/*/*.xz")):
            vm, domid, _ = marks(*RECORDINGS.glob(f"{path.parent.name}/*.marks"))[path.name.rsplit(".", 2)[0]]
            self.check_cuts(f"{path.parent.name}/{path.stem}", read_lines(path), True, domid, vm)

    def test_logs(self):
        for name, _, head, _, domid, vm in log_heads():
            self.check_cuts(name, head, False, domid, vm)

    def test_head_of_a_log_is_complete_as_of_its_last_line(self):
        for name, log, head, end, _, _ in log_heads():
            if is_sampled(name):
                with self.subTest(name):
                    found, truth = ({domid: vm["verdict"] for domid, vm in vms.items() if vm["verdict"] != "healthy"}
                                    for _, vms in (diagnose("".join(head)),
                                                   diagnose("".join(log), "--at", revision(end))))
                    self.assertEqual(found, truth)

    def test_dump_without_frontends_names_the_error(self):
        path = min(RECORDINGS.glob("dumps/*/bridge-missing-inside.failed.f.xz"))
        status, vms = diagnose("".join(line for line in read_lines(path) if "/device/" not in line))
        self.assertEqual(status, 1)
        self.assertIn("Could not find bridge", " ".join(vm["summary"] for vm in vms.values()))

    def test_error_left_by_a_detached_device_is_no_failure(self):
        dump = "".join(read_lines(RECORDINGS / "dumps/oxenstored/healthy.running.f.xz"))
        domid = re.search(r"/backend/vif/(\d+)/", dump)[1]
        leftover = f'/local/domain/0/backend/vif/{domid}/9/hotplug-error = "late"\n'
        home = f"/local/domain/{domid} = "
        self.assertIn(home, dump)
        self.assertEqual(diagnose(dump.replace(home, leftover + home), f"dom{domid}")[0], 0)

    def test_driver_domain_cannot_invent_a_failure(self):
        dump = "".join(read_lines(RECORDINGS / "dumps/oxenstored/healthy.running.f.xz"))
        domid = re.search(r"/backend/vif/(\d+)/", dump)[1]
        home = f"/local/domain/{domid} = "
        for host, status in (0, 1), (99, 0):
            backend = f"/local/domain/{host}/backend/vif/{domid}/9"
            added = f'{backend}/online = "1"\n{backend}/hotplug-error = "no bridge"\n'
            self.assertEqual(diagnose(dump.replace(home, added + home), f"dom{domid}")[0], status)

    def test_small_pastes(self):
        front, back = "/local/domain/8/device/vbd/5632", "/local/domain/0/backend/vbd/8/5632"
        frontend = f'{front}/backend = "{back}"\n{front}/state = "{{}}"\n'
        both = frontend + f'{back}/state = "{{}}"\n'
        declined = '/local/domain/8/error/device/vbd/5632/error = "19 xenbus_dev_probe"\n'
        for text, phrase in (('/local/domain/8/memory/target = "1"\n', "only part of this VM"),
                             (frontend.format(4), "backend is not shown"),
                             (both.format(1, 2), "frontend is Initialising"),
                             (both.format(6, 6) + declined, "19 xenbus_dev_probe"),
                             (both.format(4, 4), "only part of this VM")):
            with self.subTest(text):
                status, vms = diagnose(text, "dom8")
                self.assertEqual([status, diagnose(text)[0]], [5, 5])
                self.assertIn(phrase, vms[8]["summary"])
        self.assertEqual(diagnose(both.format(4, 4), "dom8", "hdc")[0], 0)

    def check_cuts(self, name, lines, is_dump, domid, vm):
        for cut, apply in cuts(is_dump, domid, vm):
            if not is_sampled(name, cut) or not (excerpt := apply(dict(enumerate(lines)))):
                continue
            complete = dict(enumerate(lines if is_dump else lines[:max(excerpt) + 1]))
            with self.subTest(name, cut=cut):
                true_status, truths = diagnose("".join(complete.values()))
                status, vms = diagnose("".join(excerpt.values()))
                self.assertTrue(status != 0 or true_status == 0, "the host has problems")
                for each, found in vms.items():
                    self.check_vm(found, truths.get(each, {"verdict": None, "summary": "", "devices": []}))
                    if found["verdict"] == "healthy":
                        missing = [complete[number] for number in lines_about(each, complete)
                                   if EVIDENCE.search(complete[number]) and excerpt.get(number) != complete[number]]
                        self.assertFalse(missing[:1], f"dom{each} is healthy on part of the evidence")
                self.check_errors(excerpt, vms, truths)

    def check_vm(self, found, truth):
        context = f"dom{found['domid']} {found['summary']} | complete: {truth['summary']}"
        self.assertTrue(found["scope"])
        self.assertIn(found["verdict"], (truth["verdict"], "unknown"), context)
        outcomes = {device["name"]: device["outcome"] for device in truth["devices"]}
        for device in found["devices"]:
            self.assertIn(device["outcome"], (outcomes.get(device["name"]), "unknown"), f"{device['name']}: {context}")
        if found["verdict"] == "unknown" != truth["verdict"]:
            self.assertIn("xenstore-ls", found["cause"]["hint"] or "", context)

    def check_errors(self, excerpt, vms, truths):
        """An error that matters in the complete recording must be named if its line is present."""
        def messages(vm):
            return " ".join(finding["message"] for finding in vm.get("findings", []))

        errors = {number: line for number, line in excerpt.items() if "error " in line and ERROR.search(line)}
        for domid, truth in truths.items():
            for number in lines_about(domid, errors):
                if (error := ERROR.search(errors[number])[1]) in messages(truth):
                    self.assertIn(error, messages(vms.get(domid, {})), f"dom{domid}")


if __name__ == "__main__":
    unittest.main()
