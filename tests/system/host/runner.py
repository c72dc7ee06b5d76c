"""The parts that `run` and `record` share: the scenario format, snapshots and common options."""

import os
import platform
import re
import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from harness.errors import SetupError
from machine import HostError, Machine, prepare_image

ROOT = Path(__file__).resolve().parents[3]
RELEASES = {"12": "bookworm", "13": "trixie"}
START = time.monotonic()


def report(text):
    minutes, seconds = divmod(int(time.monotonic() - START), 60)
    print(f"[{minutes:2}:{seconds:02}] {text}\n", end="", flush=True)  # One write, for threads.


@dataclass
class Scenario:
    """A script in scenarios/. README.md describes the format."""

    name: str
    summary: str
    after: str | None  # The scenario whose final state this one starts from.
    steps: list  # Pairs of an action (None for the first step) and the script that follows it.

    @staticmethod
    def load(path, actions=Machine.ACTIONS):
        text = path.read_text("utf-8")
        after = re.search(r"^# after: (\S+)$", text, re.MULTILINE)
        parts = [None, *re.split(r"^#: (.*)$", text, flags=re.MULTILINE)]
        for action in parts[2::2]:
            if not re.fullmatch(actions, action):
                raise SetupError(f"{path}: invalid action '{action}': expected {actions}")
        return Scenario(path.stem, text.splitlines()[0].removeprefix("# "), after and after[1],
                        list(zip(parts[::2], parts[1::2])))


class Runner:
    """Runs scenarios on a Machine or a Pool.

    `files` maps names below /test in dom0 to local paths, and must include lib.sh. The scenarios
    named in `resumable` do not run if an earlier run left their snapshot.
    """

    def __init__(self, machine, scenarios, files, resumable, timeout):
        self._machine, self._scenarios, self._files = machine, scenarios, files
        self._resumable, self._timeout = resumable, timeout
        self._state = None  # The scenario whose final state the machine is in.
        self.results = {}  # The outcome of each scenario that was needed.

    def ensure_passed(self, name):
        """Runs the scenario, and those that it starts from, unless they have already run."""
        if name not in self.results:
            scenario = self._scenarios[name]
            if name in self._resumable and self._machine.has_snapshot(name):
                self.results[name] = "resumed"
            elif scenario.after and not self.ensure_passed(scenario.after):
                self.results[name] = "not run"
            else:
                self.results[name] = "passed" if self._run(scenario) else "FAILED"
        return self.results[name] in ("passed", "resumed")

    def _run(self, scenario):
        report(f"== {scenario.name}: {scenario.summary}")
        machine, timeout = self._machine, self._timeout
        state, self._state = self._state, None
        try:
            if not scenario.after:
                machine.power_on(timeout)
            elif state != scenario.after:
                machine.load_snapshot(scenario.after)
            self._copy_files(scenario)
            for index, (action, _) in enumerate(scenario.steps):
                if action:
                    report(f"-- {action}")
                    machine.perform(action, timeout)
                if machine.run(f". /test/lib.sh; . /test/step{index}.sh", timeout) != 0:
                    machine.run(". /test/lib.sh; diagnose", timeout)
                    return False
            if any(other.after == scenario.name for other in self._scenarios.values()):
                machine.save_snapshot(scenario.name)
        except HostError as error:
            report(f"{error}; see {machine.console}")
            return False
        self._state = scenario.name
        return True

    def _copy_files(self, scenario):
        files = dict(self._files)
        for index, (_, script) in enumerate(scenario.steps):
            path = files[f"step{index}.sh"] = self._machine.work / f"step{index}.sh"
            path.write_text(script, "utf-8")
        self._machine.copy_files(files, self._timeout)


def add_common_options(parser, timeout):
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vxenstored-host"
    parser.add_argument("--debian", choices=RELEASES, action="append",
                        help="use this Debian release (default: all)")
    parser.add_argument("--package", type=Path, metavar="FILE",
                        help="use this package, built for the one --debian release (default: build one)")
    parser.add_argument("--resume", action="store_true",
                        help="start from the snapshots of the previous run where possible")
    parser.add_argument("--timeout", type=int, default=timeout, metavar="SECONDS",
                        help="limit each boot and each step of a scenario (default: %(default)s)")
    parser.add_argument("--cache", type=Path, default=cache, metavar="DIR",
                        help="keep images, snapshots and logs in DIR (default: %(default)s)")


def run_tool(description, *command):
    if subprocess.run(command, cwd=ROOT, check=False).returncode != 0:
        raise SetupError(f"cannot {description}")


def prepare_tools(arguments):
    if arguments.package and len(arguments.debian or RELEASES) != 1:
        raise SetupError("--package requires one --debian option, with the package's release")
    if os.geteuid() != 0:
        raise SetupError("must be run as root")
    run_tool("install QEMU and the other tools", "bash", "-c",
             '. tools/dev/packages.sh && install_missing "${host_packages[@]}"')
    arguments.cache = arguments.cache.resolve()
    arguments.cache.mkdir(parents=True, exist_ok=True)


def is_native(release):
    return RELEASES[release] == platform.freedesktop_os_release().get("VERSION_CODENAME")


def prepare_package(arguments, release):
    """Returns the path of the package for a release, which it builds unless --package names it."""
    if arguments.package:
        return arguments.package
    codename, output, chroot = RELEASES[release], ROOT / "build-package", []
    if not is_native(release):
        # A package needs the shared libraries of the release on which it was built.
        output, chroot = output / codename, ["tests/system/packages/on_debian", codename]
    run_tool("build the package", *chroot, "tools/package", "deb", "--output", output)
    return next(output.glob("vxenstored_*.deb"))


def prepare_release(arguments, release, work_name):
    """Returns the directory of the release's image, and a directory in it for this run."""
    report(f"==== Debian {release}")
    image = prepare_image(RELEASES[release], arguments.cache, report)
    work = image / work_name
    if not arguments.resume:
        shutil.rmtree(work, ignore_errors=True)
    work.mkdir(exist_ok=True)
    return image, work
