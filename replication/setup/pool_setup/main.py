"""Parses the command line, and prints or executes the command's plan."""

import argparse
import fcntl
import os
import pathlib
import shutil
import sys
import tempfile

from . import authority, backup, commands
from .machine import Machine, parse_address, parse_name
from .system import Error, require_programs

RUN_DIRECTORY = pathlib.Path("/run/vxenstored-pool-setup")


def _parse_host(text):
    name, _, address = text.partition("=")
    return Machine(parse_name(name), parse_address(address), runs_etcd=False)


def _add_command(parsers, function, goal, description):
    parser = parsers.add_parser(function.__name__.replace("_", "-"), help=description,
                                description=description, epilog="See vxs-pool-setup(8).",
                                allow_abbrev=False)
    parser.set_defaults(plan=function, goal=goal)
    parser.add_argument("--dry-run", action="store_true", help="Show the plan and change nothing")
    # vxs has already converted the duration to seconds.
    parser.add_argument("--timeout", type=int, default=60, metavar="DURATION",
                        help="Wait this long for each operation (default: 60s)")
    return parser


def _parser():
    top = argparse.ArgumentParser(prog="vxs pool")
    parsers = top.add_subparsers(required=True, metavar="COMMAND")
    name = {"type": parse_name, "metavar": "NAME"}
    address = {"type": parse_address, "metavar": "ADDRESS"}
    file = {"type": pathlib.Path, "metavar": "FILE"}

    parser = _add_command(parsers, commands.create, "create the pool", "Create a pool on this host")
    parser.add_argument("address", **address, help="This host's IP address")
    parser.add_argument("--name", **name, help="Set this host's name (default: the hostname)")

    parser = _add_command(parsers, commands.add, "add {name}", "Write a join file for a machine")
    parser.add_argument("name", **name, help="The machine's name in the pool")
    parser.add_argument("address", **address, help="The machine's IP address")
    parser.add_argument("--output", **file, help="Write this file (default: NAME.join)")
    role = parser.add_mutually_exclusive_group()
    role.add_argument("--etcd", action=argparse.BooleanOptionalAction,
                      help="Run etcd on the host (default: on the first three machines)")
    role.add_argument("--witness", action="store_true", help="Run etcd, but no VMs")

    parser = _add_command(parsers, commands.join, "join the pool", "Join this machine to a pool")
    parser.add_argument("file", **file, help="The file that 'vxs pool add' wrote")

    parser = _add_command(parsers, commands.remove, "remove {name}", "Remove another machine")
    parser.add_argument("name", **name, help="The machine's name in the pool")

    _add_command(parsers, commands.renew, "renew the certificates",
                 "Renew this machine's certificates")

    _add_command(parsers, authority.replace_ca, "replace the CA",
                 "Replace the CA and all keys; the other machines must then join again")

    parser = _add_command(parsers, backup.backup, "back up the pool", "Back up etcd and the CA")
    parser.add_argument("file", **file, help="The file to write")

    parser = _add_command(parsers, backup.restore, "restore the pool",
                          "Rebuild etcd on this machine after the permanent loss of its quorum")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("file", **file, nargs="?", help="The file that 'vxs pool backup' wrote")
    source.add_argument("--local", action="store_true", help="Use this etcd member's own data")
    parser.add_argument("--name", **name, help="Set this machine's name (default: the hostname)")
    parser.add_argument("--added", type=_parse_host, action="append", default=[],
                        metavar="NAME=ADDRESS", help="Include a host that joined after the backup")
    return top


def _lock_run_directory():
    """Excludes other commands until exit, and keeps temporary private keys off the disk."""
    RUN_DIRECTORY.mkdir(0o700, exist_ok=True)
    try:
        fcntl.flock(os.open(RUN_DIRECTORY, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        raise Error("another 'vxs pool' command is changing this machine") from error
    tempfile.tempdir = str(RUN_DIRECTORY / "tmp")
    shutil.rmtree(tempfile.tempdir, ignore_errors=True)
    os.mkdir(tempfile.tempdir, 0o700)


def _report(message, hint=None):
    print(f"vxs pool: {message}" + (f"\nhint: {hint}" if hint else ""), file=sys.stderr)


def main():
    try:
        options = _parser().parse_args()
    except Error as error:
        _report(error)
        return 2
    goal, hint = options.goal.format_map(vars(options)), None
    os.umask(0o022)
    os.environ["PATH"] = os.environ.get("PATH", os.defpath) + ":/usr/local/sbin:/usr/sbin:/sbin"
    try:
        if os.geteuid() != 0:
            raise Error("permission denied", "run this command as root")
        require_programs("etcdctl", "openssl", "systemctl")
        _lock_run_directory()
        plan = options.plan(options)
        hint = "correct the cause, and run this command again"
        for number, (goal, action) in enumerate(plan.steps, 1):
            print(f"[{number}/{len(plan.steps)}] {goal}", flush=True)
            if not options.dry_run:
                action()
        print("Dry run: nothing was changed." if options.dry_run else plan.conclusion)
        return 0
    except Error as error:
        _report(f"cannot {goal}: {error}", error.hint or hint)
    except OSError as error:
        path = f"{error.filename}: " if error.filename else ""
        _report(f"cannot {goal}: {path}{error.strerror or error}", hint)
    except KeyboardInterrupt:
        _report("interrupted", "run this command again to complete it")
    finally:
        if tempfile.tempdir == str(RUN_DIRECTORY / "tmp"):
            shutil.rmtree(tempfile.tempdir, ignore_errors=True)
    return 1
