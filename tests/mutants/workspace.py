"""Builds a copy of the sources, links mutants into its programs, and runs its tests."""

import dataclasses
import fcntl
import fnmatch
import functools
import json
import os
import re
import runpy
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PRODUCTS = ("daemon/vxenstored", "daemon/vxenstored-history", "tools/vxs", "replication/vxenstored-replicate")
SCRIPT_TARGETS = ("simulated_host", "vxs", "vxenstored-copy", "vxenstored-replicate")
MEMORY_LIMIT = 2 << 30
ENVIRONMENT = {"VXS_QUICK": "1", "GTEST_BREAK_ON_FAILURE": "1", "RC_PARAMS": "seed=1 noshrink=1"}
# No process or file in /dev/shm outlives a test. The shell reaps orphans. See options.cmake for the profiles.
ISOLATE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child", "--mount-proc",
           "sh", "-c", 'mount -t tmpfs tmpfs /dev/shm && mount --mkdir --bind "$0" /dev/shm/profiles && "$@"; exit']
INCLUDE = re.compile(r'^extern "C" \{.*\n(?:#include .*\n)+\}\n|^#include (?!.*\.inc").*\n', re.MULTILINE)
PROFILE_OPTIONS = re.compile(r" (-fprofile-instr-generate=\S+|-fcoverage-mapping|-mllvm -runtime-counter-relocation)")


class Failure(Exception):
    pass


def cpu_seconds():
    """Returns the CPU time of this process and its children."""
    return sum(os.times()[:4])


@dataclasses.dataclass(frozen=True)
class Test:
    name: str
    command: tuple  # a GoogleTest program is relative to a build directory
    environment: dict
    scope: tuple  # the prefixes of the files whose mutants it runs on
    products: tuple  # those of PRODUCTS that it starts
    cpu: float = 150  # the seconds that it takes without a mutant
    elapsed: float = 300
    unused_lines: dict = dataclasses.field(default_factory=dict)  # for each file, those that it does not execute

    def reaches(self, file, lines):
        return file.startswith(self.scope) and not set(lines) <= set(self.unused_lines.get(file, ()))

    def failed_part(self, output):
        """Returns a test of only the case or the input at which the output ends."""
        if Path(self.command[0]).is_absolute():
            return self
        if cases := re.findall(r"^\[ RUN      \] (\S+)", output, re.MULTILINE):
            return dataclasses.replace(self, command=(self.command[0], f"--gtest_filter={cases[-1]}"))
        if self.name.startswith("fuzz_replay_"):
            inputs = {path.name: str(path) for path in Path(self.command[1]).iterdir()}
            if names := [line for line in output.splitlines() if line in inputs]:
                return dataclasses.replace(self, command=(self.command[0], inputs[names[-1]]))
        return self


