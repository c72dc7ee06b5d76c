"""The files and services of the machine on which the command runs."""

import dataclasses
import errno
import grp
import itertools
import json
import pathlib
import re
import secrets
import shutil
import socket
import sys
import tomllib

from . import certificates
from .machine import CLIENT_PORT, PEER_PORT, Machine
from .system import Error, make_directory, rename, require_programs, run, write_file

DIRECTORY = pathlib.Path("/etc/vxenstored/pool")
STATE = DIRECTORY / "machine.json"
NEXT_CREDENTIALS = DIRECTORY / "admin/next.json"  # exists while `replace-ca` is incomplete
ETCD_SETTINGS = DIRECTORY / "etcd/etcd.env"
MAIN_CONFIG = pathlib.Path("/etc/vxenstored/vxenstored.toml")
CONFIG = pathlib.Path("/etc/vxenstored/vxenstored.d/10-pool.toml")
ETCD_DATA = pathlib.Path("/var/lib/vxenstored-etcd")
ENDPOINT_CACHE = pathlib.Path("/var/lib/vxenstored-pool/etcd-endpoints")
LAST_SEEN = pathlib.Path("/var/lib/vxenstored-locks/last-seen")
ETCD_UNIT = "vxenstored-etcd"
HEADER = "# Written by 'vxs pool', which overwrites any changes. See vxs-pool-setup(8).\n"


@dataclasses.dataclass
class State:
    """This machine's place in its pool."""

    machine: Machine
    is_creating: bool = False  # `create` has yet to start etcd, so an empty cluster is intended
    member_id: str | None = None  # the etcd member to which the data directory belongs

    def save(self):
        make_directory(DIRECTORY)
        write_file(STATE, json.dumps(dataclasses.asdict(self)) + "\n", 0o644)

    @staticmethod
    def load():
        """Returns None if this machine has not been set up."""
        try:
            fields = json.loads(STATE.read_text())
            return State(Machine(**fields["machine"]), fields["is_creating"], fields["member_id"])
        except FileNotFoundError:
            return None
        except (ValueError, KeyError, TypeError) as error:
            raise Error(f"{STATE} is corrupt", "remove this host and add it again") from error


def read_credentials(machine):
    """Returns those credentials that exist."""
    return {path: (DIRECTORY / path).read_text()
            for path in certificates.paths(machine) if (DIRECTORY / path).exists()}


def reusable_credentials(machine, ca):
    """Returns those credentials that exist, unless they are from another CA than `ca`."""
    credentials = read_credentials(machine)
    return credentials if credentials.get(certificates.CA_CERTIFICATE) == ca else {}


def write_credentials(credentials, directory=DIRECTORY):
    # The CA comes last, so that no key from its predecessor is reused after an interruption.
    order = {certificates.CA_KEY: 1, certificates.CA_CERTIFICATE: 2}
    for path, text in sorted(credentials.items(), key=lambda item: order.get(item[0], 0)):
        make_directory((directory / path).parent, 0o700 if path.startswith("admin/") else 0o755)
        if path == "etcd/member.key":
            write_file(directory / path, text, 0o640, group="etcd")
        else:
            write_file(directory / path, text, 0o644 if path.endswith(".pem") else 0o600)


def check_can_become(machine, ca=None):
    """Checks that setting this machine up would damage neither another pool nor another etcd."""
    state = State.load()
    leave = "see 'Remove a host' in /usr/share/doc/vxenstored/how-to/pool.md"
    if state and not (old := state.machine).can_become(machine):
        raise Error(f"this machine is already {old.name} at {old.address}, {old.role}", leave)
    if ca and (installed := read_credentials(machine).get(certificates.CA_CERTIFICATE, ca)) != ca:
        if certificates.supersedes(installed, ca):
            raise Error("the file is from a CA that has been replaced",
                        "use a new join file. If a restore has brought the old CA back, first run "
                        "'vxs pool replace-ca' on the restored machine")
        if not certificates.supersedes(ca, installed):
            raise Error("this machine belongs to another pool", leave)
    _check_config()
    check_port(machine, 0)
    if not machine.runs_etcd:
        return
    require_programs("etcd")
    warn_without_restore_tool()
    try:
        grp.getgrnam("etcd")
    except KeyError as error:
        raise Error("the group etcd does not exist", "install the package etcd-server") from error
    if not state and has_etcd_data():
        raise Error(f"{ETCD_DATA} contains the data of an earlier pool",
                    "move that directory away if you no longer need it")
    if not state or not is_active(ETCD_UNIT):
        check_port(machine, CLIENT_PORT)
        check_port(machine, PEER_PORT)


def _check_config():
    for path in [MAIN_CONFIG, *CONFIG.parent.glob("[!.]*.toml")]:
        if path == CONFIG or not path.exists():
            continue
        try:
            table = tomllib.loads(path.read_text()).get("replication", {})
        except ValueError as error:
            raise Error(f"{path}: {error}") from error
        for key in ("etcd", "ca", "cert", "key", "name"):
            if isinstance(table, dict) and key in table:
                raise Error(f"{path} already sets '{key}' in [replication]",
                            "remove that setting, unless this host uses your own etcd")


def check_port(machine, port):
    """Checks that the machine's address is local, and that the port is free."""
    family = socket.AF_INET6 if ":" in machine.address else socket.AF_INET
    try:
        socket.create_server((machine.address, port), family=family).close()
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            raise Error(f"port {port} of {machine.address} is in use, probably by another etcd",
                        "stop that program, or see 'Use your own etcd and CA' in "
                        "/usr/share/doc/vxenstored/how-to/pool.md") from error
        raise Error(f"{machine.address} is not an address of this machine",
                    "'ip address' lists them") from error


