#!/usr/bin/python3
"""Unit tests for result evaluation, listing comparison and archives. No emulator is needed."""

import runpy
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))
sys.dont_write_bytecode = True

# pylint: disable=wrong-import-position
from harness import archive, listing, markers, packages

HERE = Path(__file__).resolve().parent


def console(text):
    return [line.strip() for line in text.strip().splitlines()]


class EvaluateTest(unittest.TestCase):
    scenarios = [
        markers.Scenario("dom0", Path("dom0.sh"), ("xl-list",)),
        markers.Scenario("kill9", Path("kill9.sh"), ("killed", "same-store")),
    ]
    passing_log = console(
        """
        @vxs 1.00 begin dom0
        Name   ID
        @vxs 1.50 check xl-list ok (0.4 s)
        @vxs 2.00 end dom0
        @vxs 2.10 begin kill9
        @vxs 3.00 check killed ok (0.1 s)
        [    3.1] something from the kernel @vxs 4.00 check same-store ok (0.5 s)
        @vxs 5.00 end kill9
        @vxs 5.10 done
        """
    )

    def reasons(self, lines, run_error=None):
        return [verdict.reasons for verdict in markers.evaluate(self.scenarios, lines, run_error)]

    def without(self, text):
        return [line for line in self.passing_log if text not in line]

    def test_complete_log_passes(self):
        self.assertEqual(self.reasons(self.passing_log), [[], []])

    def test_times_are_dom0_uptime(self):
        verdict = markers.evaluate(self.scenarios, self.passing_log)[1]
        self.assertEqual((verdict.begin, verdict.end), (2.1, 5.0))

    def test_failed_check_fails_only_its_scenario(self):
        lines = [line.replace("same-store ok", "same-store FAILED") for line in self.passing_log]
        self.assertEqual(self.reasons(lines), [[], ["same-store failed (0.5 s)"]])

    def test_missing_check_fails(self):
        self.assertEqual(self.reasons(self.without("killed")), [[], ["killed was not reported"]])

    def test_undeclared_check_fails(self):
        lines = [line.replace("check killed", "check kild") for line in self.passing_log]
        self.assertEqual(
            self.reasons(lines)[1], ["killed was not reported", "kild is not declared"]
        )

    def test_duplicate_check_fails(self):
        lines = self.passing_log[:6] + self.passing_log[5:]
        self.assertEqual(self.reasons(lines)[1], ["killed was reported 2 times"])

    def test_missing_begin_or_end_marker_fails(self):
        self.assertEqual(self.reasons(self.without("end kill9"))[1], ["did not finish"])
        self.assertEqual(self.reasons(self.without("begin kill9"))[1], ["did not start"])

    def test_incomplete_run_fails_even_if_all_scenarios_passed(self):
        self.assertEqual(
            self.reasons(self.without("done"), "timed out after 300 s")[1],
            ["timed out after 300 s"],
        )
        self.assertEqual(len(self.reasons(self.without("done"))[1]), 1)

    def test_empty_log_fails_all_scenarios(self):
        self.assertTrue(all(self.reasons([])))

    def test_extracts_text_by_name(self):
        lines = console("@vxs-text a one\nnoise\n@vxs-text b other\n@vxs-text a two words")
        self.assertEqual(markers.extract_text(lines, "a"), ["one", "two words"])


class StockDaemonTest(unittest.TestCase):
    def test_detects_state_loss_of_c_xenstored_after_kill9(self):
        scenario = markers.Scenario.load(HERE / "dom0/scenarios/kill9.sh")
        lines = (HERE / "golden/kill9-stock.console").read_text("utf-8").splitlines()
        reasons = "\n".join(markers.evaluate([scenario], lines)[0].reasons)
        for name in ("same-store", "pending-request-completed", "old-watch-fires", "xl-list"):
            self.assertIn(f"{name} failed", reasons)
        for name in ("guest", "killed", "daemon-restarted"):
            self.assertNotIn(f"{name} failed", reasons)


class ScenarioTest(unittest.TestCase):
    def test_scenarios_report_only_declared_checks(self):
        for script in (HERE / "dom0/scenarios").glob("*.sh"):
            scenario = markers.Scenario.load(script)
            self.assertTrue(scenario.checks, script)
            self.assertEqual(len(set(scenario.checks)), len(scenario.checks), script)
            for line in script.read_text("utf-8").splitlines():
                if line.startswith("check "):
                    self.assertIn(line.split()[1], scenario.checks, script)

    def test_daemon_specific_checks_apply_only_to_that_daemon(self):
        with tempfile.NamedTemporaryFile("w", suffix=".sh") as file:
            file.write("# checks: first\n# checks with vxs: restart\n# checks: last\n")
            file.flush()
            script = Path(file.name)
            self.assertEqual(
                markers.Scenario.load(script, "vxs").checks, ("first", "restart", "last")
            )
            self.assertEqual(markers.Scenario.load(script, "c").checks, ("first", "last"))

    def test_full_list_is_complete_and_ci_list_has_same_order(self):
        run = runpy.run_path(str(HERE / "run"))
        scripts = [script.stem for script in (HERE / "dom0/scenarios").glob("*.sh")]
        domain = run["store_domain"]
        domain_only = [name for name in domain.FULL if name.startswith(domain.PREFIX)]
        listed = ["dom0", *run["FULL"], *run["MEASUREMENTS"], run["PVH_DOM0"], domain.START, *domain_only]
        self.assertCountEqual(listed, scripts)
        self.assertEqual(run["CI"], [name for name in run["FULL"] if name in run["CI"]])

    def test_only_the_stub_domain_gets_its_own_boot(self):
        split = runpy.run_path(str(HERE / "run"))["split_into_boots"]
        dom0, stub, grub = (markers.Scenario(name, None, ()) for name in ("dom0", "stub-domain", "grub"))
        self.assertEqual(split([dom0, stub, grub]), [[dom0, grub], [dom0, stub]])
        for scenarios in ([dom0], [dom0, stub], [dom0, grub]):
            self.assertEqual(split(scenarios), [scenarios])

    def test_probe_reports_checks_declared_by_guest_scenario(self):
        probe = (HERE / "guest/probe.c").read_text("utf-8")
        for name in markers.Scenario.load(HERE / "dom0/scenarios/guest.sh").checks[3:-2]:
            self.assertIn(f'report("{name}"', probe)


