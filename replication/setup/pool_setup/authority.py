"""The command `replace-ca`.

etcd cannot revoke a certificate, and a period in which it trusted both CAs would need every machine
to be up. The command therefore reduces etcd to this machine, by consensus, which keeps the cluster
and all of its data. It then replaces the credentials here, and the others join again.
"""

import json

from . import certificates, commands, invitations, local, membership
from .commands import Plan
from .etcd import Etcd
from .system import run, sync, write_file


def _delete_all(etcd, kind, keep=None):
    """Deletes the users or the roles, whose names an intruder may have chosen."""
    for name in json.loads(etcd.call(kind, "list", "-w", "json")).get(f"{kind}s", []):
        if name != keep:
            etcd.call(kind, "delete", "--", name, ignore="not found")


def reset_access(etcd):
    """Recreates all users and roles. Authentication is briefly off, so no host may be connected."""
    # Root may have been given a password, and can only be deleted without authentication.
    etcd.call("auth", "disable")
    _delete_all(etcd, "user")
    _delete_all(etcd, "role")
    membership.enable_authentication(etcd)
    invitations.revoke(etcd)
    for machine in membership.read_machines(etcd).values():
        if machine.name != "root":
            etcd.add_user(machine.name, etcd.records("permissions", machine))


def _lock_out_hosts(etcd):
    """Keeps the hosts from seeing etcd shrink, which they would take for a loss of locks."""
    membership.enable_authentication(etcd)
    _delete_all(etcd, "user", keep="root")


def _remove_other_members(etcd, machine):
    others = [member for member in etcd.members() if member.peer_url != machine.peer_url]
    # Those that are down go first, so that the rest always have a quorum.
    for member in sorted(others, key=lambda member: etcd.is_healthy(member.client_url)):
        etcd.call("member", "remove", member.id, ignore="member not found")


def replace_ca(options):
    machine = commands.local_etcd_member()
    etcd = Etcd([machine.url()], local.DIRECTORY, options.timeout)
    plan = Plan(f"The pool has a new CA, and etcd is running on {machine.name} alone. Earlier "
                "backups contain the old CA, so take a new one.")

    def create():
        old = local.read_credentials(machine)[certificates.CA_CERTIFICATE]
        credentials = certificates.issue(machine, certificates.create_authority(old))
        write_file(local.NEXT_CREDENTIALS, json.dumps(credentials))

    def install():
        local.write_credentials(json.loads(local.NEXT_CREDENTIALS.read_text()))
        run("systemctl", "restart", local.ETCD_UNIT)
        _remove_other_members(etcd, machine)  # the old root key was valid until now
        etcd.records("keep-locks")

    def finish():
        plan.conclusion += commands.rejoin_advice(membership.read_machines(etcd), machine)
        local.NEXT_CREDENTIALS.unlink()
        sync(local.NEXT_CREDENTIALS.parent)

    if not local.NEXT_CREDENTIALS.exists():
        # If an interrupted run has deleted this user, `vxs pool confirm` cannot work yet.
        root = commands.connect_as_root(machine, options)
        if root.call("user", "get", machine.name, ignore="not found") is not None:
            root.records("check-confirmed", machine)
        plan.add("suspend the hosts' access to etcd", _lock_out_hosts, etcd)
        plan.add("remove the other etcd members", _remove_other_members, etcd, machine)
        plan.add("create a new CA and new keys", create)
    plan.add("restart etcd with the new certificates", install)
    plan.add("recreate all users and roles in etcd", reset_access, etcd)
    plan.add(f"register {machine.name} as {machine.role}", membership.register, etcd, machine)
    commands.add_service_steps(plan, etcd, machine)
    plan.add("complete the replacement", finish)
    return plan
