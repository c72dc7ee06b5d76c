"""Starts the daemon, vxs and etcd for the Python tests. Other keyword arguments go to `subprocess`."""

import json
import lzma
import os
import re
import socket
import subprocess
import time
from pathlib import Path

from wire_client import TIMEOUT

BUILD = Path(os.environ["VXS_BUILD_DIR"]).resolve()
SOURCE = Path(__file__).resolve().parents[2]
RECORDINGS = SOURCE / "tests/recordings"
VXS = BUILD / "tools/vxs"
ENVIRONMENT = {name: value for name, value in os.environ.items()
               if not re.match(r"XENSTORED_|VXS_|GIT_|LC_|(COLUMNS|NOTIFY_SOCKET)$", name)} | {
    "TZ": "UTC0", "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1", "GIT_DEFAULT_REF_FORMAT": "files",
    "GIT_DEFAULT_HASH": "sha1"}


def wait_until(condition, description):
    """Returns the first true result of condition()."""
    deadline, interval = time.monotonic() + TIMEOUT, 0.002
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        # Delay: the polling interval.
        time.sleep(interval)
        interval = min(0.5, interval * 1.3)
    return result


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def run(*command, check=True, statuses=(0,), **keywords):
    """Captures the output. Fails on a fatal signal and, with `check`, on a status outside `statuses`."""
    defaults = {"env": ENVIRONMENT, "timeout": 5 * TIMEOUT, "encoding": "utf-8", "errors": "replace",
                "stdin": None if "input" in keywords else subprocess.DEVNULL,
                "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    result = subprocess.run(list(map(str, command)), check=False, **(defaults | keywords))
    assert result.returncode in statuses or (result.returncode > 0 and not check), result
    return result


def run_vxs(*arguments, build=BUILD, errors="strict", **keywords):
    """Like run(), but also fails if the output is not UTF-8."""
    return run(build / "tools/vxs", *arguments, errors=errors, **keywords)


def json_lines(result):
    return [json.loads(line) for line in result.stdout.splitlines()]


def import_recording(path, repository):
    """Creates a history from an exported history, a log or a dump. `path` may be relative to RECORDINGS."""
    stream = {"input": lzma.decompress((RECORDINGS / path).read_bytes()), "encoding": None, "errors": None}
    if str(path).endswith(".fast-export.xz"):
        run("git", "init", "--bare", "--initial-branch=main", repository)
        run("git", "--git-dir", repository, "fast-import", **stream)
    else:
        run_vxs("--utc", "ingest", "--output", repository, "-", **stream)


class Background(subprocess.Popen):
    """A process that is terminated at the end of its `with` block."""

    def __init__(self, *command, env=ENVIRONMENT, **keywords):
        super().__init__(list(map(str, command)), env=env, stdin=subprocess.DEVNULL, **keywords)

    def __exit__(self, *exception):
        self.terminate()
        super().__exit__(*exception)

    def stop(self):
        self.terminate()
        self.wait(TIMEOUT)

    def _wait_until_ready(self, is_ready, log=None):
        try:
            wait_until(lambda: self.poll() is not None or is_ready(), f"{self.args[0]} is ready")
            assert self.poll() is None, (self, log and log.read_text()[-3000:])
        except BaseException:
            self.stop()
            raise


class Daemon(Background):
    """The supervisor of a private instance, which is ready for clients. `environment` selects it."""

    def __init__(self, run_dir, *options, build=BUILD, xen="off", env=ENVIRONMENT, **keywords):
        self.socket, pid_file = run_dir / "socket", run_dir / "pid"
        self.environment = env | {"XENSTORED_RUNDIR": run_dir}
        run_dir.chmod(0o755)  # A daemon that root starts changes its user.
        super().__init__(build / "daemon/vxenstored", "--no-fork", "--xen", xen, "--pid-file", pid_file, *options,
                         env=self.environment, **keywords)
        self._wait_until_ready(lambda: pid_file.exists() and pid_file.read_text().strip() == str(self.pid))


class Etcd(Background):
    """A cluster of one member, which is ready for clients. Its data in `directory` survives a restart."""

    def __init__(self, directory, *options, url=None, client_options=()):
        self.url, self._client_options = url or f"http://127.0.0.1:{free_port()}", client_options
        with open(directory / "etcd.log", "a") as log:
            super().__init__("etcd", "--data-dir", directory / "etcd", "--unsafe-no-fsync", *options,
                             "--listen-client-urls", self.url, "--advertise-client-urls", self.url,
                             "--listen-peer-urls", "http://127.0.0.1:0", "--enable-grpc-gateway=false",
                             env=ENVIRONMENT | {"ETCD_UNSUPPORTED_ARCH": "arm64"}, stdout=log, stderr=log)
        self._wait_until_ready(lambda: self.etcdctl("get", "/", check=False).returncode == 0, Path(log.name))

    def etcdctl(self, *arguments, check=True):
        return run("etcdctl", "--endpoints", self.url, *self._client_options, f"--dial-timeout={TIMEOUT}s",
                   f"--command-timeout={TIMEOUT}s", *arguments, check=check)
