"""Access to the pool's etcd cluster through etcdctl and vxenstored-replicate."""

import dataclasses
import json

from .machine import CLIENT_PORT
from .system import Error, retry, run, run_replicate

UNREACHABLE_HINT = ("more than half of the etcd members must be reachable on TCP ports 2379 and "
                    "2380. Check 'journalctl -u vxenstored-etcd' on each of them")
LEARNER_HINT = ("check that TCP port 2380 is open in both directions, read "
                "'journalctl -u vxenstored-etcd', and run this command again")


@dataclasses.dataclass
class EtcdMember:
    id: str  # hexadecimal
    peer_url: str
    is_learner: bool

    @property
    def client_url(self):
        # etcd itself lists this only after the member has started.
        return f"{self.peer_url.rpartition(':')[0]}:{CLIENT_PORT}"


class Etcd:
    """A client with the credentials `user`.pem and `user`.key from `directory`."""

    def __init__(self, endpoints, directory, timeout, user="admin/root"):
        self.endpoints = list(endpoints)
        self.timeout = timeout
        self._ca = f"{directory}/ca.pem"
        self._identity = [f"--cert={directory}/{user}.pem", f"--key={directory}/{user}.key"]

    def attempt(self, *arguments, endpoint=None, seconds=None, stdin=""):
        """Runs etcdctl once. After a failure, the next call uses the next endpoint."""
        target = endpoint or self.endpoints[0]
        seconds = seconds or max(2, self.timeout // 12)
        try:
            return run("etcdctl", f"--endpoints={target}", f"--cacert={self._ca}", *self._identity,
                       f"--dial-timeout={seconds}s", f"--command-timeout={seconds}s", *arguments,
                       stdin=stdin)
        except Error as error:
            if not endpoint:
                self.endpoints.append(self.endpoints.pop(0))
            cause = str(error).replace("context deadline exceeded", f"no reply within {seconds} s")
            raise Error(f"{target}: {cause.removeprefix('etcdctl: ')}") from error

    def call(self, *arguments, ignore=None, stdin=""):
        """Retries an idempotent command. Returns None after an error that contains `ignore`."""
        def once():
            try:
                return self.attempt(*arguments, stdin=stdin)
            except Error as error:
                if ignore and ignore in str(error):
                    return None
                raise
        return retry(once, self.timeout, UNREACHABLE_HINT)

    def replicate(self, *arguments):
        """Retries an idempotent command of vxenstored-replicate, and returns its output."""
        def once():
            try:
                return run_replicate("--config=/dev/null", f"--etcd={self.endpoints[0]}",
                                     f"--ca={self._ca}", *self._identity, *arguments)
            except Error:
                self.endpoints.append(self.endpoints.pop(0))
                raise
        return retry(once, self.timeout, UNREACHABLE_HINT)

    def records(self, action, machine=None):
        """Performs an action of app/records_command.cc, and returns the words of each line."""
        operands = [f"{machine.name}\t{machine.url_host}\t{machine.runs_etcd:d}\t"
                    f"{machine.is_witness:d}"] if machine else []
        output = self.replicate("records", action, *operands)
        return [line.split("\t") for line in output.splitlines()]

    def add_user(self, name, permissions):
        """Adds a user with a role of the same name. Each permission is an access and a prefix."""
        self.call("role", "add", name, ignore="already exists")
        for access, prefix in permissions:
            self.call("role", "grant-permission", name, "--prefix", access, prefix)
        self.call("user", "add", name, "--no-password", ignore="already exists")
        self.call("user", "grant-role", name, name)

    def cluster_id(self):
        """Returns the cluster's ID, which requires a quorum, or None if access is denied."""
        reply = self.call("get", "/vxs/", "-w", "json", ignore="permission denied")
        return reply and f"{json.loads(reply)['header']['cluster_id']:x}"

    def is_healthy(self, endpoint):
        try:
            self.attempt("get", "/vxs/", endpoint=endpoint)
            return True
        except Error:
            return False

    def members(self):
        def once():
            # etcd 3.4 lists the members from its local state, which this read brings up to date.
            self.attempt("get", "/vxs/")
            return json.loads(self.attempt("member", "list", "-w", "json"))["members"]
        return [EtcdMember(f"{entry['ID']:x}", entry["peerURLs"][0], entry.get("isLearner", False))
                for entry in retry(once, self.timeout, UNREACHABLE_HINT)]

    def member(self, machine):
        """Returns the etcd member at the machine's address, or None."""
        return next((entry for entry in self.members() if entry.peer_url == machine.peer_url), None)

    def voter_urls(self):
        return sorted(member.client_url for member in self.members() if not member.is_learner)

    def add_learner(self, machine):
        """Adds a member that does not count towards the quorum."""
        def once():
            try:
                self.attempt("member", "add", machine.name, "--learner",
                             f"--peer-urls={machine.peer_url}")
            except Error as error:
                if "too many learner" in str(error):
                    raise Error("the join of another machine is incomplete",
                                "'vxs pool status' shows that learner. Run 'vxs pool join' on it "
                                "again, or remove it with 'vxs pool remove'") from error
                if "already exists" not in str(error):
                    raise
        # etcd refuses until all of its members have been connected for five seconds.
        retry(once, self.timeout, "etcd accepts a member only while all others are running. "
              "Start them, or remove a dead one with 'vxs pool remove'")

    def wait_until_serving(self, endpoint):
        """Waits for a member or learner, which serves only after a round trip to the leader."""
        retry(lambda: self.attempt("get", "/vxs/", "--consistency=s", endpoint=endpoint),
              self.timeout, LEARNER_HINT)

    def promote(self, member_id):
        """Gives a learner its vote. etcd refuses until the learner has caught up."""
        def once():
            if not any(entry.id == member_id and not entry.is_learner for entry in self.members()):
                # With authentication, only the leader can promote (etcd issue 20757).
                self.attempt("member", "promote", member_id, endpoint=self._leader_url())
        retry(once, self.timeout, LEARNER_HINT)

    def remove(self, member):
        self.endpoints = [url for url in self.voter_urls() if url != member.client_url]
        self.call("member", "remove", member.id, ignore="member not found")

    def _leader_url(self):
        status = json.loads(self.attempt("endpoint", "status", "-w", "json"))[0]["Status"]
        for member in self.members():
            if int(member.id, 16) == status.get("leader"):
                return member.client_url
        raise Error("etcd has no leader")
