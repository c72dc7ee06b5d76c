"""A pool of simulated hosts on loopback addresses, with real etcd, certificates and roles.

List `simulated_host` and `vxenstored-replicate` under RUNS. No privileges are needed. To test the
set-up commands or the network, use tests/system/etcd/machines.py instead.

    with SimulatedPool() as pool:
        a, b = pool.add("host-a"), pool.add("host-b", runs_etcd=False)
        pool.administer("copies", "--enable")
"""

import contextlib
import json
import os
import random
import shutil
import signal
import socket
import sys
import tempfile
from pathlib import Path

from aged_store import copy_aged_store
from programs import BUILD, ENVIRONMENT, Background, Etcd, run, wait_until
from simulated_host import SimulatedHost
from wire_client import TIMEOUT, WireClient


def skip_without_etcd():
    for program, package in {"etcd": "etcd-server", "etcdctl": "etcd-client", "openssl": "openssl"}.items():
        if not shutil.which(program):
            print(f"SKIP: missing package: {package}")
            sys.exit(77)


class PoolHost(SimulatedHost):
    """`replication` and `ha_store` are the tables of the configuration. start() applies changes to them
    and to `build`. The clock runs at its normal rate, unless the test calls advance()."""

    def __init__(self, pool, name, address, build, **settings):
        self.name, self.address, self.services = name, address, {}
        self.replication, self.ha_store = {}, {}
        super().__init__(build, **settings)
        self.copies, self.ha_state, self.ha_run = self.state / "copies", self.dir / "ha", self.dir / "ha-run"
        self.replication = {"name": name, "etcd": [pool.url], **pool.credentials(name)}
        self.ha_store = {"run-dir": self.ha_run, "state-dir": self.ha_state, "ttl": "3s"}
        self.options = ["--config", self.dir / "config"]  # --host excludes --state-dir
        self.state.mkdir()
        self.configure()

    def __exit__(self, *exception):
        self.cut_power()
        super().__exit__(*exception)

    def config_text(self):
        tables = {"replication": dict(self.replication), "ha-store": self.ha_store}
        if self.replication:
            tables["replication"].setdefault("copies-dir", self.copies)
        return f'state-dir = "{self.state}"\n' + super().config_text() + "".join(
            f"[{name}]\n" + "".join(f"{key} = {json.dumps(value, default=str)}\n" for key, value in table.items())
            for name, table in tables.items())

    @property
    def replicator(self):
        return self.build / "replication/vxenstored-replicate"

    def wait_for(self, condition, description):
        wait_until(lambda: condition(self.status()), description)

    def _command(self, *arguments):
        """Returns the replicator's command line and environment. Its clock and disk are the real ones."""
        self.environment["PATH"] = f"{self.build}/daemon:{self.build}/replication:{ENVIRONMENT['PATH']}"
        return ([self.replicator, "--config", self.dir / "config", "--lock-dir", self.dir / "locks", *arguments],
                ENVIRONMENT | {name: self.environment[name] for name in ("PATH", "XENSTORED_RUNDIR")})

    def replicate(self, *arguments, check=True):
        command, environment = self._command(*arguments)
        return run(*command, check=check, env=environment)

    def start(self, service="agent", **variables):
        """Starts or restarts `serve` or `agent`, with more variables."""
        self.stop(service)
        self.configure()
        command, environment = self._command(service)
        with open(self.dir / "log", "a") as log:
            self.services[service] = Background(*command, env=environment | variables, stdout=log, stderr=log,
                                                start_new_session=True)

    def stop(self, service="agent", how=signal.SIGTERM):
        if process := self.services.pop(service, None):
            if how != signal.SIGKILL:
                process.send_signal(how)
                process.wait(TIMEOUT)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait(TIMEOUT)

    def cut_power(self):
        for service in list(self.services):
            self.stop(service, signal.SIGKILL)
        if self.supervisor:
            super().cut_power()
        if (self.ha_run / "journal").is_symlink():
            shutil.rmtree((self.ha_run / "journal").readlink().parent, ignore_errors=True)
        shutil.rmtree(self.ha_run, ignore_errors=True)

    def ha_client(self):
        client = WireClient()
        wait_until(lambda: client.connect_ex(str(self.ha_run / "socket")) == 0, "the HA store listens")
        return client


