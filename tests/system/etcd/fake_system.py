#!/usr/bin/python3 -S
"""Stands in for apt, scp and systemctl on the machines of machines.py.

The name of the symbolic link selects the program. Services are started as their real unit files
specify, including the user, but without the sandbox, which `tests/long units` covers.
"""

import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import time

UNIT_DIRS = [pathlib.Path(os.environ["VXS_SOURCE_DIR"], "systemd"), pathlib.Path("/lib/systemd/system")]
ENABLED = pathlib.Path("/etc/enabled-units")
TIMEOUT = 90  # systemd's default for starting and stopping a service
ETCD_STOP_TIMEOUT = 10  # Without a quorum, etcd may not exit until systemd kills it.


def assignments(text):
    return [line.split("=", 1) for line in text.splitlines() if "=" in line and line[0] != "#"]


def start(unit):
    if is_running(unit):
        return
    paths = [directory / f"{unit}.service" for directory in UNIT_DIRS]
    text = next(path for path in paths if path.exists()).read_text()
    lines = assignments(text.replace("%p", unit).replace("%H", socket.gethostname()))
    settings, environment = dict(lines), dict(os.environ)
    environment.update(value.split("=", 1) for key, value in lines if key == "Environment")
    for key, value in lines:
        if key == "EnvironmentFile" and (value[0] != "-" or os.path.exists(value[1:])):
            environment.update(assignments(pathlib.Path(value.lstrip("-")).read_text()))
        if parent := {"RuntimeDirectory": "/run", "StateDirectory": "/var/lib"}.get(key):
            for name in value.split():
                os.makedirs(f"{parent}/{name}", exist_ok=True)
                shutil.chown(f"{parent}/{name}", settings.get("User", "root"))
    ready = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    wait_until_ready = settings["Type"] == "notify"
    if wait_until_ready:
        ready.bind(f"\0{unit}")
        ready.settimeout(TIMEOUT)
        environment["NOTIFY_SOCKET"] = f"@{unit}"
    with open(f"/run/{unit}.log", "a", encoding="utf-8") as log:
        # Without its directory, the program is found in the build tree.
        command = settings["ExecStart"].split("/", 3)[3]
        process = subprocess.Popen(
            ["sh", "-c", "exec " + command], env=environment, cwd="/",
            user=settings.get("User"), group=settings.get("User"), extra_groups=[],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    if settings["Type"] == "oneshot":
        sys.exit(process.wait())
    pathlib.Path(f"/run/{unit}.pid").write_text(str(process.pid), encoding="utf-8")
    while wait_until_ready and b"READY=1" not in ready.recv(4096):
        pass


def is_running(unit):
    """Returns the pid of the service, or None."""
    try:
        pid = int(pathlib.Path(f"/run/{unit}.pid").read_text(encoding="utf-8"))
        return pid if os.readlink(f"/proc/{pid}/exe") else None
    except OSError:
        return None


def stop(unit):
    if pid := is_running(unit):
        os.kill(pid, signal.SIGTERM)
    start_time = time.monotonic()
    while is_running(unit):
        elapsed = time.monotonic() - start_time
        assert elapsed < TIMEOUT, f"{unit} did not stop"
        if unit == "vxenstored-etcd" and elapsed > ETCD_STOP_TIMEOUT:
            os.kill(pid, signal.SIGKILL)
        # Delay: the polling interval.
        time.sleep(0.02)


def main():
    match [os.path.basename(sys.argv[0]), *sys.argv[1:]]:
        case ["apt", "install", "etcd-server", "etcd-client"]:
            # The package's postinst creates this directory, and starts etcd with its defaults.
            os.mkdir("/var/lib/etcd", 0o700)
            shutil.chown("/var/lib/etcd", "etcd", "etcd")
            start("etcd")
        case ["apt", "install", "corosync", "crmsh", "fence-agents", "ipmitool", "pacemaker", "pacemaker-cli-utils"]:
            os.mkdir("/var/lib/corosync")
            subprocess.run("install -d -o hacluster -g haclient /var/lib/pacemaker /var/lib/pacemaker/cib "
                           "/var/lib/pacemaker/cores /var/lib/pacemaker/pengine /var/log/crmsh "
                           "/var/log/pacemaker".split(), check=True)
            for unit in ("corosync", "pacemaker"):
                (ENABLED / unit).mkdir(parents=True)
        case ["scp", *files, target]:
            host, path = target.split(":")
            for file in files:
                # Machine keeps /etc in ~/.etc.
                shutil.copy(file, pathlib.Path.home().parent / host / path.replace("/etc", ".etc", 1))
        case ["systemctl", "enable", "--now", unit]:
            (ENABLED / unit).mkdir(parents=True, exist_ok=True)
            start(unit)
        case ["systemctl", "start", unit]:
            start(unit)
        case ["systemctl", "default"]:
            for path in sorted(ENABLED.glob("*")):
                start(path.name)
        case ["systemctl", "restart" | "try-restart" as verb, *units]:
            for unit in units:
                if verb == "restart" or is_running(unit):
                    stop(unit)
                    start(unit)
        case ["systemctl", "disable", "--now", *units]:
            for unit in units:
                shutil.rmtree(ENABLED / unit, ignore_errors=True)
                stop(unit)
        case ["systemctl", "stop", *units]:
            for unit in units:
                stop(unit)
        case ["systemctl", "is-active", unit]:
            print("active" if is_running(unit) else "inactive")
        case command:
            sys.exit(f"unsupported command: {command}")


if __name__ == "__main__":
    main()
