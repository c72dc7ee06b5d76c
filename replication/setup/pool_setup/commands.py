"""The commands that change the membership. Each checks its preconditions and returns a Plan."""

import pathlib
import socket
import tempfile

from . import certificates, invitations, local, membership
from .etcd import Etcd
from .formats import JoinFile
from .local import State
from .machine import Machine, parse_name
from .system import Error, run

ETCD_MEMBERS = 3  # by default, the first machines up to this number run etcd


class Plan:
    """Idempotent steps, and a message to print after the last one."""

    def __init__(self, conclusion):
        self.steps = []
        self.conclusion = conclusion

    def add(self, description, action, *arguments):
        """Appends a step. Its description must complete the phrase "cannot ..."."""
        self.steps.append((description, lambda: action(*arguments)))


def local_etcd_member():
    """Returns this machine, which must have the CA."""
    state = State.load()
    if not state:
        raise Error("this machine was not set up by 'vxs pool create' or 'vxs pool join'",
                    "run this command on a member of the pool that runs etcd")
    machine = state.machine
    if not machine.runs_etcd:
        raise Error("only the machines that run etcd have the pool's CA",
                    "run this command on one of them. To renew this host's certificate, run "
                    f"'vxs pool add {machine.name} {machine.address}' there, and join again")
    for path in (certificates.CA_KEY, certificates.CA_CERTIFICATE):
        if not (local.DIRECTORY / path).exists():
            raise Error(f"{local.DIRECTORY / path} is missing",
                        "run 'vxs pool create' or 'vxs pool join' again")
    return machine


def connect_as_root(machine, options):
    if local.NEXT_CREDENTIALS.exists():
        raise Error("the replacement of the CA is incomplete", "run 'vxs pool replace-ca' again")
    certificates.verify(local.DIRECTORY / "ca.pem", local.DIRECTORY / "admin/root.pem",
                        "check this machine's clock, and run 'vxs pool renew'")
    return Etcd([machine.url()], local.DIRECTORY, options.timeout)


def local_name(options):
    state = State.load()
    return options.name or (state.machine.name if state else parse_name(socket.gethostname()))


def stage(credentials):
    """Returns a temporary directory with credentials, for the checks that precede a plan."""
    directory = pathlib.Path(tempfile.mkdtemp())
    local.write_credentials(credentials, directory)
    return directory


def add_install_step(plan, state, credentials):
    def install():
        if not State.load():
            # Compared with an earlier pool, this one would appear to have been restored.
            local.LAST_SEEN.unlink(missing_ok=True)
        local.NEXT_CREDENTIALS.unlink(missing_ok=True)
        state.save()
        local.write_credentials(credentials)
    plan.add(f"install the certificates in {local.DIRECTORY}", install)


def add_service_steps(plan, etcd, machine):
    def configure():
        endpoints = etcd.voter_urls() if machine.runs_etcd else sorted(etcd.endpoints)
        local.configure_replication(machine, endpoints)

    def start():
        local.restart_running_services()
        run("systemctl", "enable", "--now", "vxenstored-replicate")
        etcd.records("check-confirmed", machine)
        if not machine.is_witness:  # which only keeps copies
            membership.wait_for_heartbeat(etcd, machine)
    plan.add(f"write {local.CONFIG}", configure)
    plan.add("start vxenstored-replicate.service", start)


def rejoin_advice(machines, this):
    lines = "".join(f"\n  vxs pool add {other.name} {other.address}"
                    for other in machines.values() if other.name != this.name)
    return lines and f"\nAdd and join these again, or release and remove the dead ones:{lines}"


def _redundancy_warning(voters):
    if voters >= ETCD_MEMBERS:
        return ""
    members = "1 member" if voters == 1 else f"{voters} members"
    return (f"\netcd has {members}, and needs {ETCD_MEMBERS} to survive a failure. "
            "Add a machine with 'vxs pool add NAME ADDRESS'.")


def create(options):
    machine = Machine(local_name(options), options.address)
    local.check_can_become(machine)
    state = State.load() or State(machine, is_creating=True)
    if not state.is_creating and not (state.member_id and local.has_etcd_log()):
        raise Error("this machine already belongs to a pool, but is not a working etcd member",
                    "use 'vxs pool join' or 'vxs pool restore'")
    credentials = local.read_credentials(machine)
    if state.is_creating and certificates.CA_CERTIFICATE not in credentials:
        credentials = certificates.create_authority()
    elif not {certificates.CA_KEY, certificates.CA_CERTIFICATE} <= credentials.keys():
        raise Error(f"the CA in {local.DIRECTORY} is incomplete",
                    "use 'vxs pool join' or 'vxs pool restore'")
    etcd = Etcd([machine.url()], local.DIRECTORY, options.timeout)

    def start_etcd():
        local.configure_etcd(machine, is_new=state.is_creating)
        local.start_etcd()
        member = etcd.member(machine)
        # From now on, the loss of the data directory must not create an empty pool.
        local.configure_etcd(machine)
        State(machine, member_id=member.id).save()

    plan = Plan(f"{machine.name} is in the pool. Add a host with 'vxs pool add NAME ADDRESS'.")
    add_install_step(plan, state, certificates.issue(machine, credentials))
    plan.add(f"start vxenstored-etcd.service at {machine.url()}", start_etcd)
    plan.add("record the etcd cluster", etcd.records, "join", machine)
    plan.add("enable authentication in etcd", membership.enable_authentication, etcd)
    plan.add(f"register {machine.name} as {machine.role}", membership.register, etcd, machine)
    plan.add("keep copies of the histories on the machines that run etcd",
             etcd.replicate, "pool", "copies", "--enable")
    add_service_steps(plan, etcd, machine)
    return plan