def has_etcd_data():
    return (ETCD_DATA / "member").exists()


def has_etcd_log():
    """Returns whether etcd has been a member. Even a failed start creates an empty database."""
    return any(ETCD_DATA.glob("member/wal/*.wal"))


def retire_etcd_data():
    """Stops etcd, and renames its data directory if it has one."""
    run("systemctl", "disable", "--now", ETCD_UNIT)
    if has_etcd_data():
        names = (ETCD_DATA.with_suffix(f".old{number}") for number in itertools.count(1))
        target = next(name for name in names if not name.exists())
        rename(ETCD_DATA, target)
        print(f"  kept etcd's previous data in {target}", flush=True)


def configure_etcd(machine, peer_urls=(), is_new=False, port=CLIENT_PORT):
    """Writes etcd's settings. Without data, etcd creates a cluster only if `is_new` is set."""
    # etcd matches the initial members by URL, so only this member's name matters.
    peers = [f"peer:{number}={url}" for number, url in enumerate(peer_urls)
             if url != machine.peer_url]
    tls = {"CLIENT_CERT_AUTH": "true", "TRUSTED_CA_FILE": DIRECTORY / "ca.pem",
           "CERT_FILE": DIRECTORY / "etcd/member.pem", "KEY_FILE": DIRECTORY / "etcd/member.key"}
    settings = {
        "NAME": machine.name,
        "DATA_DIR": ETCD_DATA,
        "LISTEN_CLIENT_URLS": machine.url(port),
        "ADVERTISE_CLIENT_URLS": machine.url(),
        "LISTEN_PEER_URLS": machine.peer_url,
        "INITIAL_ADVERTISE_PEER_URLS": machine.peer_url,
        "INITIAL_CLUSTER": ",".join([f"{machine.name}={machine.peer_url}", *peers]),
        "INITIAL_CLUSTER_STATE": "new" if is_new else "existing",
        "INITIAL_CLUSTER_TOKEN": secrets.token_hex(8),
        # The peer protocol has no roles, so it must not accept a host's certificate.
        "PEER_CERT_ALLOWED_CN": certificates.PEER_NAME,
    } | tls | {f"PEER_{name}": value for name, value in tls.items()}
    write_file(ETCD_SETTINGS, HEADER + "".join(
        f"ETCD_{name}={value}\n" for name, value in settings.items()), 0o644)
    client = {"ENDPOINTS": machine.url(), "CACERT": DIRECTORY / "ca.pem",
              "CERT": DIRECTORY / "admin/root.pem", "KEY": DIRECTORY / "admin/root.key"}
    write_file(DIRECTORY / "admin/etcdctl.sh", HEADER + "".join(
        f"export ETCDCTL_{name}='{value}'\n" for name, value in client.items()))


def start_etcd():
    run("systemctl", "enable", "--now", ETCD_UNIT)
    # The quorum is about to depend on this member, also after a power failure.
    run("sync", "--file-system", "/etc/systemd/system")


def find_restore_tool() -> str:
    """Returns the program that restores a snapshot. etcdctl lost that command in 3.6."""
    if shutil.which("etcdutl"):
        return "etcdutl"
    version = re.search(r"etcdctl version: (\d+)\.(\d+)", run("etcdctl", "version", check=False))
    if version and (int(version[1]), int(version[2])) < (3, 6):
        return "etcdctl"
    raise Error("etcdutl is not installed, and only an etcdctl before 3.6 can replace it",
                "install the etcdutl of your etcd release in PATH")


def warn_without_restore_tool() -> None:
    """Reports the problem before an emergency, without preventing a backup or a join."""
    try:
        find_restore_tool()
    except Error as error:
        print(f"warning: this machine cannot restore the pool: {error}\nhint: {error.hint}",
              file=sys.stderr)


def unpack_snapshot(machine, snapshot, target, has_checksum):
    """Creates the data directory of a cluster with a new ID and one member."""
    shutil.rmtree(target, ignore_errors=True)
    run(find_restore_tool(), "snapshot", "restore", snapshot,
        f"--data-dir={target}", f"--name={machine.name}",
        f"--initial-cluster={machine.name}={machine.peer_url}",
        f"--initial-advertise-peer-urls={machine.peer_url}",
        f"--initial-cluster-token={secrets.token_hex(8)}",
        *([] if has_checksum else ["--skip-hash-check"]))
    run("chown", "-R", "etcd:etcd", target)
    run("sync", "--file-system", target)


def configure_replication(machine, endpoints):
    settings = {"name": machine.name, "etcd": endpoints, "ca": f"{DIRECTORY}/ca.pem",
                "cert": f"{DIRECTORY}/host.pem", "key": f"{DIRECTORY}/host.key"}
    make_directory(CONFIG.parent)
    write_file(CONFIG, f"{HEADER}[replication]\n" + "".join(
        f"{name} = {json.dumps(value)}\n" for name, value in settings.items()), 0o644)
    ENDPOINT_CACHE.unlink(missing_ok=True)


def known_etcd_addresses():
    """Returns the addresses of the etcd members that this machine has recorded."""
    text = "\n".join(path.read_text() for path in (CONFIG, ENDPOINT_CACHE) if path.exists())
    return set(re.findall(rf"https://\[?([0-9a-f.:]+)\]?:{CLIENT_PORT}", text))


def is_active(unit):
    return run("systemctl", "is-active", unit, check=False).strip() in ("active", "activating")


def restart_running_services():
    # A unit's sandbox hides the CA's key only if that existed when the unit started.
    run("systemctl", "try-restart", "vxenstored-replicate", "vxenstored-ha", "vxenstored-exporter",
        "vxenstored-web")
