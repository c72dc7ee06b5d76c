"""Tests vxenstored-enable, vxenstored-disable and launch on hosts that consist of stubs in a directory.

tests/system/packages/lifecycle tests them with real daemons. $VXS_BASH selects the shell, such as a
build of the bash 4.2 that XCP-ng 8 has. The Debian hosts use /bin/sh.
"""

import os
import re
import shutil
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[4]
DROP_IN = "etc/vxenstored/vxenstored.d/00-enable.toml"
SETTINGS = "etc/sysconfig/xencommons"
DUMP = "run/xenstored/state_dump"
DISABLE = "vxenstored-disable"


class Host(unittest.TestCase):
    """The file `running` holds the path of the running daemon. Each live update runs the file `swap`."""

    shell = [shutil.which("sh")]

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name, source in {"vxenstored-enable": "tools/packaging/vxenstored-enable",
                             DISABLE: "tools/packaging/vxenstored-disable", "launch": "systemd/launch",
                             "usr/lib/vxenstored/host.sh": "tools/packaging/host.sh"}.items():
            self.write(name, self.relocate((SOURCE / source).read_text()))
        self.write("sys/hypervisor/version/major", "4\n")
        self.write("sys/hypervisor/version/minor", "20\n")
        self.write("proc/xen/capabilities", "control_d\n")
        self.program("usr/lib/vxenstored/create-users", ": >users")
        self.program("usr/sbin/vxenstored", '[ "$1" != --no-fork ] || echo "$@"  # DIRECTORY_PART')
        self.program("bin/id", "echo 0")
        self.program("swap", 'echo "$1" >running')
        for tool in "awk cat grep ln mkdir mv readlink rm rmdir sed tail timeout".split():
            (self.root / "bin" / tool).symlink_to(shutil.which(tool))

    def relocate(self, text):
        return re.sub(r"(?<![\w}])/(etc|proc|run|sys|usr)/", rf"{self.root}\g<0>", text)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def program(self, name, text=""):
        self.write(name, f"#!/bin/sh\n{self.relocate(text)}\n").chmod(0o755)

    def read(self, name):
        return (self.root / name).read_text()

    def install_clients(self, directory):
        self.program(f"{directory}/xenstore-read", """[ -e running ] || exit 1
            [ "$1" != /tool/xenstored ] || grep 'oxenstored$' running || :""")
        self.program(f"{directory}/xenstore-control", """case $1 in
            live-update) shift; exec ./swap "$@" ;;
            vxs-status) grep -qs 'vxenstored$' running && echo '"version":' ;;
        esac""")

    def start(self, daemon):
        self.write("running", f"{self.root}/{daemon}\n")

    def assert_running(self, daemon):
        self.assertEqual(self.read("running"), f"{self.root}/{daemon}\n")

    def run_script(self, *arguments, name="vxenstored-enable", status=0):
        result = subprocess.run(
            [*self.shell, name, *arguments], cwd=self.root, env={"PATH": f"{self.root}/bin"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            timeout=300, check=False)
        self.assertEqual(result.returncode, status, result.stdout)
        self.assertNotRegex(result.stdout, r"(line|:) \d+: ")
        return result.stdout.replace(str(self.root), "")

    def snapshot(self, directory=""):
        return {path: os.readlink(path) if path.is_symlink() else path.is_file() and path.read_text()
                for path in (self.root / directory).rglob("*")}

    def expect_refusal(self, reason, daemons, *arguments, name="vxenstored-enable"):
        """Expects a failure that describes the daemons and changes no file, and returns its output."""
        before = self.snapshot()
        output = self.run_script(*arguments, name=name, status=1)
        self.assertIn(reason, output)
        self.assertIn(f"\n{name}: {daemons}\n", output)
        self.assertEqual(self.snapshot(), before)
        return output


class DebianHost(Host):
    """A host with dpkg and systemd, on which each test installs Xen."""

    ALL_C = "C xenstored is running, and C xenstored will start at boot"
    ALL_OURS = "vxenstored is running, and vxenstored will start at boot"
    XENCOMMONS = "etc/default/xencommons"

    def setUp(self):
        super().setUp()
        self.write("diversions", "")
        self.program("bin/dpkg-divert", """for path; do :; done
            case $* in
              --list*) sed 's/.*/diversion of & to &.distrib by vxenstored/' diversions ;;
              *--add*) [ ! -e conflict ] || exit 2
                case $* in *--test*) ;; *) grep -qx "$path" diversions || echo "$path" >>diversions ;; esac ;;
              *--remove*) sed -i "\\|^$path$|d" diversions; [ ! -e "$path.distrib" ] || mv "$path.distrib" "$path" ;;
            esac""")
        self.write("run/systemd/system/.keep", "")
        self.program("bin/systemctl", """case $* in
              --version) echo systemd 252 ;;
              *is-enabled*) [ ! -e masked ] || echo masked; [ -e enabled ] ;;
              *is-active*) [ -e active ] ;;
              *disable*) rm enabled ;;
              *enable*) : >enabled ;;
              start*) [ ! -e broken-unit ] && : >active ;;
            esac""")
        self.program("bin/sleep")

    def install_package(self, version="4.20"):
        self.program("etc/init.d/xen")
        self.write("etc/rc2.d/S01xen", "")
        self.write("etc/default/xen", "XENSTORED_ARGS=--from-debian\n")
        for name in "xenstored", "oxenstored":
            self.program(f"usr/lib/xen-{version}/bin/{name}")
        self.install_clients("bin")

    def install_source(self, prefix="usr/local", settings=XENCOMMONS, default="xenstored"):
        self.write(settings, "XENSTORED_ARGS=--from-source\n")
        self.program("etc/xen/scripts/launch-xenstore",
                     f"XENSTORED={self.root}/{prefix}/sbin/{default}\ntest -f /{settings} && . /{settings}")
        self.write("etc/xen/scripts/hotplugpath.sh",
                   f'sbindir="{self.root}/{prefix}/sbin"\nbindir="{self.root}/{prefix}/bin"\n')
        for name in "xenstored", "oxenstored":
            self.program(f"{prefix}/sbin/{name}")
        self.install_clients("bin" if prefix == "usr" else f"{prefix}/bin")
        self.start(f"{prefix}/sbin/{default}")

    def check_round_trip(self, stock, launch):
        """Enables and disables vxenstored. The unit must start it in between, with these arguments."""
        before = self.snapshot("etc"), self.snapshot("usr")
        self.run_script("--check", name="launch", status=1)
        for _ in range(2):
            self.assertIn("vxenstored is running and will start at boot", self.run_script())
        self.assert_running("usr/sbin/vxenstored")
        self.assertTrue((self.root / "enabled").exists())
        self.run_script("--check", name="launch")
        self.assertEqual(self.run_script(name="launch"), f"--no-fork {launch}\n")
        self.run_script(name=DISABLE)
        self.assert_running(stock)
        self.run_script("--check", name="launch", status=1)
        self.assertFalse((self.root / "enabled").exists())
        for old, new in zip(before, (self.snapshot("etc"), self.snapshot("usr"))):
            self.assertEqual(*({path: text for path, text in files.items() if text} for files in (old, new)))

    def check_source_build(self, prefix="usr/local"):
        self.check_round_trip(f"{prefix}/sbin/xenstored", "--from-source --pid-file /run/xen/xenstored.pid")

    def check_package(self):
        self.start("usr/lib/xen-4.20/bin/oxenstored")
        self.check_round_trip("usr/lib/xen-4.20/bin/xenstored", "--from-debian --pid-file /run/xenstore.pid")

    def test_package(self):
        self.install_package()
        self.check_package()

    def test_package_with_leftovers_of_a_source_build(self):
        self.install_source()
        self.install_package()
        self.check_package()

    def test_source_build_with_the_default_prefix(self):
        self.install_source(default="oxenstored")
        self.check_source_build()

    def test_source_build_in_usr(self):
        self.install_source("usr", SETTINGS)
        self.check_source_build("usr")

    def test_source_build_with_another_prefix_and_a_stale_settings_file(self):
        self.write(SETTINGS, "XENSTORED_ARGS=--stale\n")
        self.install_source("opt/xen", default="oxenstored")
        self.check_source_build("opt/xen")

    def test_source_build_after_the_package_was_removed(self):
        self.install_package()
        (self.root / "etc/init.d/xen").chmod(0o644)
        self.install_source()
        self.check_source_build()

    def test_source_build_beside_a_package_of_another_version(self):
        self.install_package("4.17")
        self.program("bin/xenstore-control", "exit 127")
        self.program("usr/lib/xen-common/bin/xen-utils-wrapper")
        (self.root / "usr/sbin/xenstored").symlink_to("../lib/xen-common/bin/xen-utils-wrapper")
        self.install_source()
        self.check_source_build()

    def test_source_build_beside_a_disabled_package(self):
        self.install_package()
        (self.root / "etc/rc2.d/S01xen").rename(self.root / "etc/rc2.d/K01xen")
        self.install_source()
        self.check_source_build()

    def test_source_build_without_systemd_and_with_empty_settings(self):
        shutil.rmtree(self.root / "run/systemd")
        self.install_source()
        self.write(self.XENCOMMONS, "")
        self.run_script()
        self.assertIn(f"\nXENSTORED={self.root}/usr/sbin/vxenstored\n", self.read(self.XENCOMMONS))
        self.assertFalse((self.root / "enabled").exists())

    def test_source_build_that_is_switched_but_not_configured(self):
        self.install_source()
        self.start("usr/sbin/vxenstored")
        self.check_source_build()

    def test_disable_also_restores_the_launcher_of_another_xen(self):
        self.install_package("4.17")
        self.run_script("--next-boot")
        self.assertTrue((self.root / "usr/lib/xen-4.17/bin/oxenstored").is_symlink())
        self.install_source()
        self.run_script(name=DISABLE)
        self.assertEqual(self.read("diversions"), "")
        self.assertEqual(self.read("usr/lib/xen-4.17/bin/oxenstored"), "#!/bin/sh\n\n")

    def test_copies_quotas_only_if_the_source_build_starts_oxenstored(self):
        self.write("etc/xen/oxenstored.conf", "quota-maxentity = 8192\n")
        for default in "xenstored", "oxenstored":
            self.install_source(default=default)
            self.assertEqual("quota.nodes = 8192" in self.run_script(), default == "oxenstored")

    def test_switches_after_next_boot_has_replaced_oxenstored(self):
        self.install_package()
        self.start("usr/lib/xen-4.20/bin/oxenstored")
        self.run_script("--next-boot")
        self.run_script()
        self.assert_running("usr/sbin/vxenstored")

    def test_returns_to_the_binary_of_the_replaced_process(self):
        self.install_source()
        self.program("home/xenstored")
        self.write("run/xen/xenstored.pid", "77\n")
        (self.root / "proc/77").mkdir()
        (self.root / "proc/77/exe").symlink_to(f"{self.root}/home/xenstored (deleted)")
        self.program("swap", 'readlink /run/xenstored/previous-daemon >link; echo "$1" >running')
        self.run_script()
        self.assertEqual(self.read("link"), f"{self.root}/home/xenstored\n")
        (self.root / "proc/77/exe").unlink()
        self.run_script(name=DISABLE)
        self.assert_running("home/xenstored")

    def test_records_the_c_xenstored_of_the_running_version(self):
        self.install_package()
        self.install_package("4.21")
        self.start("usr/lib/xen-4.20/bin/xenstored")
        self.run_script()
        self.assertIn("xen-4.20", os.readlink(self.root / "run/xenstored/previous-daemon"))

    def test_reports_why_c_xenstored_has_resumed(self):
        self.install_source()
        self.program("swap", "printf 'no space\\nfor the journal\\n' >/run/xenstored/takeover-error")
        self.assertIn(f"no space\nfor the journal\nvxenstored-enable: {self.ALL_C}\n", self.run_script(status=1))
        self.assertFalse((self.root / "run/xenstored/takeover-error").exists())

    def test_reports_a_blocking_transaction_rather_than_an_old_failure(self):
        self.install_source()
        self.write("run/xenstored/takeover-error", "no space\n")
        self.program("swap", "printf 'Domains with long running transactions:\\nDomain 3: 60 s\\n' >&2; exit 3")
        output = self.run_script(status=1)
        self.assertIn(f"Domain 3: 60 s\nvxenstored-enable: {self.ALL_C}\n", output)
        self.assertNotIn("no space", output)

    def test_reports_the_daemons_after_a_late_failure(self):
        self.install_source()
        self.write("broken-unit", "")
        self.assertIn(self.ALL_OURS, self.run_script(status=1))
        self.program("swap", "exit 3")
        self.assertIn(self.ALL_OURS, self.run_script(status=1))
        self.program("swap", "rm running")
        self.assertIn("no daemon is responding, and vxenstored will start at boot", self.run_script(status=1))

    def test_dry_run_prints_the_plan_and_changes_nothing(self):
        self.install_source()
        for name, plan in (("vxenstored-enable", "would replace C xenstored with /usr/sbin/vxenstored"),
                           (DISABLE, "would replace vxenstored with /usr/local/sbin/xenstored")):
            before = self.snapshot()
            output = self.run_script("--dry-run", name=name)
            self.assertIn(plan, output)
            self.assertIn("would change /etc/default/xencommons\n", output)
            self.assertEqual(self.snapshot(), before)
            self.assertEqual(self.run_script("--other-daemon", name="launch"),
                             "" if name == DISABLE else "/usr/local/sbin/xenstored\n")
            self.assertRegex(self.run_script(name=name), "is running,? and .*will start at boot")

    def test_refuses_settings_that_cut_off_the_clients(self):
        self.install_source()
        for setting, reason in ("socket = /other", "the clients use"), ("xen = off", "guests would lose"):
            self.program("usr/sbin/vxenstored", f"echo 'file:1: {setting}'")
            for arguments in [], ["--dry-run"]:
                self.expect_refusal(reason, self.ALL_C, *arguments)

    def test_refuses_a_c_xenstored_that_does_not_load(self):
        self.install_source()
        self.run_script()
        self.program("usr/local/sbin/xenstored", "echo no libxengnttab >&2; exit 127")
        self.expect_refusal("does not run: no libxengnttab", self.ALL_OURS, name=DISABLE)
        self.write("usr/local/sbin/xenstored", "")
        self.expect_refusal("is empty", self.ALL_OURS, "--dry-run", name=DISABLE)

    def test_names_the_domain_that_blocks_oxenstored(self):
        self.install_source(default="oxenstored")
        self.program("swap", """case $3 in 3) : >expired ;; esac
            if [ -e expired ]; then echo 'D47: 0 tx'; else echo BUSY; fi; exit 3""")
        self.assertIn("oxenstored is waiting for domain 47", self.run_script(status=1))

    def test_interruption_awaits_the_outcome_of_the_request(self):
        self.install_source(default="oxenstored")
        self.program("swap", 'kill $$ "$(cat script-pid)"; echo "$1" >running')
        self.write("traced", "echo $$ >script-pid; . ./vxenstored-enable")
        self.assertIn("interrupted\ntraced: vxenstored is running", self.run_script(name="traced", status=1))

    def test_reload_fails_if_the_loaded_file_was_deleted(self):
        self.install_source()
        self.program("bin/vxs", """echo '{"config_main_file":"/etc/main.toml"}'""")
        self.assertIn("/etc/main.toml was deleted", self.run_script("--check-config", name="launch", status=1))
        self.write("etc/main.toml", "")
        self.run_script("--check-config", name="launch")

    def test_refuses_without_xen(self):
        daemons = "no daemon is responding, and "
        self.expect_refusal("found neither",
                            daemons + "the default daemon of the host's boot scripts, if any, will start at boot")
        self.program("etc/init.d/xen")
        self.expect_refusal("Xen is not installed",
                            daemons + "/usr/lib/xen-4.20/bin/xenstored is selected to start at boot, but is missing")

    def test_refuses_what_it_cannot_configure(self):
        self.install_source()
        self.write("etc/qubes-release", "")
        for obstacle, reason in {
            "etc/vxenstored": "cannot write /etc/vxenstored/",
            "etc/systemd/system/oxenstored.service.d": "cannot write /etc/systemd/system/oxenstored",
            "etc/systemd/system/multi-user.target.wants": "cannot write /etc/systemd/system/multi-user",
            "run/xenstored": "cannot write /run/xenstored/previous-daemon",
            "masked": "is masked",
        }.items():
            path = self.write(obstacle, "")
            self.expect_refusal(reason, self.ALL_C)
            path.unlink()
        self.program("usr/sbin/vxenstored", "echo unknown key >&2; false")
        self.expect_refusal("unknown key", self.ALL_C)

    def test_refuses_what_it_cannot_divert(self):
        self.install_package()
        self.start("usr/lib/xen-4.20/bin/xenstored")
        self.write("conflict", "")
        self.expect_refusal("cannot divert", "C xenstored is running, and oxenstored will start at boot")
        self.program("usr/local/sbin/oxenstored")
        self.write("etc/default/xen", f"XENSTORED={self.root}/usr/local/sbin/oxenstored\n")
        self.expect_refusal("selects a different daemon", "C xenstored is running, and oxenstored will start at boot")

    def test_refuses_without_a_way_back(self):
        self.install_source(default="oxenstored")
        (self.root / "usr/local/sbin/xenstored").unlink()
        self.start("usr/local/sbin/xenstored")
        self.expect_refusal("its binary is missing", "C xenstored is running, and oxenstored will start at boot")
        self.start("gone/oxenstored")
        self.expect_refusal("/gone/oxenstored is missing", "oxenstored is running, and oxenstored will start at boot")
        self.start("usr/local/sbin/oxenstored")
        self.run_script()
        self.expect_refusal("it is not installed", self.ALL_OURS, name=DISABLE)

    def test_disable_refuses_what_it_cannot_restore(self):
        self.install_source()
        self.run_script()
        drop_in = self.root / "etc/systemd/system/oxenstored.service.d/vxenstored.conf"
        drop_in.unlink()
        drop_in.mkdir()
        self.expect_refusal("cannot write", self.ALL_OURS, name=DISABLE)

    def test_refuses_a_daemon_that_it_cannot_query(self):
        self.install_source()
        self.run_script()
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(f"{self.root}/run/xenstored/socket")
        for client, status, running in (("control", 127, "cannot determine which daemon is running"),
                                        ("read", 127, "cannot determine which daemon is running"),
                                        ("read", 1, "no daemon is responding")):
            self.program(f"usr/local/bin/xenstore-{client}", f"exit {status}")
            for name in "vxenstored-enable", DISABLE:
                self.expect_refusal("--next-boot", f"{running}, and vxenstored will start at boot", name=name)
        self.run_script("--next-boot", name=DISABLE)


class XapiHost(Host):
    shell = [shutil.which(os.environ.get("VXS_BASH", "bash")), "--posix"]

    def setUp(self):
        super().setUp()
        self.write("etc/xensource-inventory", "")
        self.write("etc/xen/oxenstored.conf", "quota-maxentity = 8192\n")
        self.program("xapi/oxenstored", "# DIRECTORY_PART")
        self.program("xen/oxenstored")
        self.install_clients("bin")

    def boot(self, origin):
        self.start(f"{origin}/oxenstored")
        self.write(SETTINGS, f'XENSTORED="{self.root}/{origin}/oxenstored"\n')

    def test_matches_the_replaced_daemon_also_when_run_again(self):
        for origin in "xen", "xapi":
            self.boot(origin)
            settings = self.read(SETTINGS)
            for arguments in ["--next-boot"], [], []:
                self.run_script(*arguments)
                if origin == "xapi":
                    self.start("usr/sbin/vxenstored")  # a reboot
                self.assertEqual("large-directory-replies" in self.read(DROP_IN), origin == "xen")
                self.assertIn("quota.nodes = 8192", self.read(DROP_IN))
            self.run_script("--next-boot", name=DISABLE)
            self.assertEqual(self.read(SETTINGS), settings)

    def test_removes_a_setting_that_is_no_longer_needed(self):
        (self.root / "xapi/oxenstored").rename(self.root / "usr/sbin/oxenstored")
        self.start("usr/sbin/vxenstored")
        self.write(SETTINGS, f"XENSTORED={self.root}/usr/sbin/vxenstored\n")
        drop_in = self.write(DROP_IN, "large-directory-replies = true  # required by xapi\n")
        self.run_script()
        self.assertFalse(drop_in.exists())

    def test_refuses_to_replace_xapis_daemon(self):
        self.boot("xapi")
        output = self.expect_refusal("xapi's own oxenstored",
                                     "oxenstored is running, and oxenstored will start at boot")
        self.assertIn("hint: run 'vxenstored-enable --next-boot'", output)
        self.run_script("--next-boot")
        self.expect_refusal("xapi's own oxenstored", "oxenstored is running, and vxenstored will start at boot")

    def test_reports_that_no_daemon_remains(self):
        self.boot("xen")
        self.program("swap", "rm running; false")
        self.assertRegex(self.run_script(status=1), "no daemon is responding, and oxenstored will .*\n.*vxs status")

    def prepare_rollback(self, live_update):
        """Enables vxenstored. The next live update runs the given shell commands."""
        self.boot("xen")
        self.run_script()
        (self.root / DUMP).parent.mkdir(parents=True)
        self.program("usr/sbin/xenstored")
        self.program("bin/xenstore-exists", "false")
        self.program("bin/vxs", f"echo vxs import --replace {DUMP}")
        self.program("swap", live_update)

    def expect_failed_rollback(self, message):
        settings = self.read(SETTINGS)
        self.assertIn(message, self.run_script(name=DISABLE, status=1))
        self.assertEqual(self.read(SETTINGS), settings)

    def test_rollback_detects_that_c_xenstored_has_exited(self):
        self.prepare_rollback(f": >{DUMP}; rm running")
        self.expect_failed_rollback("did not load the store")
        self.expect_failed_rollback("has left the store")
        self.boot("xen")
        self.assertIn("has left the store", self.run_script(status=1))

    def test_rollback_detects_an_empty_restart(self):
        self.prepare_rollback(f": >{DUMP}")
        self.expect_failed_rollback("did not load the store")
        self.expect_failed_rollback("has left the store")

    def test_rollback_discards_only_the_transactions_of_guests(self):
        self.prepare_rollback('if [ "$1" = -F ]; then echo C >running; else cat refusal; false; fi')
        refusal = "Domains with long running transactions:\nDomain 10: 60 s"
        self.write("refusal", refusal + "\nDomain 0: 60 s")
        self.expect_failed_rollback("nothing was changed")
        self.write("refusal", refusal)
        self.assertIn("Domain 10", self.run_script(name=DISABLE))

    def test_rollback_discards_overlapping_transactions(self):
        self.prepare_rollback('if [ "$1" = -F ]; then echo C >running; else echo Overlapping transactions; false; fi')
        self.assertIn("discarding", self.run_script(name=DISABLE))


if __name__ == "__main__":
    unittest.main()
