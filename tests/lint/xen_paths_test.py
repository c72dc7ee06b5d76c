"""Checks that only store/xen spells the paths of Xen's toolstacks and drivers.

A string with a space in it is a message, and may mention them.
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


def spells_path(line):
    return any(XEN_PATH.match(text) and " " not in text for _, text in COMMENT_OR_STRING.findall(line))


class XenPathsTest(unittest.TestCase):
    def test_pattern(self):
        for line in ('f("/local/domain/{}", n)', "'/libxl'", '"{}/backend/{}"', 'a + "/device/"', '"/vm/" + a'):
            self.assertTrue(spells_path(line), line)
        for line in ('// "/local/domain"', '"/local/domain/{}/vm is missing"', 'sysfs + "/device/wwid"'):
            self.assertFalse(spells_path(line), line)

    def test_product(self):
        files = [path.relative_to(ROOT) for top in PRODUCT for path in (ROOT / top).rglob("*")
                 if path.suffix in (".cc", ".hh", ".js")]
        self.assertTrue(files)
        found = [f"{file}:{number}" for file in files if not str(file).startswith(EXEMPT)
                 for number, line in enumerate((ROOT / file).read_text().splitlines(), 1) if spells_path(line)]
        self.assertFalse(found, "use store/xen/paths.hh or store/xen/place.hh")


if __name__ == "__main__":
    unittest.main()
