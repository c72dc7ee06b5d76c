"""A log or dump gives the same answer however it was saved, or a message that names the cause."""

import gzip
import lzma
import os
import re
import tempfile
import textwrap
import unittest
from pathlib import Path

from long_run import quick_or_full
from programs import ENVIRONMENT, RECORDINGS, json_lines, run_vxs

LOG = "xenstored-access.log"
PROMPT = "\x1b[?2004h\x1b]0;root@xen1: ~\x07\x1b[01;32mroot@xen1\x1b[00m:~# "
MIB = 1 << 20


def recording(name, count=None):
    return lzma.decompress((RECORDINGS / name).read_bytes()).decode().splitlines()[:count]


ACCESS = recording("oxenstored/basic.log.xz")
FILES = {"access log": ACCESS, "trace log": recording("xenstored-4.20/basic.log.xz", quick_or_full(6500, None)),
         "dump": recording("dumps/oxenstored/bridge-missing-inside.failed.fp.xz")}


def text(lines, end="\n"):
    return "".join(line + end for line in lines)


def rows(lines, width):
    return [line[start:start + width] for line in lines for start in range(0, len(line) or 1, width)]


def mailed(lines, width):
    return [row for line in lines
            for row in textwrap.wrap(line, width, break_long_words=False, break_on_hyphens=False) or [""]]


def session(lines):
    return f"{PROMPT}cat fiel\b\b\x1b[Kle\r\n\x1b[?2004l\r" + text(lines, "\r\n") + PROMPT


FORMS = {
    "trailing spaces": lambda lines: text(line + " " * (number % 3) for number, line in enumerate(lines)),
    "padded rows": lambda lines: text(line.ljust(200) for line in lines),
    "80 columns": lambda lines: text(rows(lines, 80)),
    "97 columns, trimmed": lambda lines: text(row.rstrip() for row in rows(lines, 97)),
    "100 columns, padded": lambda lines: text(row.ljust(100) for row in rows(lines, 100)),
    "quoted mail": lambda lines: text("> " + row for row in mailed(lines, 74)),
    "colours": lambda lines: text(line.replace("domain", "\x1b[01;31m\x1b[Kdomain\x1b[m\x1b[K") for line in lines),
    "PuTTY": lambda lines: "=~=~=~= PuTTY log 2026.11.09 10:05:00 =~=~=~=\r\n" + session(lines),
    "script": lambda lines: f"Script started on 2026-11-09\n{session(lines)}exit\r\n\nScript done on 2026-11-09\n",
    "Windows": lambda lines: "\ufeff" + text(lines, "\r\n"),
    "serial console": lambda lines: text(lines, "\r"),
}


def syslog(lines, host):
    return [re.sub(r"^\[\d{8}T(\S{8})\S*\]", rf"Dec 27 \1 {host} oxenstored:", line) for line in lines]


def listing(values, width):
    """Returns the plain output of xenstore-ls, which cuts values at the terminal's width."""
    lines = []
    for path, value in values.items():
        name = " " * (path.count("/") - 1) + os.path.basename(path)
        room = width - 8 - len(name)
        lines.append(f'{name} = "{value}"' if len(value) <= room else f'{name} = "{value[:room]}\\..."')
    return text(lines)


class FileTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def save(self, contents, name=LOG):
        path = self.dir / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(contents if isinstance(contents, bytes) else contents.encode())
        return path

    def ask(self, path, *arguments, **keywords):
        return run_vxs("--config", "/dev/null", "-R", path, *arguments, check=False, **keywords)

    def verdicts(self, path, **keywords):
        return [(vm["domid"], vm["verdict"], vm["summary"])
                for vm in json_lines(self.ask(path, "--json", "vms", **keywords)) if "verdict" in vm]