def _machine_to_add(options, machines):
    known = machines.get(options.name)
    if options.witness or options.etcd is not None:
        role = (options.witness or options.etcd, options.witness)
    elif known:
        role = (known.runs_etcd, known.is_witness)
    else:
        role = (sum(other.runs_etcd for other in machines.values()) < ETCD_MEMBERS, False)
    machine = Machine(options.name, options.address, *role)
    for other in machines.values():
        # TLS compares names without regard to case.
        collides = other.name.lower() == machine.name.lower() or other.address == machine.address
        if collides and not other.can_become(machine):
            raise Error(f"the pool already has {other.name} at {other.address}, {other.role}",
                        f"to replace or change it, first run 'vxs pool remove {other.name}'")
    return machine


def add(options):
    this = local_etcd_member()
    etcd = connect_as_root(this, options)
    etcd.records("check-confirmed", this)
    machine = _machine_to_add(options, membership.read_machines(etcd))
    if machine == this:
        raise Error("it is this machine", "to renew its certificates, run 'vxs pool renew'")
    path = options.output or pathlib.Path(f"{machine.name}.join")
    check_output(path, JoinFile)

    def write():
        ca = certificates.authority(local.read_credentials(this))
        endpoints = sorted(etcd.voter_urls(), key=lambda url: url != this.url())
        file = JoinFile(machine, etcd.cluster_id(), endpoints, certificates.issue(machine, ca))
        if machine.runs_etcd:
            file.credentials, file.sealed = invitations.seal(etcd, machine, file.credentials)
        file.write(path)

    plan = Plan(f"Copy {path} to {machine.name}, and run 'vxs pool join {path.name}' there.\n" + (
        "Keep the file secret until then. Afterwards, all copies of it are useless."
        if machine.runs_etcd else "The file contains the host's private key, so delete this copy."))
    plan.add(f"register {machine.name} as {machine.role}", membership.register, etcd, machine)
    plan.add(f"write {path}", write)
    return plan


def check_output(path, kind):
    """Checks that `path` can be created, or is an earlier file of the same kind."""
    if not path.parent.is_dir():
        raise Error(f"the directory {path.parent} does not exist")
    if path.exists():
        try:
            if not path.is_file():
                raise Error("not a regular file")
            kind.read(path)
        except Error as error:
            raise Error(f"{path} exists and has other contents", "choose another name") from error


def _open_join_file(file, options):
    """Returns the machine's credentials, and a client that uses them."""
    machine = file.machine
    again = f"write a new join file with 'vxs pool add {machine.name} {machine.address}'"
    obsolete = Error(f"{options.file} has been used, or predates a restore or the removal of "
                     f"{machine.name}", again)

    def connect(credentials, user):
        directory = stage(credentials)
        certificates.verify(directory / "ca.pem", directory / f"{user}.pem",
                            f"check the clocks of both machines, or {again}")
        return Etcd(file.endpoints, directory, options.timeout, user)

    offered = file.credentials
    if file.sealed:
        offered = invitations.unseal(connect(offered, invitations.STEM), machine, file.sealed) or {}
    # With the installed credentials, a join can be repeated from a used file.
    installed = local.reusable_credentials(machine, file.credentials[certificates.CA_CERTIFICATE])
    credentials = installed | offered
    if credentials.keys() != set(certificates.paths(machine)):
        raise obsolete
    if machine.runs_etcd and installed:
        # A running etcd must never find a certificate that does not match its key.
        credentials = certificates.issue(machine, credentials | installed)
    etcd = connect(credentials, "admin/root" if machine.runs_etcd else "host")
    if (etcd.cluster_id() != file.cluster_id
            or membership.read_machines(etcd).get(machine.name) != machine):
        raise obsolete
    return credentials, etcd