class ListingTest(unittest.TestCase):
    uuid = "6e1f5a5e-0000-4000-8000-0123456789ab"

    def normalise(self, line, domid="7"):
        return listing.normalise([line], domid, f"/vm/{self.uuid}")

    def test_replaces_domid_in_paths_permissions_and_values(self):
        self.assertEqual(
            self.normalise('/local/domain/7/backend = "/local/domain/0/backend/vbd/7/7"   (n7,r0)'),
            ["/local/domain/<domid>/backend = /local/domain/0/backend/vbd/<domid>/7 (n<domid>,r0)"],
        )

    def test_replaces_value_that_is_the_domid(self):
        self.assertEqual(
            self.normalise('/local/domain/0/backend/vbd/7/51712/frontend-id = "7"   (n0)'),
            ["/local/domain/0/backend/vbd/<domid>/51712/frontend-id = <domid> (n0)"],
        )

    def test_keeps_other_numbers(self):
        self.assertEqual(
            self.normalise('/local/domain/77/cpu/7 = "7"   (n77)'),
            ["/local/domain/77/cpu/7 = 7 (n77)"],
        )

    def test_replaces_uuids_and_volatile_values(self):
        self.assertEqual(
            self.normalise(f'/vm/{self.uuid}/start_time = "123.45"   (n0)'),
            ["/vm/<uuid>/start_time = <volatile> (n0)"],
        )

    def test_reports_different_permission_value_or_path(self):
        golden = ["/a = 1 (n0)", "/b = 1 (n0)", "/c = 1 (n0)"]
        actual = ["/a = 1 (n0,r7)", "/b = 2 (n0)", "/d = 1 (n0)"]
        self.assertEqual(len(listing.compare(golden, actual, set())), 6)
        self.assertEqual(listing.compare(golden, golden, set()), [])

    def test_intended_difference_matches_only_its_sign_and_path(self):
        allowed = {("+", "/d")}
        self.assertEqual(listing.compare([], ["/d = 1 (n0)"], allowed), [])
        self.assertEqual(listing.compare(["/d = 1 (n0)"], [], allowed), ["- /d = 1 (n0)"])

    def test_intended_difference_requires_reason(self):
        with tempfile.NamedTemporaryFile("w", suffix=".list") as file:
            file.write("# comment\n\nvxs: + /tool/x | first reason\nocaml: - /y | other\n")
            file.flush()
            self.assertEqual(
                listing.load_intended_differences(file.name, "vxs"), {("+", "/tool/x")}
            )
            file.write("vxs: + /without/reason\n")
            file.flush()
            with self.assertRaises(ValueError):
                listing.load_intended_differences(file.name, "vxs")

    def test_golden_files_are_well_formed(self):
        golden = (HERE / "golden/store.listing").read_text("utf-8").splitlines()
        self.assertEqual(golden, sorted(golden))
        self.assertIn("/local/domain/<domid>/device/vbd/51712/state = 4 (n<domid>,r0)", golden)
        for daemon in ("c", "ocaml", "vxs"):
            listing.load_intended_differences(HERE / "golden/intended-differences", daemon)


def member_names(image):
    """Yields the member names of a cpio archive."""
    offset = 0
    while offset < len(image):
        assert image[offset:offset + 6] == b"070701", offset
        size, name_size = (
            int(image[offset + field:offset + field + 8], 16) for field in (54, 94)
        )
        yield image[offset + 110:offset + 110 + name_size - 1].decode()
        offset += (110 + name_size + 3) // 4 * 4 + (size + 3) // 4 * 4


class ArchiveTest(unittest.TestCase):
    def test_adds_program_with_its_libraries_under_usr(self):
        with tempfile.TemporaryDirectory() as scratch:
            root_fs = archive.Archive(packages.PackageTree(Path(scratch)))
            for name in ("lib", "lib64"):
                root_fs.directory(f"/usr/{name}")
                root_fs.link(f"/{name}", f"usr/{name}")
            root_fs.add("/bin/sh", "/bin/shell", 0o755)
            root_fs.text("/etc/odd", "xyz")
            image = Path(scratch) / "out.cpio"
            root_fs.write(image)
            names = list(member_names(image.read_bytes()))
            self.assertEqual(names[-1], "TRAILER!!!")
            self.assertIn("usr/bin/shell", names)
            self.assertIn("usr/lib/x86_64-linux-gnu/libc.so.6", names)
            self.assertTrue(any(name.startswith("usr/lib64/ld-") for name in names))
            self.assertIn("etc/odd", names)


if __name__ == "__main__":
    unittest.main()