class Forms(FileTest):
    def test_every_form_gives_the_clean_answer(self):
        for name, lines in FILES.items():
            clean = self.verdicts(self.save(text(lines)))
            self.assertTrue({"healthy", "failed"} & {verdict for _, verdict, _ in clean}, name)
            for form, save in FORMS.items():
                with self.subTest(f"{name}, {form}"):
                    self.assertEqual(self.verdicts(self.save(save(lines))), clean)

    def test_warnings_name_the_line_of_the_wrapped_file(self):
        lines = [*rows(ACCESS[:900], 80), "other text", *rows(ACCESS[900:], 80)]
        self.assertIn(f"{LOG}:{lines.index('other text') + 1}: skipped 1",
                      self.ask(self.save(text(lines)), "vms").stderr)

    def test_a_cut_value_is_unknown(self):
        tree = dict(re.fullmatch(r'(\S+) = "(.*)"', line).groups()
                    for line in recording("dumps/oxenstored/healthy.running.f.xz"))
        backends = [value for path, value in tree.items() if re.search(r"domain/\d+/device/.*/backend$", path)]
        self.assertEqual(self.ask(self.save(listing(tree, 80)), "why").returncode, 0)
        narrow = self.save(listing(tree, len(min(backends, key=len)) + 10))
        self.assertEqual(self.ask(narrow, "why").returncode, 5)
        self.assertNotIn("/vm/", self.ask(narrow, "vms", "--orphans").stdout)
        path = next(path for path, value in tree.items() if value == backends[0] and path.endswith("/backend"))
        self.assertRegex(self.ask(narrow, "read", path).stdout, r"\.\.\.\n")
        raw = self.ask(narrow, "read", "--raw", path)
        self.assertEqual((raw.returncode, raw.stdout), (5, ""))

    def test_rows_that_were_cut_off_are_not_joined(self):
        dump = self.save(text(line[:80] for line in FILES["dump"]))
        result = self.ask(dump, "read", "--raw", "/local/domain/1/backend/vif/4/0/hotplug-error")
        self.assertEqual((result.returncode, result.stdout), (5, ""))

    def test_a_value_in_a_filtered_log_is_unknown(self):
        for lines, status in (ACCESS, 1), ([line for line in ACCESS if " write " in line], 5):
            self.assertEqual(self.ask(self.save(text(lines)), "read", "/local/domain/1/name").returncode, status)

    def test_disks_whose_paths_differ_after_the_cut(self):
        def dump(*targets):
            lines = ['/local = ""', '/local/domain/0 = ""']
            for domid, target in enumerate(targets, 1):
                front, back = f"/local/domain/{domid}/device/vbd/1", f"/local/domain/0/backend/vbd/{domid}/1"
                lines += [f'{path} = "{value}"' for path, value in {
                    f"/local/domain/{domid}/name": f"vm{domid}", f"{front}/backend": back, f"{front}/state": 4,
                    f"{back}/frontend": front, f"{back}/state": 4, f"{back}/mode": "w", f"{back}/online": 1,
                    f"{back}/params": target}.items()]
            return self.ask(self.save(text([*lines, '/vm = ""'])), "why").stdout
        self.assertIn("shares a writable disk", dump("/dev/lun-1", "/dev/lun-1"))
        self.assertIn("No problems", dump("/dev/lun-\\...", "/dev/lun-\\..."))