def join(options):
    file = JoinFile.read(options.file)
    machine = file.machine
    local.check_can_become(machine, file.credentials[certificates.CA_CERTIFICATE])
    credentials, etcd = _open_join_file(file, options)
    state = State(machine, member_id=(State.load() or State(machine)).member_id)
    plan = Plan(f"{machine.name} is in the pool.")

    def invalidate():
        if machine.runs_etcd:
            invitations.revoke(etcd, machine)
        try:
            if options.file.is_file():
                file.without_keys().write(options.file.resolve())
        except OSError as error:  # as on a read-only medium
            plan.conclusion += f"\nDelete {options.file}: cannot remove its keys: {error.strerror}."

    add_install_step(plan, state, credentials)
    plan.add(f"remove the keys from {options.file}", invalidate)
    # The machine must stop working in any other cluster before this one counts it as joined.
    plan.add("record the etcd cluster", etcd.records, "join", machine)
    if machine.runs_etcd:
        _add_etcd_steps(plan, etcd, state)
    add_service_steps(plan, etcd, machine)
    return plan


def _add_etcd_steps(plan, etcd, state):
    machine, member = state.machine, etcd.member(state.machine)
    others = [url for url in etcd.voter_urls() if url != machine.url()]
    plan.conclusion += _redundancy_warning(len(others) + 1)
    promote = ("start etcd, and promote it once it has caught up", _promote, etcd, state)
    if member and member.id == state.member_id and local.has_etcd_log():
        plan.add(*promote)
        return
    if member:
        # A member that has lost its log must not vote again under the same ID.
        plan.add("remove this machine's previous etcd member", etcd.remove, member)
    if local.ETCD_SETTINGS.exists() or local.has_etcd_data():
        plan.add("stop this machine's previous etcd, and keep its data", local.retire_etcd_data)

    def add_learner():
        etcd.add_learner(machine)
        members = {entry.peer_url: entry.id for entry in etcd.members()}
        local.configure_etcd(machine, members)
        state.member_id = members.get(machine.peer_url)
        state.save()
    plan.add(f"add {machine.name} to etcd as a learner, which has no vote", add_learner)
    plan.add(*promote)


def _promote(etcd, state):
    try:
        local.start_etcd()
        etcd.wait_until_serving(state.machine.url())
        # Without initial peers, a member that loses its log cannot start and vote again.
        local.configure_etcd(state.machine)
        etcd.promote(state.member_id)
    except Error:
        # etcd allows only one learner, so this one would block the next join.
        if (member := etcd.member(state.machine)) and member.is_learner:
            etcd.remove(member)
            local.retire_etcd_data()
        raise


def remove(options):
    this = local_etcd_member()
    if options.name == this.name:
        raise Error("it is this machine", "run this command on another machine that runs etcd")
    etcd = connect_as_root(this, options)
    etcd.records("check-confirmed", this)
    machines = membership.read_machines(etcd)
    if not (machine := machines.get(options.name)):
        raise Error(f"it is not in the pool, which consists of {', '.join(machines)}")
    membership.check_has_no_locks(etcd, machine)
    membership.check_is_stopped(etcd, machine)
    member = etcd.member(machine)
    remaining = [url for url in etcd.voter_urls() if url != machine.url()]
    if member and not member.is_learner:
        down = [url for url in remaining if not etcd.is_healthy(url)]
        if 2 * len(down) >= len(remaining):
            raise Error(f"etcd would lose its quorum: no reply from {', '.join(down)}",
                        "first repair the machines that are down, or remove them with "
                        "'vxs pool remove NAME'")

    plan = Plan(f"{machine.name} is no longer in the pool.{_redundancy_warning(len(remaining))}")
    plan.add(f"delete the etcd user and role of {machine.name}", membership.revoke, etcd, machine)
    plan.add(f"revoke the join files of {machine.name}", invitations.revoke, etcd, machine)
    if member:
        plan.add(f"remove the etcd member at {machine.address}", etcd.remove, member)
    if machine.runs_etcd and len(remaining) == 1:
        # A host that has several endpoints takes a single member for a forced new cluster.
        plan.add(f"write {local.CONFIG}", local.configure_replication, this, remaining)
        plan.add("restart the pool's services on this machine", local.restart_running_services)
        if others := [name for name, other in machines.items() if not other.runs_etcd]:
            plan.conclusion += f"\nUntil then, add and join {', '.join(others)} again."
    if not machine.is_witness:
        plan.conclusion += ("\nAny copies of its history remain until they expire or you delete "
                            "them; see vxs-pool(1).")
    if machine.runs_etcd:
        plan.conclusion += (f"\nIf {machine.name} has ever joined, its disk has the CA's key, which "
                            "gives full control of the pool. Unless you erase "
                            f"{local.DIRECTORY} there, run 'vxs pool replace-ca'.")
    plan.add(f"delete the VM list and membership of {machine.name}",
             etcd.records, "delete", machine)
    return plan


def renew(_options):
    machine = local_etcd_member()
    plan = Plan(f"The certificates of {machine.name} are valid for as long as the pool's CA.")
    # etcd and our services reload these files, so they need no restart.
    plan.add(f"replace the certificates in {local.DIRECTORY}", local.write_credentials,
             certificates.issue(machine, local.read_credentials(machine)))
    return plan
