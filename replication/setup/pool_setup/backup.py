"""The commands `backup` and `restore`."""

import pathlib
import shutil
import socket
import sys
import tempfile

from . import authority, certificates, commands, invitations, local, membership
from .commands import Plan
from .etcd import Etcd
from .formats import Backup
from .local import State
from .machine import PEER_PORT
from .system import Error, make_directory, rename, run

# A restored etcd serves on this port, which no host uses, until new locks have been blocked.
MAINTENANCE_PORT = 2378
WORK = local.ETCD_DATA.with_suffix(".restore")
DATABASE_COPY = WORK / "local.db"
DATABASE = local.ETCD_DATA / "member/snap/db"


def backup(options):
    local.warn_without_restore_tool()
    machine = commands.local_etcd_member()
    commands.check_output(options.file, Backup)
    etcd = commands.connect_as_root(machine, options)
    # This read needs a quorum, so an isolated member cannot produce a stale backup.
    contents = Backup(list(membership.read_machines(etcd).values()),
                      certificates.authority(local.read_credentials(machine)))

    def write():
        with tempfile.TemporaryDirectory(prefix=".vxs-", dir=options.file.parent) as directory:
            snapshot = pathlib.Path(directory, "etcd.db").absolute()
            etcd.attempt("snapshot", "save", snapshot, seconds=10 * options.timeout)
            contents.write(options.file, snapshot)

    plan = Plan("The backup contains the CA's private key. Keep it secret, and outside the pool.")
    plan.add(f"write etcd's data and the CA to {options.file}", write)
    return plan


def _etcd_addresses(machines):
    return {machine.address for machine in machines if machine.runs_etcd}


def _check_others_are_stopped(machine, addresses):
    """Two clusters for one pool would each grant the same lock."""
    for address in sorted(addresses - {machine.address}):
        try:
            socket.create_connection((address, PEER_PORT), timeout=2).close()
        except ConnectionRefusedError:
            continue
        except OSError:
            print(f"warning: cannot check that etcd is stopped on {address}, which is unreachable. "
                  "Add and join that machine again, or power it off before you release it",
                  file=sys.stderr)
            continue
        raise Error(f"etcd is still running on {address}",
                    "if etcd has a quorum, you only need to replace the failed hosts. To restore "
                    "it, first run 'systemctl disable --now vxenstored-etcd' on every machine")


def _source(options):
    """Returns this machine, the CA of the data, and the machines in the backup."""
    if not options.file:
        machine = commands.local_etcd_member()
        if not local.has_etcd_log() and not DATABASE_COPY.exists():
            raise Error(f"{local.ETCD_DATA} has no data", "use another etcd member, or a backup")
        return machine, certificates.authority(local.read_credentials(machine)), []
    contents, name = Backup.read(options.file), commands.local_name(options)
    candidates = {machine.name: machine for machine in contents.machines if machine.runs_etcd}
    if name not in candidates:
        raise Error(f"{name} is not among the backup's etcd members: {', '.join(candidates)}",
                    "use a machine with the address of one of them, and select it with --name")
    return candidates[name], contents.authority, contents.machines


def _unpack(machine, file):
    make_directory(WORK, 0o700)
    snapshot = WORK / "backup.db" if file else DATABASE_COPY
    if file:
        Backup.extract_snapshot(file, snapshot)
    elif local.has_etcd_log():  # otherwise, an interrupted run has copied and renamed it
        run("systemctl", "stop", local.ETCD_UNIT)
        shutil.copyfile(DATABASE, snapshot)
    local.unpack_snapshot(machine, snapshot, WORK / "data", has_checksum=bool(file))


def _replace_data(machine):
    local.retire_etcd_data()
    State(machine).save()
    local.configure_etcd(machine, port=MAINTENANCE_PORT)
    rename(WORK / "data", local.ETCD_DATA)
    shutil.rmtree(WORK)
    local.start_etcd()


def restore(options):
    local.find_restore_tool()  # must fail before etcd is stopped
    machine, credentials, machines = _source(options)
    ca, installed = credentials[certificates.CA_CERTIFICATE], local.read_credentials(machine)
    # A backup from before `replace-ca` must bring back neither the old CA nor the old users.
    is_ca_replaced = certificates.supersedes(installed.get(certificates.CA_CERTIFICATE, ca), ca)
    if is_ca_replaced and certificates.CA_KEY in installed:
        credentials = installed
    else:
        credentials = local.reusable_credentials(machine, ca) | credentials
    local.check_can_become(machine, credentials[certificates.CA_CERTIFICATE])
    checked = (local.known_etcd_addresses() | _etcd_addresses(machines)
               | {host.address for host in options.added})
    _check_others_are_stopped(machine, checked)
    plan = Plan(f"etcd is running on {machine.name} alone. New disk locks and the HA store wait "
                "until every machine has joined again or is released.")
    if certificates.CA_CERTIFICATE not in installed:
        plan.conclusion += ("\nThe pool uses the backup's CA. If you have replaced the CA since the "
                            "backup, replace it again now.")

    def block():
        etcd = Etcd([machine.url(MAINTENANCE_PORT)], local.DIRECTORY, options.timeout)
        etcd.records("restore", machine)
        invitations.revoke(etcd)
        if is_ca_replaced:
            authority.reset_access(etcd)
        restored = membership.read_machines(etcd)
        _check_others_are_stopped(machine, _etcd_addresses(restored.values()) - checked)
        for host in options.added:
            membership.register(etcd, restored.setdefault(host.name, host))
        State(machine, member_id=etcd.member(machine).id).save()
        plan.conclusion += commands.rejoin_advice(restored, machine)

    def serve():
        local.configure_etcd(machine)
        run("systemctl", "restart", local.ETCD_UNIT)

    plan.add(f"verify and unpack {options.file or DATABASE}", _unpack, machine, options.file)
    state = State(machine, member_id=(State.load() or State(machine)).member_id)
    commands.add_install_step(plan, state, certificates.issue(machine, credentials))
    plan.add("start a new etcd cluster, and keep the previous data", _replace_data, machine)
    plan.add("block new disk locks", block)
    plan.add(f"accept clients at {machine.url()}", serve)
    commands.add_service_steps(plan, Etcd([machine.url()], local.DIRECTORY, options.timeout),
                               machine)
    return plan
