"""The pool's machines, and their users and roles in etcd.

vxenstored-replicate owns the names and the values of the pool's keys: see Etcd.records().
"""

import time

from .machine import Machine
from .system import Error, retry

HEARTBEAT_SECONDS = 3


def read_machines(etcd):
    """Returns the hosts and witnesses by name, including those that have yet to join."""
    return {name: Machine(name, address.strip("[]"), runs_etcd == "1", is_witness == "1")
            for name, address, runs_etcd, is_witness in etcd.records("machines")}


def enable_authentication(etcd):
    etcd.call("user", "add", "root", "--no-password", ignore="already exists")
    etcd.call("user", "grant-role", "root", "root")
    etcd.call("auth", "enable")


def register(etcd, machine):
    # The key comes first and goes last, so that `remove` finds an incomplete registration.
    etcd.records("add", machine)
    etcd.add_user(machine.name, etcd.records("permissions", machine))


def revoke(etcd, machine):
    """Deletes the machine's user, unless it has taken a lock since check_has_no_locks()."""
    etcd.call("user", "delete", machine.name, ignore="not found")
    try:
        check_has_no_locks(etcd, machine)
    except Error:
        register(etcd, machine)
        raise
    etcd.call("role", "delete", machine.name, ignore="not found")


def check_has_no_locks(etcd, machine):
    # An interrupted removal may have blocked the locks itself, by leaving one etcd member. It had
    # checked the locks before it deleted the role.
    if etcd.call("role", "get", machine.name, ignore="not found") is not None:
        etcd.records("check-reported", machine)
    if not machine.is_witness:
        etcd.records("check-no-locks", machine)


def _last_heartbeat(etcd, machine):
    return int(etcd.records("heartbeat", machine)[0][0])


def check_is_stopped(etcd, machine):
    """Guards against a mistyped name. The safety of the disks does not depend on this check."""
    if not machine.is_witness and (before := _last_heartbeat(etcd, machine)):
        time.sleep(HEARTBEAT_SECONDS)
        if _last_heartbeat(etcd, machine) != before:
            raise Error("it is sending heartbeats", f"on {machine.name}, run "
                        "'systemctl disable --now vxenstored-ha vxenstored-replicate'")


def wait_for_heartbeat(etcd, machine):
    before = _last_heartbeat(etcd, machine)

    def check():
        if _last_heartbeat(etcd, machine) == before:
            raise Error("the service has sent no heartbeat")
    retry(check, etcd.timeout, "read 'journalctl -u vxenstored-replicate'")