class Workspace:
    """Keeps a build of the working tree in `objects`.

    `programs`, which may include the ctest names of scripts, replaces the fast tests, and
    the expression `only` selects among the tests.
    """

    def __init__(self, directory, jobs, area, programs, only):
        self.area = area
        self.directory, self.source, self.objects = directory, directory / "source", directory / "objects"
        directory.mkdir(parents=True, exist_ok=True)
        self._lock = (directory / "lock").open("w")
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failure(f"cannot use '{directory}': another run is in progress") from None
        print(f"Building in {directory}", file=sys.stderr)
        runpy.run_path(str(ROOT / "tests/fuzz/plant"))["copy_sources"](self.source, [])
        self.call("cmake", "-S", self.source, "-B", self.objects, "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Debug",
                  "--toolchain", self.source / "tools/cmake/clang.cmake", "-DCMAKE_C_FLAGS_DEBUG=",
                  "-DCMAKE_CXX_FLAGS_DEBUG=", f"-DCMAKE_PROJECT_INCLUDE={self.source}/tests/mutants/options.cmake",
                  f"-DVXS_MUTATED={';'.join(area.targets.values())}")
        if programs:
            targets = self.ninja("-t", "targets", "all")
            scopes = {name: "" for name in programs if f"\ntests/bin/{name}:" in targets}
            scripts, labels = {name: "" for name in programs if name not in scopes}, None
        else:
            scopes, scripts, labels = self._fast_programs(), area.scripts, area.labels
        if "pool_basics_test" in scopes and not shutil.which("etcd"):
            raise Failure("cannot find etcd, without which the tests of the pool would be skipped")
        self.ninja(f"-j{jobs}", *scopes, *area.targets.values(), *(SCRIPT_TARGETS if scripts else ()))
        self.tests = [test for test in self._list_tests(scopes, scripts, labels)
                      if re.search(only, test.name) and (programs or not re.fullmatch(area.slow, test.name))]

    def call(self, *command, cwd=None):
        process = subprocess.run(command, cwd=cwd, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if process.returncode:
            raise Failure(f"cannot run {command[0]}:\n{process.stdout[-4000:]}")
        return process.stdout

    def ninja(self, *arguments):
        return self.call("ninja", *arguments, cwd=self.objects)

    @functools.cache
    def commands(self, target):
        return self.ninja("-t", "commands", target).splitlines()

    @functools.cache
    def llvm_tool(self, name):
        """Returns the version that belongs to the compiler."""
        compiler = re.search(r"\S*clang\+\+\S*", self.commands("vxs")[-1])[0]
        return Path(compiler).resolve().with_name(name)

    def _fast_programs(self):
        targets = self.ninja("-t", "targets", "all")
        programs = {f"{directory}/{name}": name
                    for directory, name in re.findall(r"^tests/(\S+)/CMakeFiles/(\w+)\.dir/", targets, re.MULTILINE)
                    if f"\ntests/bin/{name}:" in targets}
        scopes = {}
        for pattern, scope in self.area.programs.items():
            if not (matches := fnmatch.filter(programs, pattern)):
                raise Failure(f"cannot find a test program that matches '{pattern}'")
            scopes |= {programs[match]: scope for match in matches}
        return scopes

    def _products(self, *targets):
        commands = [command for target in targets for command in self.commands(target)]
        return tuple(path for path in PRODUCTS if any(f" -o {path} " in command for command in commands))

    def _list_tests(self, scopes, scripts, labels):
        tests = json.loads(self.call("ctest", "--show-only=json-v1", cwd=self.objects))["tests"]
        if unknown := scripts.keys() - {test["name"] for test in tests}:
            raise Failure(f"cannot find the test {min(unknown)}")
        for test in tests:
            program, *arguments = test.get("command", [""])
            name, properties = Path(program).name, {item["name"]: item["value"] for item in test["properties"]}
            if labels and not labels & set(properties.get("LABELS", [])):
                continue
            variables = dict(variable.split("=", 1) for variable in properties.get("ENVIRONMENT", []))
            if name in scopes:
                yield Test(test["name"], (f"tests/bin/{name}", *arguments), variables, scopes[name],
                           self._products(name))
            elif test["name"] in scripts:
                yield Test(test["name"], (program, *arguments), variables, scripts[test["name"]],
                           self._products(*SCRIPT_TARGETS))

    def programs_with(self, target, test):
        """Returns the programs of the test that need a mutant of `target`.

        A client gets no mutant of the protocol, which would hide the same defect in the daemon.
        """
        def has_target(program):
            command = self.commands(program)[-1]
            return f"/lib{target}.a" in command or f"/{target}.dir/" in command

        own = [] if Path(test.command[0]).is_absolute() else [test.command[0]]
        return list(filter(has_target, [*test.products, *([] if test.products and target == "vxs_protocol" else own)]))

    def run(self, test, build, profiles=None):
        """Returns how the test failed, or "". The output is in test.log in `build`."""
        limits = ["prlimit", "--core=0", f"--data={MEMORY_LIMIT}", f"--cpu={round(2 + 4 * test.cpu)}:"]
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("VXS_")}
        with tempfile.TemporaryDirectory() as scratch, (build / "test.log").open("w") as log:
            os.chmod(scratch, 0o1777)
            variables = test.environment | ENVIRONMENT | {"VXS_BUILD_DIR": str(build), "TMPDIR": scratch}
            command = [*ISOLATE, profiles or scratch, *limits, build / test.command[0], *test.command[1:]]
            seconds = 10 + 8 * test.cpu + 3 * max(0, test.elapsed - test.cpu)
            try:
                status = subprocess.run(command, cwd=scratch, env=inherited | variables, timeout=seconds,
                                        stdin=subprocess.DEVNULL, stdout=log, stderr=log).returncode
            except subprocess.TimeoutExpired:
                return "timeout"
        return {0: "", 128 + 24: "CPU limit"}.get(status, "failure")

    @functools.cache
    def compiler(self, library):
        """Returns the command that compiles a file of the library, with all its headers precompiled."""
        line = next(line for line in self.commands(library) if f"/{library}.dir/Unity/" in line)
        words = shlex.split(PROFILE_OPTIONS.sub("", line))
        first = next(index for index, word in enumerate(words) if "clang++" in word)
        command = [*words[first:words.index("-MD")], "-Werror=return-type", "-Werror=uninitialized"]
        header, precompiled = self.directory / f"{library}.hh", self.directory / f"{library}.pch"
        unit = Path(self.objects, words[-1])
        sources = [Path(name).read_text() for name in re.findall(r'#include "(.*)"', unit.read_text())]
        includes = dict.fromkeys(INCLUDE.findall("".join(sources)))
        built = (self.objects / words[words.index("-o") + 1]).stat().st_mtime
        with unit.open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # Another tester may need the same headers.
            if not precompiled.exists() or precompiled.stat().st_mtime < built:
                header.write_text("".join(includes))
                self.call(*command, "-fpch-instantiate-templates", "-x", "c++-header", header, "-o", precompiled)
        return [*command, "-include-pch", precompiled]


