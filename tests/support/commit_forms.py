"""A workload that produces each form of commit that clients can cause (docs/reference/git-format.md).

Its names and values contain PRIVATE, and the values that the history must redact contain SECRET.

usage: commit_forms.py SOCKET WRITES    (one client of the workload)
"""

import os
import re
import signal
import sys

from programs import BUILD, ENVIRONMENT, SOURCE, run, wait_until
from wire_client import Type, WireClient

TOP = "/PRIVATE-forms"
SQUASHED_TRAILERS = ["Started-By", "Request", "Started", "Retry-Of", "Step", "Overwrote"]
FAN_OUT = 513


def forms_in(messages):
    """Returns the names of the trailers, and "Record/NAME" for those within a squashed record."""
    forms = set(re.findall(r"^([A-Z][\w-]+): ", messages, re.MULTILINE))
    for records in re.findall(r"^Squashed: .*\n((?:.+\n)+)", messages, re.MULTILINE):
        forms.update(f"Record/{name}" for name in re.findall(r"^([\w-]+): ", records, re.MULTILINE))
    return forms


def documented_forms():
    text = (SOURCE / "docs/reference/git-format.md").read_text().partition("### Trailers")[2].partition("###")[0]
    return {*re.findall(r"^\| `([\w-]+): ", text, re.MULTILINE), *(f"Record/{name}" for name in SQUASHED_TRAILERS)}


def exercise(client, rival, top):
    """Makes each kind of request and transaction below `top`. Only `rival` must be privileged."""
    node, secret = f"{top}/PRIVATE-node", f"{top}/PRIVATE-account/password"

    def transaction(*requests, meanwhile=None, end="T"):
        options = {"transaction": int(client.call(Type.TRANSACTION_START)), "check": False}
        for request in requests:
            client.call(*request, **options)
        if meanwhile:
            rival.call(Type.WRITE, *meanwhile)
        if end:
            client.call(Type.TRANSACTION_END, end, **options)

    client.call(Type.WATCH, f"{top}/PRIVATE-watched", "PRIVATE-token")
    client.call(Type.WRITE, secret, "SECRET-first")
    for value in "PRIVATE-value", 'PRIVATE "long"\n' * 30, "PRIVATE password=SECRET-inline":
        client.call(Type.WRITE, node, value)
    client.call(Type.WRITE, f"{node}/PRIVATE-child", "PRIVATE-value")
    client.call(Type.SET_PERMS, node, client.call(Type.GET_PERMS, node).split("\0")[0], "r7")
    client.call(Type.WRITE, f"{top}/PRIVATE.invalid", "SECRET-refused", check=False)
    requests = [(Type.READ, node), (Type.READ, secret), (Type.READ, f"{top}/PRIVATE-absent"), (Type.DIRECTORY, top),
                (Type.GET_PERMS, node), (Type.WRITE, secret, "SECRET-second"), (Type.MKDIR, f"{top}/PRIVATE-made"),
                (Type.RM, f"{node}/PRIVATE-child")]
    transaction(*requests, meanwhile=(secret, "SECRET-conflict"))
    transaction(*requests)
    transaction((Type.WRITE, node, "PRIVATE-overwrites"), (Type.WRITE, secret, "SECRET-merged"),
                meanwhile=(node, "PRIVATE-overwritten"))
    transaction(*requests, end="F")
    transaction(*((Type.WRITE, f"{node}/PRIVATE-{number}", "PRIVATE") for number in range(66)))
    client.call(Type.RM, node)
    transaction((Type.WRITE, secret, "SECRET-disconnected"), end=None)
    client.call(Type.RESET_WATCHES)


def run_client(socket, writes):
    with WireClient(socket) as rival:
        transactions = []
        for number in range(writes):
            rival.call(Type.WRITE, "/PRIVATE-busy", f"PRIVATE-{number % 2}")
            if writes - number in (2, 3):  # One of these bases is inside a squashed commit.
                transactions.append(int(rival.call(Type.TRANSACTION_START)))
        for transaction in transactions:
            rival.call(Type.WRITE, TOP, "PRIVATE-aborted", transaction=transaction)
            rival.call(Type.TRANSACTION_END, "F", transaction=transaction)
        for number in range(2):
            with WireClient(socket) as client:
                exercise(client, rival, f"{TOP}/PRIVATE-{number}")
        transaction = int(rival.call(Type.TRANSACTION_START))
        for number in range(FAN_OUT):
            rival.call(Type.WRITE, f"{TOP}/PRIVATE-wide/PRIVATE-{number}", "PRIVATE", transaction=transaction)
        rival.call(Type.TRANSACTION_END, "T", transaction=transaction)
        rival.call(Type.RM, TOP)


def run_private_program(host, writes):
    """Both the client and its parent have private names."""
    parent, program = host.dir / "PRIVATE-program-parent", host.dir / "PRIVATE-program"
    if not parent.exists():
        parent.write_text('"$@"\nexit\n')
        program.symlink_to(__file__)
    run("sh", parent, sys.executable, "-B", program, host.run_dir / "socket", writes,
        env=ENVIRONMENT | {"VXS_BUILD_DIR": BUILD})


def produce_every_form(host, guest):
    """Leaves `guest` over its history quota, with an aggregate commit pending. REQUIRES: the history is running."""
    def squash():
        """Whether a backlog is squashed depends on the timing, so this may need several attempts."""
        host.sync()
        start, pid = host.git("rev-parse", "main", "failed").split(), host.status()["history_pid"]
        os.kill(pid, signal.SIGSTOP)
        run_private_program(host, 2100)
        os.kill(pid, signal.SIGCONT)
        host.sync()
        found = forms_in(host.git("log", "--ignore-missing", "--format=%B", "main", "failed", "--not", *start))
        return "Base-Used" in found and all(f"Record/{name}" in found for name in SQUASHED_TRAILERS)

    def exceed_quota():
        for _ in range(50):
            guest.call(Type.WRITE, f"{top}/PRIVATE-noise", "PRIVATE-" + os.urandom(1000).hex())
        return guest.domid in host.status()["history_over_quota_domains"]["domids"]

    top = f"{guest.home}/PRIVATE-guest"
    host.create((top, guest.domid, 0, {}))
    run_private_program(host, 0)
    exercise(guest, host.client, top)
    guest.call(Type.WRITE, "/PRIVATE-forbidden", "SECRET-forbidden", check=False)
    wait_until(squash, "the history has squashed every kind of record")
    wait_until(exceed_quota, "the guest is over its history quota")
    exercise(guest, host.client, f"{top}/PRIVATE-deferred")


if __name__ == "__main__":
    run_client(sys.argv[1], int(sys.argv[2]))
