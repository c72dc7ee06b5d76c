"""Checks that only store/xen spells the paths of Xen's toolstacks and drivers.

A string with a space in it is a message, and may mention them.
Also checks that the product has no private copies of the helpers in store/base.
"""

import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PRODUCT = ("protocol", "store", "transactions", "daemon", "replication", "tools/vxs")
EXEMPT = (
    "store/xen/",
    "protocol/path.",  # The protocol defines the base of relative paths.
    "store/history/format/git_path.cc",  # A stored format must not follow changes to the tables.
    "daemon/config/config.hh",  # The default value of a setting.
)
COMMENT_OR_STRING = re.compile(r"""//.*|(["'`])((?:\\.|[^\\])*?)\1""")
XEN_PATH = re.compile(r"/(local|libxl|xapi|xenops)\b|/vm/|(\{\})?/?(error/)?(backend|device-model)/"
                      r"|(\{\}/)?(error/)?device/|/device/($|\{)")
# For each helper: the sign of a private copy, examples, and the files that may match.
HELPERS = {
    "store/base/clocks.hh": (
        re.compile(r"\bclock_gettime\(|system_clock::now\(\)\.time_since_epoch"),
        ("::clock_gettime(CLOCK_BOOTTIME, &now);", "system_clock::now().time_since_epoch() / 1us"),
        # These need nanoseconds, or handle a missing clock.
        ("store/base/", "daemon/app/start_times.cc", "tools/vxs/health/health_snapshot.cc")),
    "store/base/packet.hh": (re.compile(r"= SCM_RIGHTS;"), ("rights->cmsg_type = SCM_RIGHTS;",), ("store/base/",)),
    "store/base/replace_file.hh": (
        re.compile(r"\b(rename(at2?|_file)?|fsync|fdatasync)\(|\bofstream\b"),
        ("std::rename(a, b)", "env.rename_file(a, b)", "::fsync(fd)"),
        # The journal and the history have their own crash ordering.
        ("store/base/", "store/journal/", "store/history/", "daemon/files/journal_files.cc",
         # This flushes a guest's disk, and writes to sysfs.
         "replication/locks/pending_writes.cc",
         # These move existing files, or create directories.
         "daemon/history/history_storage.cc", "daemon/logging/trace_file.cc", "daemon/process/directories.cc",
         "daemon/supervisor/protocol/handover.cc", "daemon/update/take_over.cc", "tools/vxs/commands/import.cc",
         "replication/ha/service/ha_directories.cc", "replication/copies/worker/copy.cc")),
    "store/base/table.hh": (
        re.compile(r"width_? = std::max\(\w*width|format\(.*(\{:[<>][\d{].*){2}|(\{:[<>][\d{].*){3}"),
        ("width = std::max(width, name.size());", 'kRow = "{:<20} {:>8} {:<{}}"'),
        # These fold prose to the terminal's width.
        ("store/base/cli11/help.cc", "tools/vxs/commands/blame.cc", "tools/vxs/commits/log_text.cc",
         "tools/vxs/diagnosis/explanation.cc")),
}


def find_lines(matches, exempt):
    files = [path.relative_to(ROOT) for top in PRODUCT for path in (ROOT / top).rglob("*")
             if path.suffix in (".cc", ".hh", ".js")]
    assert files
    return [f"{file}:{number}" for file in files if not str(file).startswith(exempt)
            for number, line in enumerate((ROOT / file).read_text().splitlines(), 1) if matches(line)]


def spells_path(line):
    return any(XEN_PATH.match(text) and " " not in text for _, text in COMMENT_OR_STRING.findall(line))


class XenPathsTest(unittest.TestCase):
    def test_pattern(self):
        for line in ('f("/local/domain/{}", n)', "'/libxl'", '"{}/backend/{}"', 'a + "/device/"', '"/vm/" + a'):
            self.assertTrue(spells_path(line), line)
        for line in ('// "/local/domain"', '"/local/domain/{}/vm is missing"', 'sysfs + "/device/wwid"'):
            self.assertFalse(spells_path(line), line)

    def test_product(self):
        self.assertFalse(find_lines(spells_path, EXEMPT), "use store/xen/paths.hh or store/xen/place.hh")

    def test_no_private_helpers(self):
        for header, (pattern, examples, exempt) in HELPERS.items():
            for example in examples:
                self.assertRegex(example, pattern)
            self.assertFalse(find_lines(lambda line: pattern.search(line.partition("//")[0]), exempt), f"use {header}")


if __name__ == "__main__":
    unittest.main()