class SimulatedPool(contextlib.ExitStack):
    """etcd has one member, which is independent of the hosts. A failure prints the hosts' logs."""

    def __init__(self):
        super().__init__()
        self.hosts = {}
        self.network = self._reserve_network()
        self.url = f"https://{self.network}.254:12379"
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="vxs-pool-")))
        self._certificate("ca")
        self.start_etcd()
        self.callback(self.stop_etcd)
        self.etcdctl("user", "add", "root", "--no-password")
        self.etcdctl("user", "grant-role", "root", "root")
        self.etcdctl("auth", "enable")

    def __exit__(self, kind, *exception):
        for name, host in self.hosts.items() if kind else ():
            with contextlib.suppress(OSError):
                print(f"--- {name}\n{host.log()[-3000:]}", file=sys.stderr)
        return super().__exit__(kind, *exception)

    def _reserve_network(self):
        """Concurrent tests share the loopback interface."""
        reservation = self.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        for _ in range(100):
            network = f"127.{random.SystemRandom().randrange(1, 255)}.{random.SystemRandom().randrange(255)}"
            with contextlib.suppress(OSError):
                reservation.bind(f"\0vxs-test-network-{network}")
                return network
        raise RuntimeError("cannot reserve a network")

    def _certificate(self, name, *options):
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", 3650,
            "-subj", f"/CN={name}", "-keyout", self.dir / f"{name}.key", "-out", self.dir / f"{name}.pem", *options)

    def credentials(self, name):
        """Returns the settings ca, cert and key for any name."""
        files = {"ca": self.dir / "ca.pem", "cert": self.dir / f"{name}.pem", "key": self.dir / f"{name}.key"}
        if not files["cert"].exists():
            subject = f"IP:{self.network}.254" if name == "etcd" else f"DNS:{name}"
            self._certificate(name, "-CA", files["ca"], "-CAkey", self.dir / "ca.key",
                              "-addext", f"subjectAltName={subject}", "-addext", "basicConstraints=CA:false")
        return files

    def start_etcd(self):
        server, root = self.credentials("etcd"), self.credentials("root")
        self.etcd = Etcd(
            self.dir, "--client-cert-auth", "--trusted-ca-file", server["ca"], "--cert-file", server["cert"],
            "--key-file", server["key"], "--quota-backend-bytes", 256 << 20, "--auto-compaction-retention=5m",
            url=self.url, client_options=["--cacert", root["ca"], "--cert", root["cert"], "--key", root["key"]])

    def stop_etcd(self):
        self.etcd.stop()

    def etcdctl(self, *arguments, check=True):
        return self.etcd.etcdctl(*arguments, check=check)

    def administer(self, *arguments, check=True):
        """Runs a `vxs pool` command as etcd's root user."""
        options = [f"--{name}={path}" for name, path in self.credentials("root").items()]
        return run(BUILD / "replication/vxenstored-replicate", "--config=/dev/null", f"--etcd={self.url}", *options,
                   "pool", *arguments, check=check)

    def add(self, name, build=BUILD, aged=True, runs_etcd=True, witness=False, start=True, **settings):
        """Registers a machine with its keys and its role in etcd. Unless `start` is false, boots
        it and starts `agent`. `settings` is the table [history]."""
        address = f"{self.network}.{len(self.hosts) + 1}"
        host = self.hosts[name] = self.enter_context(PoolHost(self, name, address, build, **settings))
        self.etcdctl("put", f"/vxs/pool/{'witness' if witness else 'member'}/{name}",
                     f"address={address} etcd={'yes' if runs_etcd else 'no'}")
        self.etcdctl("role", "add", name)
        self.etcdctl("role", "grant-permission", name, "--prefix", "read", "/vxs/")
        for prefix in () if witness else ("lock", "store/ha", f"host/{name}", f"store/{name}", f"vm/{name}"):
            self.etcdctl("role", "grant-permission", name, "--prefix", "readwrite", f"/vxs/{prefix}/")
        self.etcdctl("user", "add", name, "--no-password")
        self.etcdctl("user", "grant-role", name, name)
        if aged and not witness:
            copy_aged_store(host.state)
        if start and not witness:
            host.boot()
        if start:
            host.start()
        return host

    def remove(self, name):
        """The machine keeps running, with a valid certificate."""
        self.etcdctl("user", "delete", name)
        self.etcdctl("role", "delete", name)
        for kind in ("host", "store", "vm"):
            self.etcdctl("del", "--prefix", f"/vxs/{kind}/{name}/")
        for kind in ("member", "witness"):
            self.etcdctl("del", f"/vxs/pool/{kind}/{name}")
