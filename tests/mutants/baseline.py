"""Runs the tests without a mutant, to learn what each costs and which lines it executes."""

import dataclasses
import json
import os
import shutil
import struct
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from parallel import in_parallel
from workspace import Failure, Test, Variant, Workspace, cpu_seconds

# A default ACL with full access, because programs that run as different users add to the same profile.
SHARED = struct.pack("<I" + "HHi" * 3, 2, 1, 7, -1, 4, 7, -1, 32, 7, -1)


def line_counts(workspace: Workspace, profiles: Path) -> dict[str, dict[int, bool]]:
    """Returns whether each line of the area was executed. Lines outside functions are absent."""
    if not (parts := list(profiles.iterdir())):
        return {}
    workspace.call(workspace.llvm_tool("llvm-profdata"), "merge", "--sparse", "--failure-mode=all",
                   "-o", profiles / "all", *parts)
    objects = [f"--object={path}" for target in set(workspace.area.targets.values())
               for path in workspace.objects.glob(f"**/{target}.dir/Unity/*.o")]
    workspace.call("sh", "-c", '"$@" >lines', "-", workspace.llvm_tool("llvm-cov"), "export", "--format=lcov",
                   "--skip-functions", "--skip-branches", "-j=1", "--instr-profile=all", *objects, "--sources",
                   *workspace.area.files(workspace.source), cwd=profiles)
    files: dict[str, dict[int, bool]] = {}
    for line in (profiles / "lines").read_text().splitlines():
        kind, _, value = line.partition(":")
        if kind == "SF":
            counts = files[str(Path(value).relative_to(workspace.source))] = {}
        elif kind == "DA":
            number, count = value.split(",")
            counts[int(number)] = count != "0"
    return files


def stamp(workspace: Workspace, test: Test) -> list[int]:
    """Changes with the test's programs and scripts."""
    files = [workspace.objects / name for name in (*test.command, *test.products)]
    for script in [file for file in files if file.suffix == ".py"]:
        files += sorted([*script.parent.glob("*.py"), *workspace.source.glob("tests/support/*.py")])
    return [file.stat().st_mtime_ns for file in files if os.path.exists(file)]


def measure(workspace: Workspace, jobs: int, tests: Iterable[Test]) -> list[Test]:
    """Runs each test, unless it has already passed with the same files."""
    def record(test: Test) -> Path:
        return workspace.directory / "baseline" / f"{test.name.replace('/', '.')}.json"

    def make_worker(number: int) -> Callable[[Test], None]:
        variant = Variant(workspace, f"control.{number}")

        def run(test: Test) -> None:
            with tempfile.TemporaryDirectory() as profiles:
                os.chmod(profiles, 0o777)
                os.setxattr(profiles, "system.posix_acl_default", SHARED)
                variant.enable_profiles(test)
                cpu, start = cpu_seconds(), time.monotonic()
                if failure := workspace.run(test, variant.build, profiles):
                    log = shutil.copy(variant.build / "test.log", workspace.directory)
                    raise Failure(f"{test.name} fails without a mutant ({failure}): see {log}")
                costs = {"cpu": cpu_seconds() - cpu, "elapsed": time.monotonic() - start}
                unused = {file: [number for number, is_used in counts.items() if not is_used]
                          for file, counts in line_counts(workspace, Path(profiles)).items()}
            record(test).write_text(json.dumps([stamp(workspace, test), costs | {"unused_lines": unused}]))
        return run

    def is_current(test: Test) -> bool:
        return record(test).exists() and json.loads(record(test).read_text())[0] == stamp(workspace, test)

    if not (tests := list(tests)):
        raise Failure("cannot find a matching test")
    (workspace.directory / "baseline").mkdir(exist_ok=True)
    list(in_parallel(make_worker, jobs, [test for test in tests if not is_current(test)]))
    return [dataclasses.replace(test, **json.loads(record(test).read_text())[1]) for test in tests]
