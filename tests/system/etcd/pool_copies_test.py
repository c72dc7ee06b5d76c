#!/usr/bin/python3
"""The copies of the hosts' histories: who keeps them, who may fetch them, and when they are deleted."""

import contextlib
import json
import os
import shutil
import signal
import socket
import unittest

from programs import BUILD, ENVIRONMENT, run, wait_until
from simulated_host import HOUR, MIB, has_exited
from simulated_pool import SimulatedPool, skip_without_etcd
from wire_client import TIMEOUT


def git(repository, *arguments):
    return run("git", "--git-dir", repository, *arguments, check=False).stdout


def copy_of(host, holder):
    return holder.copies / f"{host.name}.git"


def has_value(repository, value):
    return value in git(repository, "log", "-n", 20, "main")


def stores(repository, value):
    return value in git(repository, "cat-file", "--batch-all-objects", "--unordered", "--batch")


def size_of(directory):
    return int(run("du", "-sb", directory, check=False).stdout.split()[0])


def note(host, value, *holders):
    host.write("/note", value)
    for holder in holders:
        wait_until(lambda: has_value(copy_of(host, holder), value), f"{holder.name} has {value}")


def copies(member):
    rows = map(json.loads, member.replicate("pool", "copies", "--json", check=False).stdout.splitlines())
    return {(row["host"], row["holder"]): row for row in rows}


def wait_for_state(host, holder, state):
    wait_until(lambda: copies(holder).get((host.name, holder.name), {}).get("state") == state,
               f"the copy of {host.name} on {holder.name} is {state}")