class Order(FileTest):
    CUT = 700

    def assert_nothing_is_healthy(self, path, message, **keywords):
        self.assertNotIn("healthy", [verdict for _, verdict, _ in self.verdicts(path, **keywords)])
        result = self.ask(path, "ls", "/", **keywords)
        self.assertEqual(result.returncode, 5)
        self.assertRegex(result.stderr, message)

    def test_rotated_files_are_ordered_by_name_despite_the_clock(self):
        clean = [vm[:2] for vm in self.verdicts(self.save(text(ACCESS), "whole"))]
        ahead = [line.replace("[2026", "[2027") for line in ACCESS[:30]]
        older = self.save(text(ahead + ACCESS[30:self.CUT]), f"{LOG}.1")
        newer = self.save(text(ACCESS[self.CUT:]))
        self.assertEqual([vm[:2] for vm in self.verdicts(newer)], clean)
        run_vxs("--config", "/dev/null", "ingest", newer, older, "-o", self.dir / "history")
        self.assertEqual([vm[:2] for vm in self.verdicts(self.dir / "history")], clean)

    def test_joined_files(self):
        for name in "access log", "trace log":
            lines = FILES[name]
            first, second = len(lines) // 3, 2 * len(lines) // 3
            for order in (lines[second:] + lines[:second], lines[:first] + lines[second:] + lines[first:second],
                          lines[::-1], lines + lines[:second]):
                with self.subTest(name):
                    self.assert_nothing_is_healthy("-", "out of order", input=text(order))

    def test_the_end_of_summer_time_is_no_disorder(self):
        lines = [f"2026-10-25 02:{55 if number < self.CUT else 0:02}:00{line[15:]}"
                 for number, line in enumerate(syslog(ACCESS, "alpha")) if "conn " not in line]
        path = self.save(text(lines))
        self.assertIn("out of order", self.ask(path, "vms").stderr)
        self.assertNotIn("out of order",
                         self.ask(path, "vms", env=ENVIRONMENT | {"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}).stderr)

    def test_several_hosts(self):
        renamed = syslog(ACCESS[:9], "localhost") + syslog(ACCESS[9:99], "alpha") + syslog(ACCESS[99:], "alpha.lan")
        self.assertIn("healthy", [verdict for _, verdict, _ in self.verdicts(self.save(text(renamed)))])
        both = [line for pair in zip(syslog(ACCESS, "alpha"), syslog(ACCESS, "beta")) for line in pair]
        self.assert_nothing_is_healthy(self.save(text(both)), "alpha.*beta")


class Refusals(FileTest):
    def test_the_message_names_the_cause(self):
        cases = [("", "empty"), ("\n\n", "empty"), (text(ACCESS).encode("utf-16-le"), "not plain text"),
                 ("[20261227T12:43:11.527Z| info|xenstored] Xen Storage Daemon\n", "without Xenstore's requests"),
                 *((text(f"{number:6}\t{line}" for number, line in enumerate(lines)), "line numbers")
                   for lines in FILES.values()),
                 (text("xen1: " + line for line in FILES["dump"]), "prefix")]
        for contents, cause in cases:
            with self.subTest(cause):
                result = self.ask(self.save(contents), "why")
                self.assertEqual(result.returncode, 3)
                self.assertIn(cause, result.stderr)
                self.assertNotIn("git", result.stderr.lower())

    def test_a_status_report_names_its_best_file(self):
        dump = self.save(text(FILES["dump"]), "sos_commands/xen/xenstore-ls")
        self.save("", f"var/log/xen/{LOG}")
        self.assertIn(f"use -R {dump}\n", self.ask(self.dir, "why").stderr)
        self.save(text(ACCESS), f"var/log/{LOG}.1")
        log = self.save(text(ACCESS), f"var/log/{LOG}")
        self.assertIn(f"use -R {log}\n", self.ask(self.dir, "why").stderr)

    def test_the_limit_applies_to_the_expanded_text(self):
        huge = self.save(text(ACCESS), "huge")
        os.truncate(huge, 1 << 40)
        bomb = self.save(gzip.compress(text(ACCESS[:700]).encode()) + gzip.compress(b"\n" * MIB) * 129, f"{LOG}.1.gz")
        for path in huge, bomb:
            self.assertRegex(self.ask(path, "why").stderr, r"exceeds 128(\.0)? MiB\nhint: .*'vxs ingest")
        result = self.ask(self.save(text(ACCESS[700:])), "why")
        self.assertEqual(result.returncode, 1)
        self.assertIn("the others need 'vxs ingest'", result.stderr)


class Times(FileTest):
    def setUp(self):
        super().setUp()
        self.history = self.dir / "history"
        lines = [f"[{time}.000Z]  A1           write     /{name} 1"
                 for time, name in (("20261230T22:00:00", "early"), ("20261231T00:10:00", "late"))]
        run_vxs("--config", "/dev/null", "ingest", "-", "-o", self.history, input=text(lines))

    def test_the_timestamps_of_logs_are_accepted(self):
        for time in ("20261230T23:00:00.000Z", "[20261230T23:00:00.000Z]", "20261230 23:00:00", "Dec 30 23:00:00",
                     "2026-12-31T00:00:00.000000+01:00", "yesterday 23:00"):
            with self.subTest(time):
                self.assertEqual(re.findall("early|late", self.ask(self.history, "log", "--since", time).stdout),
                                 ["late"])

    def test_a_mistyped_time_is_refused_with_its_right_form(self):
        for words, form in (("2026-12-30 23:00", "'2026-12-30 23:00'"), ("yesterday 23:00", "'yesterday 23:00'"),
                            ("Dec 30 23:00:00", "'Dec 30 23:00:00'"), ("2 hours ago", "'2 hours ago'"),
                            ("20261230", "2026-12-30"), ("202612302300", "2026-12-30T23:00"), ("0005", "00:05"),
                            ("1798671600", "@1798671600"), ("23:00", "'yesterday 23:00'"), ("26-12-30", "expected"),
                            ("23:00 -0500", "'23:00 -0500'"), ("30 Dec", "in quotes"), ("11:00 PM", "in quotes")):
            for command in "log --since", "log --until", "why --since", "vms --at", "ls --at", "top --since":
                with self.subTest(f"{command} {words}"):
                    result = self.ask(self.history, *command.split(), *words.split())
                    self.assertEqual((result.returncode, result.stdout), (2, ""))
                    self.assertIn(form, result.stderr)

    def test_a_period_after_the_end_is_unknown(self):
        history = self.save(text(ACCESS))
        for since in "2030-01-01", "99999":
            result = self.ask(history, "why", "--since", since)
            self.assertEqual(result.returncode, 5, since)
            self.assertNotIn("No problems", result.stdout)


if __name__ == "__main__":
    unittest.main()
