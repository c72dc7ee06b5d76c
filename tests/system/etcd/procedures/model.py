"""The true state of the hosts and disks, and the safety rules. It never reads the product's state."""

import dataclasses
import itertools

ETCD_HOSTS = {"host-a", "host-b", "host-c"}


class SafetyViolation(Exception):
    pass


@dataclasses.dataclass(eq=False)
class Cluster:
    """One etcd cluster. Each restore creates another."""

    members: set
    joined: set


@dataclasses.dataclass(frozen=True)
class Snapshot:
    """The contents of a backup, or of one member's data directory."""

    members: frozenset
    releases: frozenset  # of Image.number


@dataclasses.dataclass
class Image:
    """A saved VM. The file remains after it has been used or given up."""

    number: int
    uuid: str
    disk_changed: bool = False
    released: bool = False

    @property
    def is_stale(self):
        return self.disk_changed or self.released


class Model:
    """Hosts and VMs are identified by name. Each VM has one disk."""

    def __init__(self, hosts):
        self.on = set(hosts)
        self.etcd_enabled = ETCD_HOSTS & self.on
        self.cluster = Cluster(set(hosts), set(hosts))
        self.cluster_of = dict.fromkeys(hosts, self.cluster)
        self.running = {}  # the host, by VM
        self.images = {}  # by VM and host
        self.releases = set()  # those that the current cluster contains
        self.seen = {host: set() for host in hosts}  # the releases that each host has seen
        self.data = {}  # a Snapshot, by host
        self.acknowledged = set()  # the nodes in the HA store, since the last accepted loss
        self._numbers = itertools.count()
        self.replicate()

    # etcd

    def serving(self, cluster=None):
        cluster = cluster or self.cluster
        return {host for host in cluster.joined & self.on & self.etcd_enabled if self.cluster_of[host] is cluster}

    def has_quorum(self, cluster=None):
        return 2 * len(self.serving(cluster)) > len((cluster or self.cluster).joined & ETCD_HOSTS)

    def has_obsolete_quorum(self):
        return any(map(self.has_quorum, set(self.cluster_of.values()) - {self.cluster}))

    def missing_voters(self):
        return self.cluster.joined & ETCD_HOSTS - self.serving()

    def snapshot(self):
        return Snapshot(frozenset(self.cluster.members), frozenset(self.releases))

    def replicate(self):
        if self.has_quorum():
            self.data |= dict.fromkeys(self.serving(), self.snapshot())

    def joined(self, host):
        self.cluster.joined.add(host)
        self.cluster_of[host] = self.cluster
        self.etcd_enabled |= {host} & ETCD_HOSTS
        self.synchronised(host)

    def removed(self, host):
        self.cluster.members.discard(host)
        self.cluster.joined.discard(host)
        if len(self.cluster.joined & ETCD_HOSTS) == 1:
            self.cluster.joined &= ETCD_HOSTS  # The other hosts take this for a forced new cluster.
        self.replicate()

    def restored(self, host, snapshot):
        self.cluster = Cluster(self.cluster.members | snapshot.members, set())
        self.releases = set(snapshot.releases)
        self.joined(host)

    # Hosts and VMs

    def vms_on(self, host):
        return [vm for vm, place in self.running.items() if place == host]

    def images_on(self, host):
        return {vm: image for (vm, place), image in self.images.items() if place == host}

    def powered_off(self, host):
        self.on.remove(host)
        self.running = {vm: place for vm, place in self.running.items() if place != host}

    def saved(self, vm, uuid):
        self.images[vm, self.running.pop(vm)] = Image(next(self._numbers), uuid)

    def released(self, admin, host, only_vm=None):
        for vm, image in self.images_on(host).items():
            if only_vm in (None, vm):
                image.released = True
                self.releases.add(image.number)
                self.seen[admin].add(image.number)
        self.replicate()

    def synchronised(self, host):
        """The host has compared its locks with those of the current cluster."""
        self.releases |= self.seen[host]
        self.seen[host] |= self.releases
        self.replicate()

    def attached(self, vm, host, resumes=False, sender=None):
        """The hotplug script has let a guest write to its disk."""
        if self.running.get(vm) != sender:
            raise SafetyViolation(f"two writers: {vm} got its disk on {host} while it runs on {self.running[vm]}")
        if resumes and (image := self.images[vm, host]).is_stale:
            reason = "its disk has changed" if image.disk_changed else "its lock was released"
            raise SafetyViolation(f"stale image: {vm} resumed on {host} although {reason}")
        self.running[vm] = host
        for (other, _), image in self.images.items():
            image.disk_changed |= other == vm

    def listed(self, host, nodes):
        """The HA store has replied to a client on the host."""
        if missing := self.acknowledged - set(nodes):
            raise SafetyViolation(f"the HA store on {host} lacks acknowledged writes: {sorted(missing)}")

    # The cases that no host can detect. README.md lists them.

    def has_lost_release(self, vm, host):
        image = self.images[vm, host]
        return image.released and image.number not in self.releases | self.seen[host] and vm not in self.running