def query(member, request):
    """Returns the service's last packet, whose first letter is 'd' for success (daemon/client/copies.hh)."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as service:
        service.settimeout(TIMEOUT)
        path = str(member.run_dir / ".vxenstored/copies.socket")
        wait_until(lambda: service.connect_ex(path) == 0, "the service listens")
        service.send(request.encode())
        while (reply := service.recv(1 << 16).decode()).startswith("p"):
            pass
        return reply


def wait_for_fetch(host, reader, error=None):
    def has_result():
        reply = query(reader, "f" + host.name)
        return error in reply if error else reply == "d"
    wait_until(has_result, f"a fetch of {host.name} on {reader.name} gives {error or 'a copy'}")


def problems(member):
    lines = map(json.loads, member.replicate("pool", "status", "--json", check=False).stdout.splitlines())
    return " ".join(line["message"] for line in lines if line.get("problem") == "copy-stale")


def restart_with_git(machine, script):
    (machine.dir / "bin").mkdir(0o755)
    (machine.dir / "bin/git").write_text(f"#!/bin/sh\n{script}\n")
    (machine.dir / "bin/git").chmod(0o755)
    machine.start(PATH=f"{machine.dir}/bin:{os.environ['PATH']}")


def children(pid):
    return run("pgrep", "--parent", pid, check=False).stdout.split()


@contextlib.contextmanager
def pool_with_holders(count):
    """The holders are witnesses, which cost less than hosts."""
    with SimulatedPool() as pool:
        holders = [pool.add(f"holder-{number}", witness=True, start=False) for number in range(count)]
        pool.administer("copies", "--enable")
        for holder in holders:
            holder.start()
        yield pool, *holders


class Copies(unittest.TestCase):
    def test_dead_host(self):
        with SimulatedPool() as pool:
            a, b = pool.add("host-a"), pool.add("host-b", aged=False)
            reader = pool.add("reader", aged=False, runs_etcd=False)
            wait_for_fetch(a, reader, "pool copies --enable")
            self.assertIn("permission denied", reader.replicate("pool", "copies", "--enable", check=False).stderr)
            pool.administer("copies", "--enable")
            note(a, "before-reboot", b)
            a.cut_power()
            a.boot()
            a.start()
            note(a, "disk-full", b)
            wait_for_state(a, b, "current")
            wait_until(lambda: "reader" in query(reader, "saged175"), "a search excludes a host")
            self.assertNotIn("host-a", query(b, "saged175"))
            self.assertEqual(problems(reader), "")
            self.assertFalse(reader.copies.exists())
            self.assertNotEqual(copy_of(a, b).stat().st_uid, 0)

            a.cut_power()
            pool.remove("host-a")
            wait_for_state(a, b, "removed")
            wait_until(lambda: query(reader, "fhost-a") and copy_of(a, reader).exists(), "the copy is fetched")
            pool.stop_etcd()
            b.start()
            reader.stop()
            for member in b, reader:
                self.assertEqual(git(copy_of(a, member), "rev-list", "main"), git(a.history, "rev-list", "main"))
                self.assertIn("disk-full", member.vxs("--host", "host-a", "log", "-n", 5).stdout)
                self.assertIn(("host-a", member.name), copies(member))

    def test_absent_holder(self):
        with pool_with_holders(2) as (pool, present, absent):
            redacted = pool.add("redacted", runs_etcd=False)
            deleted, private = (pool.add(name, runs_etcd=False, aged=False) for name in ("deleted", "private"))
            reader = pool.add("reader", witness=True, runs_etcd=False)
            redacted.write("/licence", "hunter2")
            for host in redacted, deleted, private:
                note(host, "first", present, absent)
                wait_for_fetch(host, reader)
            for away in absent, reader:
                self.assertTrue(stores(copy_of(redacted, away), "hunter2"))
                away.cut_power()

            redacted.vxs("redact", "--yes", "/licence")
            note(redacted, "second", present)
            private.replication["share-history"] = False
            private.configure()
            wait_for_state(private, present, "opted_out")
            for host in redacted, deleted, private:
                host.cut_power()
            pool.remove("deleted")
            pool.administer("copies", "--delete", "deleted")
            for machine in present, absent, reader:
                machine.start()
            for machine in absent, reader, present:
                wait_until(lambda: has_value(copy_of(redacted, machine), "second")
                           and not stores(copy_of(redacted, machine), "hunter2"), "the value is redacted")
                for host in deleted, private:
                    wait_until(lambda: not copy_of(host, machine).exists(), f"the copy of {host.name} is deleted")

    def test_only_a_host_needs_a_daemon(self):
        with pool_with_holders(1) as (pool, witness):
            host = pool.add("host-a", runs_etcd=False, aged=False, start=False)
            host.start()
            for machine in witness, host:
                wait_until(lambda: "1 of 1 host up" in machine.vxs("status", check=False).stdout, "the pool is checked")
            wait_until(lambda: "is a witness" in witness.vxs("status", check=False).stdout, "the role is known")
            self.assertNotIn("daemon-down", witness.vxs("--json", "status", check=False).stdout)
            self.assertIn("daemon-down", host.vxs("--json", "status", check=False).stdout)

    def test_shutdown(self):
        with pool_with_holders(2) as (pool, holder, failing):
            a = pool.add("host-a", runs_etcd=False, aged=False)
            a.write("/licence", "hunter2")
            note(a, "first", holder, failing)
            a.vxs("redact", "--yes", "/licence")
            a.stop()
            for machine in holder, failing:
                self.assertFalse(stores(copy_of(a, machine), "hunter2"))
            restart_with_git(failing, "exit 127")
            a.start()
            note(a, "second", holder)
            note(a, "last-words")
            a.stop()
            self.assertTrue(has_value(copy_of(a, holder), "last-words"))
            self.assertIn("the copy on holder-1 may lack", a.log())
            self.assertNotIn("the copy on holder-0 may lack", a.log())

    def test_exit(self):
        """gRPC's threads are still running, so the libraries must not be finalised."""
        traced = ENVIRONMENT | {"LD_DEBUG": "files"}
        self.assertIn("calling fini", run("true", env=traced).stderr)
        result = run(BUILD / "replication/vxenstored-replicate", "--config=/dev/null", "--etcd=http://127.0.0.1:1",
                     "pool", "locks", check=False, env=traced)
        self.assertIn("127.0.0.1:1", result.stderr)
        self.assertNotRegex(result.stderr, "calling fini: .*libcrypto")

    def test_reinstallation(self):
        with pool_with_holders(1) as (pool, holder):
            a = pool.add("host-a", runs_etcd=False)
            note(a, "old-system", holder)
            a.cut_power()
            shutil.rmtree(a.history)
            a.boot()
            a.start()
            note(a, "new-system", holder)
            wait_for_state(a, holder, "current")
            newcomer = pool.add("newcomer", witness=True)
            note(a, "later", newcomer)
            earlier = copy_of(a, newcomer) / "vxenstored/earlier"
            wait_until(lambda: any(has_value(path, "old-system") for path in earlier.glob("*")), "both have arrived")
            self.assertIn("'--host host-a~1'", a.vxs("redact", "--dry-run", "/note").stdout)
            self.assertIn("has a match", a.vxs("--host", "host-a~1", "redact", "--dry-run", "/note").stdout)

    def test_size_limit(self):
        with pool_with_holders(1) as (pool, holder):
            holder.replication["copies-max-size"] = "64MiB"
            holder.start()
            dead, flooded = pool.add("dead", runs_etcd=False), pool.add("flooded", runs_etcd=False, aged=False)
            note(dead, "last-words", holder)
            wait_for_state(dead, holder, "current")
            dead.cut_power()
            while size_of(flooded.history) < 90 * MIB:
                for _ in range(2000):
                    flooded.write("/flood", os.urandom(4000).decode("latin-1"))
                flooded.sync()
            note(flooded, "after-the-flood", holder)
            wait_for_state(flooded, holder, "current")
            wait_until(lambda: 24 * MIB < size_of(holder.copies) <= 64 * MIB, "the copies fill the limit")
            self.assertEqual(git(copy_of(dead, holder), "rev-list", "main"), git(dead.history, "rev-list", "main"))

    def test_full_disk(self):
        with pool_with_holders(1) as (pool, holder):
            dead, live = pool.add("dead", runs_etcd=False, aged=False), pool.add("live", runs_etcd=False, aged=False)
            for _ in range(5000):  # about 20 MiB
                dead.write("/filler", os.urandom(4000).decode("latin-1"))
            for host in dead, live:
                note(host, "evidence", holder)
                host.vxs("redact", "--yes", "/nothing")  # ends the epoch
                host.write("/licence", "hunter2")
                note(host, "last-words", holder)
            dead.cut_power()
            holder.history.mkdir()
            holder.configure(max_size="1000TiB")
            holder.start()
            live.vxs("redact", "--yes", "/licence")
            note(live, "no-room")
            wait_until(lambda: not stores(copy_of(live, holder), "hunter2"), "the value is redacted")
            wait_for_fetch(live, holder, "copies --delete")
            wait_until(lambda: "copies --delete" in holder.vxs("status", "--json", check=False).stdout, "it is shown")
            self.assertEqual(git(copy_of(dead, holder), "rev-list", "main"), git(dead.history, "rev-list", "main"))
            for host in dead, live:
                self.assertTrue(stores(copy_of(host, holder), "evidence"))
            self.assertFalse(stores(copy_of(live, holder), "no-room"))
            holder.history.rmdir()
            note(live, "recovered", holder)

    def test_membership(self):
        with pool_with_holders(1) as (pool, holder):
            a, b = (pool.add(name, runs_etcd=False, aged=False) for name in ("host-a", "host-b"))
            note(a, "shared", holder)
            note(b, "genuine", holder)
            wait_for_fetch(a, b)
            pool.remove("host-b")
            wait_for_state(b, holder, "removed")
            wait_for_fetch(a, b, "must be a member")
            # host-b could be a former name of host-a.
            wait_until(lambda: "copies --delete host-b" in a.vxs("redact", "--dry-run").stdout, "the copy is named")
            self.assertNotRegex(a.vxs("redact", "--dry-run").stdout, "--delete host-a|could be listed")
            self.assertIn("copies --delete host-b", a.vxs("--host", "host-b", "redact", "--yes", check=False).stderr)
            note(a, "confidential", holder)
            # host-a now answers at the address of a new member.
            pool.etcdctl("put", "/vxs/pool/member/host-c", f"address={a.address}")
            wait_until(lambda: "cannot connect" in query(holder, "fhost-c"), "the impostor is refused")
            self.assertFalse((holder.copies / "host-c.git").exists())
            self.assertFalse(stores(copy_of(a, b), "confidential"))
            self.assertIn("not a member", query(holder, "f../history"))
            holder.cut_power()
            self.assertIn("could be listed", a.vxs("redact", "--dry-run").stdout)

    def test_cut_off_from_etcd(self):
        with pool_with_holders(1) as (pool, holder):
            a, b = (pool.add(name, runs_etcd=False, aged=False) for name in ("host-a", "host-b"))
            wait_for_fetch(a, b)
            wait_for_fetch(b, a)
            pool.etcdctl("role", "revoke-permission", "host-a", "--prefix", "/vxs/")
            pool.remove("host-b")
            wait_for_fetch(a, b, "host-a rejected")
            wait_for_fetch(b, a, "host-b rejected")
            pool.stop_etcd()
            note(a, "during-the-outage", holder)
            self.assertFalse(stores(copy_of(a, b), "during-the-outage"))

    def test_max_age(self):
        with pool_with_holders(1) as (pool, holder):
            clock = {name: holder.environment[name] for name in ("LD_PRELOAD", "FAKE_CLOCK_FILE", "ASAN_OPTIONS")}
            expiring, lasting = (pool.add(name, runs_etcd=False, aged=False, max_age=age)
                                 for name, age in (("expiring", "1h"), ("lasting", "30d")))
            for host in expiring, lasting:
                note(host, "personal-data", holder)
                wait_for_state(host, holder, "current")
                host.cut_power()
            holder.stop()
            pool.stop_etcd()
            holder.advance(2 * HOUR)
            holder.start(**clock)
            wait_until(lambda: not list(copy_of(expiring, holder).glob("objects/pack/*")), "the copy has expired")
            self.assertTrue(stores(copy_of(lasting, holder), "personal-data"))

    def test_hung_transfer(self):
        with pool_with_holders(1) as (pool, holder):
            a, hung = (pool.add(name, runs_etcd=False, aged=False) for name in ("host-a", "hung"))
            restart_with_git(hung, "exec tail -f /dev/null")
            note(hung, "never-sent")

            def transfers():
                return [pid for worker in children(hung.services["agent"].pid) for pid in children(worker)]
            wait_until(transfers, "Git hangs")
            [pid] = transfers()
            self.assertNotEqual(run("ps", "-o", "uid=", pid).stdout.strip(), "0")
            note(a, "unaffected", holder)
            self.assertEqual(transfers(), [pid])
            # Unlike the holder's service, which keeps the stream alive, its worker can no longer give up.
            for worker in children(holder.services["agent"].pid):
                run("kill", "-STOP", worker, check=False)
            pool.remove(holder.name)
            wait_until(lambda: has_exited(pid), "the removal has ended the transfer")

    def test_memory(self):
        with pool_with_holders(1) as (pool, holder):
            a, b = (pool.add(name, runs_etcd=False, aged=False) for name in ("host-a", "host-b"))
            note(a, "on-disk", holder)
            a.settings["storage"] = "memory"
            a.start()
            note(a, "until-the-reboot", holder)
            a.shut_down()
            a.boot()
            note(a, "volatile")
            wait_for_state(a, holder, "in_memory")
            wait_for_fetch(b, a)
            self.assertNotIn("host-a", query(holder, "sweb1"))
            self.assertEqual(problems(b), "")

            a.settings["storage"] = "disk"  # from the next boot
            a.start()
            wait_until(lambda: "does not share its history" in query(b, "fhost-a"), "the fetch is refused")
            for copy in copy_of(a, b), copy_of(a, holder):
                wait_until(lambda: has_value(copy, "on-disk"), "the history from before the switch is available")
                self.assertFalse(stores(copy, "volatile"))
            self.assertIn("before the switch to memory will be deleted", a.vxs("redact", "--yes", "/note").stdout)
            for copy in copy_of(a, b), copy_of(a, holder):
                wait_until(lambda: not copy.exists(), "the copy is deleted")

    def test_faults(self):
        with pool_with_holders(4) as (pool, good, no_git, no_space, no_directory):
            restart_with_git(no_git, "exit 127")
            no_space.configure(max_size="1000TiB")
            no_space.history.mkdir()
            no_space.start()
            no_directory.copies.write_text("")
            a, hung, blocked = (pool.add(name, runs_etcd=False, aged=False, start=name != "blocked")
                                for name in ("host-a", "hung", "blocked"))
            with socket.create_server((blocked.address, 2391)):
                blocked.boot()
                blocked.start()
                note(hung, "first", good)
                hung.services["agent"].send_signal(signal.SIGSTOP)
                note(a, "unaffected", good)
                for text in ("host-a's history on holder-1 is missing", "holder-2 has no space",
                             "host-a's history on holder-3 is missing", "blocked's history on holder-0 is missing"):
                    wait_until(lambda: text in problems(a), f"the status contains '{text}'")
                self.assertNotIn("host-a's history on holder-0", problems(a))
                wait_until(lambda: "history service fails" in blocked.vxs("status", "--json", check=False).stdout,
                           "the port is reported")
                self.assertRegex(blocked.vxs("metrics").stdout, 'problem="copy-stale".*} 1')
            no_directory.copies.unlink()
            note(blocked, "recovered", good, no_directory)


if __name__ == "__main__":
    skip_without_etcd()
    unittest.main()