class Variant:
    """A copy of the workspace's build in which one source file is replaced."""

    def __init__(self, workspace, name):
        self.workspace, self.build = workspace, workspace.directory / name
        self._linked, self._objects = set(), {}
        shutil.rmtree(self.build, ignore_errors=True)
        workspace.call("cp", "-al", workspace.objects, self.build)
        (self.build / "test.log").unlink(missing_ok=True)
        self._target = None

    def compile(self, file, text):
        """Returns the object code, or None if the text has an error."""
        self._target = self.workspace.area.target(file)
        if (file, text) not in self._objects:
            (self.build / "replaced.cc").write_text(text)
            process = subprocess.run([*self.workspace.compiler(self._target), "-c", "replaced.cc", "-o", "-"],
                                     cwd=self.build, capture_output=True)
            if process.returncode and not re.search(rb":\d+:\d+: error: ", process.stderr):
                raise Failure(f"cannot compile {file}:\n{process.stderr.decode()}")
            self._objects[file, text] = None if process.returncode else process.stdout
        self._remove_mutant()
        (self.build / "replaced.o").write_bytes(self._objects[file, text] or b"")
        return self._objects[file, text]

    def _remove_mutant(self):
        """The next mutant may be in other programs, which must not start those of this one."""
        while self._linked:
            program = self._linked.pop()
            (self.build / program).unlink()
            os.link(self.workspace.objects / program, self.build / program)
        shutil.rmtree(self.build / "tests/aged-store", ignore_errors=True)

    def _link(self, program, addition):
        words = shlex.split(self.workspace.commands(program)[-1].split(" && ")[1])
        # The linker would otherwise write through the hard link, into the workspace's build.
        (self.build / program).unlink()
        options = ["-Wl,-z,muldefs", *["-Wl,--no-fork"] * ("-fuse-ld=mold" in words)]
        self.workspace.call(words[0], addition, *words[1:], *options, cwd=self.build)
        self._linked.add(program)

    def enable_profiles(self, test):
        """Adds the library that writes the counters to a file."""
        own = [] if Path(test.command[0]).is_absolute() else [test.command[0]]
        for program in {*test.products, *own} - self._linked:
            self._link(program, "-fprofile-instr-generate")

    def run(self, test):
        """Returns how the test failed, or ""."""
        programs = self.workspace.programs_with(self._target, test)
        if not programs:
            return ""
        for program in set(programs) - self._linked:
            self._link(program, "replaced.o")
        return self.workspace.run(test, self.build)

    def output(self):
        return (self.build / "test.log").read_text(errors="replace")
