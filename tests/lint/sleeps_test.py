#!/usr/bin/python3
"""Checks that the tests justify each sleep and use the shared fixtures. See tests/README.md."""

import pathlib
import re
import unittest

SELF = pathlib.Path(__file__).resolve()
TESTS = SELF.parents[1]
# These directories hold the programs and scripts of emulated hosts and guests.
EXEMPT = (TESTS / "system/host", TESTS / "system/xen")

CALL = (r"\b(sleep(_for|_until)?|usleep|(clock_)?nanosleep|waitForTimeout)\("
        r"|\bpoll\((nullptr|NULL)|\bsetTimeout\(.*, *\w+\)")
COMMAND = r"""\bsleep +["']?[0-9.$]"""
REASON = re.compile(r"\s*(//|#) Delay: \S")

# The names in support/programs.py, and the signs of a private copy of each.
FIXTURES = {
    "BUILD": r"environ\S*VXS_BUILD_DIR",
    "Daemon": r"--no-fork",
    "Etcd": r"--listen-client-urls",
    "free_port": r"getsockname\(",
    "import_recording": r"decompress.*fast-export",
    "run_vxs": r"""(?i:build) / "tools/vxs"|subprocess\.\w+\(\s*\[(VXS|"vxs")""",
    "wait_until": r"def wait_until\(|Delay: the polling interval",
}
# These files act on stubs or on machines that have their own namespaces, or start the daemon by a hot swap.
OWN_FIXTURES = {
    "integration/samples/host_sample.py": {"Daemon"},  # 0.1.0 and 0.2.0 start differently
    "integration/samples/samples_test.py": {"Daemon"},  # for a daemon that must not start
    "integration/tools/packaging/enable_test.py": {"Daemon"},
    "integration/tools/vxs/unrecorded_start_test.py": {"Daemon"},
    "mutants/workspace.py": {"Daemon"},  # the linker has an option of the same name
    "system/etcd/fake_system.py": {"wait_until"},
    "system/etcd/machines.py": {"Daemon", "wait_until"},
    "system/etcd/pacemaker_test.py": {"wait_until"},
    "system/etcd/pool_upgrade_test.py": {"Daemon"},
    "system/etcd/procedures/administrator.py": {"wait_until"},
}


def private_fixtures(text):
    return {name for name, pattern in FIXTURES.items() if re.search(pattern, text)}


def bare_sleeps(text, is_script):
    """Returns the numbers of the lines that sleep without a reason on the line above."""
    sleep = re.compile(f"{CALL}|{COMMAND}" if is_script else CALL)
    lines = ["", *text.split("\n")]
    return [number for number, line in enumerate(lines)
            if sleep.search(line) and not line.lstrip().startswith(("//", "#"))
            and not REASON.match(lines[number - 1])]


class Sleeps(unittest.TestCase):
    def test_detects_sleeps(self):
        for line in ("std::this_thread::sleep_for(5ms);", "::usleep(1);", "time.sleep(1)",
                     "until x; do sleep 0.1; done", "setTimeout(resolve, 200)"):
            self.assertEqual(bare_sleeps(line, True), [1], line)
            self.assertEqual(bare_sleeps(f"# Delay: paces the load.\n{line}", True), [], line)
        self.assertEqual(bare_sleeps("wait_until_asleep(pid);", True), [])

    def test_each_sleep_has_a_reason(self):
        found = []
        for path in sorted(TESTS.rglob("*")):
            if not path.is_file() or path == SELF or any(map(path.is_relative_to, EXEMPT)):
                continue
            data = path.read_bytes()
            is_script = path.suffix in (".sh", ".py", ".mjs") or data.startswith(b"#!")
            if is_script or path.suffix in (".c", ".cc", ".h", ".hh"):
                found += [f"{path}:{number}"
                          for number in bare_sleeps(data.decode(errors="replace"), is_script)]
        if found:
            self.fail("wait for a condition instead of sleeping (see tests/README.md):\n"
                      + "\n".join(found))


class Fixtures(unittest.TestCase):
    def test_detects_the_originals(self):
        self.assertEqual(private_fixtures((TESTS / "support/programs.py").read_text().replace("\n", " ")),
                         set(FIXTURES))

    def test_no_python_test_has_a_private_copy(self):
        for path in sorted(set(TESTS.rglob("*.py")) - {SELF, TESTS / "support/programs.py"}):
            if not any(map(path.is_relative_to, EXEMPT)):
                name = str(path.relative_to(TESTS))
                with self.subTest(name):
                    self.assertEqual(private_fixtures(path.read_text()) - OWN_FIXTURES.get(name, set()), set(),
                                     "use tests/support/programs.py")


if __name__ == "__main__":
    unittest.main()
