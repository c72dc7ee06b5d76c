"""Errors, child processes, retries and durable files."""

import os
import pathlib
import shutil
import subprocess
import sys
import time

REPLICATE = "vxenstored-replicate"
EXIT_UNAVAILABLE = 3
PACKAGES = {"etcd": "etcd-server", "etcdctl": "etcd-client", "systemctl": "systemd"}


class Error(Exception):
    """A failure to report to the administrator, with the next step as a hint."""

    def __init__(self, message, hint=None):
        super().__init__(message)
        self.hint = hint


class Refusal(Error):
    """An error that another attempt would not resolve."""


def require_programs(*programs):
    for program in programs:
        if not shutil.which(program):
            raise Error(f"{program} is not installed",
                        f"install the package {PACKAGES.get(program, program)}")


def _execute(command, stdin="", directory=None):
    # The administrator's etcd and proxy settings must not redirect a command.
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith("ETCD") and not name.lower().endswith("_proxy")}
    return subprocess.run(command, input=stdin, cwd=directory, env=environment, check=False,
                          capture_output=True, text=True, errors="replace")


def run(*command, stdin="", directory=None, check=True):
    """Runs a program and returns its standard output. Its failure is an Error if `check` is set."""
    result = _execute(command, stdin, directory)
    if check and result.returncode:
        # etcd's tools precede the error with log records in JSON.
        lines = [line.removeprefix("Error: ") for line in result.stderr.splitlines()
                 if line and not line.startswith("{")]
        cause = "; ".join(lines) or f"exit status {result.returncode}"
        prefix = f"{command[0]}: "
        raise Error(prefix + cause.removeprefix(prefix))
    return result.stdout


def run_replicate(*arguments):
    """Like run(), for vxenstored-replicate. Raises a Refusal unless etcd is merely unavailable."""
    sibling = pathlib.Path(sys.argv[0]).absolute().with_name(REPLICATE)  # in a build tree
    result = _execute([sibling if sibling.exists() else REPLICATE, *arguments])
    if not result.returncode:
        return result.stdout
    cause, _, hint = result.stderr.strip().removeprefix(f"{REPLICATE}: ").partition("\nhint: ")
    kind = Error if result.returncode == EXIT_UNAVAILABLE else Refusal
    raise kind(cause or f"{REPLICATE}: exit status {result.returncode}", hint or None)


def retry(action, timeout, hint=None):
    """Calls `action` until it raises no Error, for up to `timeout` seconds. Returns its result."""
    start, has_reported = time.monotonic(), False
    while True:
        try:
            return action()
        except Refusal:
            raise
        except Error as error:
            elapsed = time.monotonic() - start
            if elapsed >= timeout:
                raise Error(str(error), error.hint or hint) from error
            if elapsed > 8 and not has_reported:
                print(f"  still trying, for up to {timeout} s: {error}", flush=True)
                has_reported = True
        time.sleep(min(0.2 + elapsed / 4, 2))


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def rename(source, target):
    os.replace(source, target)
    sync(target.parent)


def make_directory(path, mode=0o755):
    if not path.is_dir():
        make_directory(path.parent)
        path.mkdir(mode)
        sync(path.parent)


def create_file(path, fill, mode=0o600, group=None):
    """Replaces a file atomically and durably. `fill` receives it, open for binary writing."""
    if path.exists() and not path.is_file():
        raise Error(f"{path} is not a regular file")
    temporary = path.with_name(f".{path.name}.new")
    temporary.unlink(missing_ok=True)
    try:
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            fill(file)
            file.flush()
            if group:
                shutil.chown(file.fileno(), group=group)
            os.fsync(file.fileno())
        rename(temporary, path)
    finally:
        temporary.unlink(missing_ok=True)


def write_file(path, text, mode=0o600, group=None):
    """Like create_file(), for text."""
    create_file(path, lambda file: file.write(text.encode()), mode, group)
