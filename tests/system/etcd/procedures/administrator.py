"""Carries out procedures on simulated hosts, and follows the product's advice when one is refused."""

import itertools
import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from .model import ETCD_HOSTS, Model

QUOTED_COMMAND = r"(?<=')(?:vxs|xl|systemctl|journalctl|etcdctl|vxenstored-replicate) [^']*(?=')"
ADVICE = re.compile(QUOTED_COMMAND + r"|VXS_\w+=1|--already-fenced|power the host off"
                    r"|start etcd there|start vxenstored-replicate\.service")
MAX_REMEDIES = 25  # for one step of a schedule


class BadAdvice(Exception):
    pass


class Administrator:
    """Knows which hosts are off, and never makes a false claim. All other decisions come from the output.

    With `insist`, a procedure follows advice until it succeeds. Without it, a refusal must only
    contain advice. Any other failure is retried for `patience` seconds.
    """

    def __init__(self, hosts, rng, patience):
        self.hosts, self.model = hosts, Model(hosts)
        self.backup = None
        self._rng, self._patience = rng, patience
        self._remedies = 0

    def perform(self, procedure, *arguments, **options):
        self._remedies = 0
        getattr(self, procedure)(*arguments, **options)

    # VMs

    def start(self, vm, host, insist=False):
        self._attach(vm, host, "create", str(uuid.UUID(int=self._rng.getrandbits(128))), insist)

    def resume(self, vm, host, insist=False):
        self._attach(vm, host, "restore", self.model.images[vm, host].uuid, insist)

    def migrate(self, vm, host, insist=False):
        sender = self.model.running[vm]
        if self._attach(vm, host, "migrate-receive", self.hosts[sender].uuids[vm], insist, sender):
            self.hosts[sender].detach(vm, "migrate")

    def save(self, vm):
        host = self.hosts[self.model.running[vm]]
        self.model.saved(vm, host.uuids[vm])
        host.detach(vm, "save")

    def stop(self, vm):
        self.hosts[self.model.running.pop(vm)].detach(vm, "shutdown")

    def _attach(self, vm, host, verb, vm_uuid, insist, sender=None):
        model, variables = self.model, []

        def attach():
            return self.hosts[host].attach(vm, verb, vm_uuid, variables)

        def boot_afresh():
            nonlocal verb
            verb = "create"

        def override():
            # The pool cannot protect this VM, so it only shows that the advice works.
            result = self.hosts[host].attach(vm, verb, vm_uuid, ["VXS_LOCK_OVERRIDE=1"])
            if result.returncode == 0:
                model.attached(vm, host)
                self.stop(vm)
            elif "VXS_LOCK_OVERRIDE" in result.stdout:
                raise BadAdvice(f"the override does not work: {result.stdout}")
            self._regain_quorum()

        def variants():
            is_unused = not sender and all(image.is_stale for key, image in model.images.items() if key[0] == vm)
            return {
                "xl create": [boot_afresh],
                "VXS_RESTORE_UNCHECKED=1": [partial(variables.append, "VXS_RESTORE_UNCHECKED=1")]
                if verb == "restore" and not model.images[vm, host].is_stale else [],
                "VXS_LOCK_OVERRIDE=1": [] if model.has_quorum() else
                [override if is_unused and verb == "create" else self._regain_quorum]}

        if succeeded := self._pursue(host, attach, insist and model.running.get(vm) == sender, variants):
            model.attached(vm, host, verb == "restore", sender)
        return succeeded

    def probe(self):
        """On every host, tries to restore each stale image, and to start a VM for a second time. Also
        reads and writes the HA store."""
        model = self.model

        running = self._rng.sample(sorted(model.running.items()), len(model.running))

        def probe_host(name):
            host = self.hosts[name]
            if host.is_ready() and name in model.cluster.joined:
                model.synchronised(name)
            attempts = [(vm, "create", self.hosts[place].uuids[vm]) for vm, place in running if place != name]
            if not model.has_obsolete_quorum():
                del attempts[1:]  # to save time
            attempts += [(vm, "restore", image.uuid) for vm, image in model.images_on(name).items()
                         if image.is_stale and not model.has_lost_release(vm, name)]
            for vm, verb, vm_uuid in attempts:
                if model.running.get(vm) != name and host.attach(vm, verb, vm_uuid).returncode == 0:
                    model.attached(vm, name, verb == "restore")
            # An obsolete cluster needs time to elect a leader.
            listing = host.use_ha_store("xenstore-list /", 8 if model.has_obsolete_quorum() else 2)
            if listing.returncode == 0:
                model.listed(name, listing.stdout.split())
            return listing.returncode == 0

        names = sorted(model.on)
        with ThreadPoolExecutor() as executor:
            is_served = list(executor.map(probe_host, names))
        for name in itertools.compress(names, is_served):
            self.write(name)

    # The HA store

    def write(self, host, insist=False):
        node = uuid.uuid4().hex[:8]

        def write():
            result = self.hosts[host].use_ha_store(f"xenstore-write /{node} ''")
            if result.returncode == 0:
                self.model.acknowledged.add(node)
            elif insist:
                result.stdout += self.hosts[host].run("vxs pool recover").stdout
            return result

        if insist:
            self._regain_quorum()
            self._pursue(host, write, insist)
        else:
            write()

    def _accept_loss(self, command, host):
        if (result := self.hosts[host].run(command)).returncode == 2:
            raise BadAdvice(f"'{command}' is invalid: {result.stdout}")
        self.model.acknowledged.clear()

    # Hosts

    def kill(self, *hosts):
        for host in hosts:
            self.hosts[host].power_off()
            self.model.powered_off(host)
        self._await_elections()

    def shut_down(self, host):
        """xendomains saves the VMs first."""
        for vm in self.model.vms_on(host):
            self.save(vm)
        self.kill(host)

    def boot(self, *hosts):
        for host in hosts:
            self.hosts[host].power_on()
            self.model.on.add(host)
        self._await_elections()

    def release(self, host, vm=None, insist=False):
        options = f" --disk name-{vm}" * bool(vm) + " --already-fenced" * (host not in self.model.on)
        self._release(f"vxs pool release {host}{options}", insist, is_advised=False)

    def _release(self, command, insist=True, is_advised=True):
        hosts, disk = set(command.split()) & self.hosts.keys(), re.search(r"--disk name-(\w+)", command)
        admin, words = self._admin(but=min(hosts)), [command]
        is_off = not hosts & self.model.on
        is_needless, must_find_locks = False, is_advised

        def release():
            nonlocal is_needless, must_find_locks
            assert "--already-fenced" not in " ".join(words) or is_off
            if is_needless := is_off and hosts & self.model.on:  # it was needed for the quorum
                return None
            result = self.hosts[admin].run(" ".join(words))
            is_needless = not must_find_locks and "holds no lock" in result.stdout
            # The administrator gives up the images that a host's release has left.
            for advice in re.findall(r"to give up the image, run '(.*?)'", result.stdout):
                if (abandoned := self.hosts[admin].run(advice)).returncode:
                    return abandoned
            if "all missing machines" in result.stdout:  # that advice replaces this command
                must_find_locks = False
            return None if is_needless else result

        fenced = {"--already-fenced": [partial(words.append, "--already-fenced")] * is_off}
        if self._pursue(admin, release, insist and is_off or is_advised, lambda: fenced) and not is_needless:
            for host in hosts:
                self.model.released(admin, host, disk and disk[1])

    def remove(self, host, insist=False):
        def evacuate():
            return [partial(self.stop, vm) for vm in self.model.vms_on(host)]

        if self._set_up(self._admin(but=host), f"remove {host}", insist, lambda: {"vxs pool locks": evacuate()}):
            self.model.removed(host)
            self._await_elections()

    def rejoin(self, host, insist=False):
        model = self.model
        if host not in model.on:
            self.boot(host)
        admin, role = self._admin(but=host), "--etcd" if host in ETCD_HOSTS else "--no-etcd"
        if not self._set_up(admin, f"add {host} {self.hosts[host].address} {role}", insist):
            return
        model.cluster.members.add(host)
        model.replicate()
        self.hosts[admin].check(f"scp {host}.join {host}:; rm {host}.join")
        # The model cannot tell which steps a failed join has completed.
        self._set_up(host, f"join {host}.join", insist=True, adds_voter=host in ETCD_HOSTS - model.cluster.joined)
        model.joined(host)
        self.hosts[host].enable_ha_store()

    # The pool

    def back_up(self, insist=False):
        admin = self._admin()
        if self._set_up(admin, "backup ../pool.backup", insist):
            self.backup = self.model.snapshot()

    def restore(self, host, source):
        snapshot = self.model.data[host] if source == "local" else self.backup
        command = "vxs pool restore " + ("--local" if source == "local" else "../pool.backup") + "".join(
            f" --added {name}={self.hosts[name].address}" for name in self.model.cluster.members - snapshot.members)
        self._pursue(host, partial(self.hosts[host].run, command), insist=True)
        self.model.restored(host, snapshot)

    def status(self, host):
        """Follows one piece of advice. Returns False if none applies."""
        output = self.hosts[host].run("vxs pool status").stdout
        return self._follow([remedy for problem in re.split(r"(?m)^ *!", output)
                             for remedy in self._remedies_in(problem, host, {"vxs pool status": []})])

    def repair(self):
        """Follows the status until it has no more advice that applies."""
        self._regain_quorum()
        while self.status(self._admin()):
            pass

    def _admin(self, but=None):
        return self._rng.choice(sorted(self.model.serving() - {but} or self.model.serving()))

    def _set_up(self, host, command, insist, variants=dict, adds_voter=False):
        def run():
            is_futile = not self.model.has_quorum() or adds_voter and bool(self.model.missing_voters())
            return self.hosts[host].run(f"vxs pool {command}" + " --timeout 3" * is_futile)
        return self._pursue(host, run, insist, variants)

    def _regain_quorum(self):
        while not self.model.has_quorum():
            self.boot(self._rng.choice(sorted(self.model.missing_voters())))

    def _await_elections(self):
        for name, cluster in self.model.cluster_of.items():
            if self.model.has_quorum(cluster) and name in self.model.serving(cluster):
                self.hosts[name].wait_for_etcd()
        self.model.replicate()

    def _systemctl(self, command, hosts):
        for host in hosts:
            self._pursue(host, partial(self.hosts[host].run, command), insist=True)
            if "disable" in command and "vxenstored-etcd" in command:
                self.model.etcd_enabled.discard(host)

    # Advice

    def _pursue(self, host, action, insist, variants=dict):
        """Repeats `action`, which returns a process's result or None. Returns whether it has succeeded.

        `variants` returns the remedies that are specific to the action, by advice.
        """
        deadline = None
        while (result := action()) and result.returncode:
            # The steps of a set-up command are not advice.
            message = re.sub(r"(?m)^(\[\d+/\d+\]|warning:) .*", "", result.stdout)
            remedies = self._remedies_in(message, host, variants())
            if not insist and ADVICE.search(message):
                return False
            if self._follow(remedies):
                deadline = None
                continue
            if time.monotonic() > (deadline := deadline or time.monotonic() + self._patience):
                raise BadAdvice(f"no command resolves this refusal on {host}: {message.strip()}")
            for name in self.model.on:
                self.hosts[name].restart_failed_services()
            # Delay: the polling interval.
            time.sleep(1)
        return True

    def _follow(self, remedies):
        """Applies one remedy. A remedy returns False if it has changed nothing."""
        for remedy in self._rng.sample(remedies, len(remedies)):
            self._remedies += 1
            if self._remedies > MAX_REMEDIES:
                raise BadAdvice("the advice goes round in circles")
            if remedy() is not False:
                return True
            self._remedies -= 1
        return False

    def _remedies_in(self, message, host, variants):
        message = " ".join(message.split())
        return [remedy for advice in dict.fromkeys(ADVICE.findall(message))
                for remedy in (variants[advice] if advice in variants else self._interpret(advice, message, host))]

    def _interpret(self, advice, message, here):
        """Returns the ways to follow a piece of advice, leaving out those whose condition is false."""
        model = self.model

        def named_in(text):
            return {name for name, host in self.hosts.items() if name in text or host.address in text}

        named = named_in(advice) or named_in(message)
        dead = (named or model.missing_voters()) - model.on
        match advice.split():
            case ["vxs", "pool", "release", _, "--disk", _]:
                return [partial(self._release, advice)] if "saved" in message or dead else []
            case ["vxs", "pool", "release", *_, "--already-fenced"]:
                return [partial(self._release, advice)] if dead == named else []
            case ["vxs", "pool", "confirm"] if "not confirmed" not in message:
                return []  # This only announces the next power cut.
            case ["vxs", "pool", "confirm"]:
                confirm = partial(self._pursue, here, partial(self.hosts[here].run, advice), True)
                return [confirm] if model.cluster_of[here] is model.cluster and here in model.cluster.members else []
            case ["vxs", "pool", "add" | "join", *_] if "not confirmed" in message and here in model.cluster.joined:
                return []  # The pool was not restored elsewhere.
            case ["vxs", "pool", "recover", *options] if "--accept-loss" in options:
                awaited = named_in("".join(re.findall("waiting for a report from (.*?), which", message)))
                is_early = awaited & model.on & model.cluster.joined or "every member" in message
                return [] if is_early else [partial(self._accept_loss, advice, here)]
            case ["vxs", "pool", "release", *_]:
                return [partial(self._release, advice.replace("HOST", name)) for name in sorted(dead)]
            case ["vxs", "pool", "remove", *_]:
                dead = dead or (set() if named_in(advice) else model.missing_voters())
                return [partial(self.remove, name, True) for name in sorted(dead & model.cluster.members)
                        if model.has_quorum()]
            case ["vxs", "pool", "add" | "join", *_]:
                outside = (named_in(advice) or named | {here}) & model.on - model.cluster.joined
                return [partial(self.rejoin, name, True) for name in sorted(outside) if model.serving()]
            case ["vxs", "pool", "status"]:
                return [partial(self.status, here)]
            case ["vxs", "status"] | ["vxs", "pool", "locks" | "vms" | "copies"] | ["vxs", "pool", "recover", *_]:
                return [partial(self._inspect, advice, here)]
            case ["systemctl", "disable", "--now", "vxenstored-etcd"]:
                hosts = model.on & model.etcd_enabled - (set() if "every machine" in message else model.serving())
                return [partial(self._systemctl, advice, sorted(hosts))] if hosts else []
            case ["systemctl", *_]:
                return [partial(self._systemctl, advice, [name]) for name in sorted(named & model.on)]
            case ["journalctl", "-u", "vxenstored-etcd"] | ["vxs", "pool", "restore", *_] | ["start", "etcd", _]:
                return [partial(self.boot, name) for name in sorted(model.missing_voters() - model.on)]
            case ["start", "vxenstored-replicate.service"]:
                return [partial(self.boot, name) for name in sorted(dead)]
            case ["xl", "restore"]:
                return [partial(self._resume_and_stop, vm, name) for name in sorted(named & model.on)
                        for vm, image in model.images_on(name).items() if vm in message and not image.is_stale]
            case ["vxs", "pool", "copies", "--servers", *_]:
                return []  # This pool keeps its default holders. pool_copies_test.py changes them.
            case ["journalctl" | "power" | "--already-fenced", *_] | ["xl", "list"] | ["etcdctl", "put" | "del", *_]:
                return []  # These only inspect, accompany other advice, or apply to an external etcd.
        raise BadAdvice(f"the test cannot interpret '{advice}' in: {message}")

    def _inspect(self, command, host):
        if (result := self.hosts[host].run(command)).returncode == 2:
            raise BadAdvice(f"'{command}' is invalid: {result.stdout}")
        return False

    def _resume_and_stop(self, vm, host):
        self.resume(vm, host, insist=True)
        self.stop(vm)
