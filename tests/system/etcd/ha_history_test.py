"""Tests that the members of an HA store keep one history, on real etcd and an aged store."""

import collections
import contextlib
import fcntl
import itertools
import json
import os
import random
import re
import shutil
import signal
import threading
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from aged_store import copy_aged_store
from long_run import quick_or_full
from programs import BUILD, ENVIRONMENT, run, run_vxs, wait_until
from simulated_pool import SimulatedPool, skip_without_etcd
from wire_client import Type, WireClient

ARCHIVE_SCRIPT = Path(__file__).resolve().parents[3] / "systemd/vxenstored-archive"
OLD_BUILD = os.environ.get("VXS_OLD_BUILD_DIR")


def history(host):
    return host.ha_state / "history.git"


def git(repository, *arguments):
    return run("git", "--git-dir", repository, *arguments, check=False).stdout


def vxs(host, *arguments, check=True):
    return run_vxs("--config", host.dir / "config", *arguments,
                   check=check, env=ENVIRONMENT | {"XENSTORED_PATH": host.ha_run / "socket"})


def earlier_copies(host):
    return list(history(host).glob("vxenstored/earlier/*"))


def holds(host, text):
    return any(text in git(repository, "cat-file", "--batch", "--batch-all-objects", "--unordered")
               for repository in (history(host), *earlier_copies(host)))


class HaTest(unittest.TestCase):
    def setUp(self):
        self.pool = self.enterContext(SimulatedPool())
        self.a, self.b, self.c = self.hosts = [self.pool.add(f"host-{name}", aged=False, start=False) for name in "abc"]
        for host in self.hosts:
            host.config_text = lambda text=host.config_text: 'journal-max-size = "16MiB"\n' + text()
        self.numbers, self.acknowledged = itertools.count(), set()

    def tearDown(self):
        for host in self.hosts:  # ctest shows this after a failure.
            print(f"--- {host.name}\n{host.log()[-5000:] if (host.dir / 'log').exists() else ''}")
        print(self.pool.etcdctl("get", "--prefix", "/vxs/store/ha/copy/").stdout)

    def start_aged(self, *standbys):
        """Makes the aged store the HA store, with host-a as its leader."""
        copy_aged_store(self.a.state)
        self.a.boot()
        self.a.sync()
        self.a.supervisor.terminate()
        self.a.supervisor.wait()
        self.a.replicate("pool", "bootstrap", "ha", "--journal-dir", self.a.run_dir / ".vxenstored/journal")
        self.a.shut_down()
        self.a.ha_state.mkdir()
        self.a.history.rename(history(self.a))
        self.start(self.a)
        self.write(self.a)
        self.start(*standbys)
        self.converge()

    def start(self, *hosts):
        for host in hosts:
            (host.dir / "boot-id").write_text(f"{uuid.uuid4()}\n")
            host.start("serve", FAKE_HOSTNAME=host.name, **{
                name: host.environment[name] for name in ("LD_PRELOAD", "ASAN_OPTIONS", "FAKE_BOOT_ID_FILE")})

    def running(self):
        return [host for host in self.hosts if "serve" in host.services]

    def leader_field(self, name):
        return re.search(rf" {name}=(\S+)", self.pool.etcdctl("get", "/vxs/store/ha/leader").stdout)[1]

    def leader(self):
        return self.pool.hosts[self.leader_field("host")]

    def transfer(self, host):
        wait_until(lambda: host.replicate("pool", "transfer", host.name, check=False).returncode == 0, "it leads")

    def try_write(self, client):
        number = next(self.numbers)
        path = f"/log/{number // 50}/n{number}"
        if client.call(Type.WRITE, path, number, check=False) != "OK":
            return None
        self.acknowledged.add(path)
        return path

    def write(self, host, path=None, value=None):
        with host.ha_client() as client:
            wait_until(lambda: client.call(Type.WRITE, path, value, check=False) == "OK" if path
                       else self.try_write(client), "a write succeeds")

    def flood(self, host, mebibytes):
        """The journal keeps up to 8 MiB for copies."""
        with host.ha_client() as client:
            for number in range(mebibytes * 4):
                transaction = int(client.call(Type.TRANSACTION_START))
                for node in range(66):
                    client.call(Type.WRITE, f"/bulk/{node}", f"{number:4000}", transaction=transaction, check=False)
                client.call(Type.TRANSACTION_END, "T", transaction=transaction, check=False)

    def flood_records(self, host):
        """Causes three checkpoints, of which the daemon itself needs only two."""
        def work(_):
            with host.ha_client() as client:
                for number in range(650):
                    client.call(Type.WRITE, "/heartbeat", number, check=False)
        with ThreadPoolExecutor(40) as executor:
            list(executor.map(work, range(40)))

    @contextlib.contextmanager
    def load(self):
        """Writes continuously through every member."""
        done = threading.Event()

        def work(host):
            while not done.wait(0.1):
                with contextlib.suppress(OSError), WireClient() as client:
                    client.connect(str(host.ha_run / "socket"))
                    while not done.wait(0.02):
                        self.try_write(client)
        threads = [threading.Thread(target=work, args=[host]) for host in self.hosts]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            done.set()
            for thread in threads:
                thread.join()

    def converge(self, *hosts):
        hosts, mark = hosts or self.running(), str(uuid.uuid4())
        self.write(hosts[0], "/mark", mark)

        def state(host):
            return git(history(host), "for-each-ref"), git(history(host), "rev-list", "--all", "--count")
        wait_until(lambda: all(mark in git(history(host), "show", "main:mark") for host in hosts)
                   and len(set(map(state, hosts))) == 1, "the members have the same history")

    def gaps(self, host):
        return git(history(host), "log", "--all", "--since=2 hours ago", "--grep=^Gap:", "--format=%B")

    def check_history(self, redacted=frozenset()):
        """The history has each change of the store once. It may lack those in `redacted`."""
        self.converge()
        with self.running()[0].ha_client() as client:
            stored = {f"/log/{group}/{name}" for group in client.call(Type.DIRECTORY, "/log").split("\0")
                      for name in client.call(Type.DIRECTORY, f"/log/{group}").split("\0")}
        self.assertEqual(self.acknowledged - stored, set())
        for host in self.running():
            log = vxs(host, "log", "/log", "-n", "0", "--json").stdout
            counts = collections.Counter(path for line in log.splitlines()
                                         for path in json.loads(line).get("paths", []) if "/n" in path)
            self.assertEqual([path for path, count in counts.items() if count > 1 or path not in stored], [])
            self.assertEqual({path for path in stored - set(counts) if int(path.split("n")[-1]) not in redacted}, set())
            self.assertEqual(self.gaps(host), "")
            run("git", "--git-dir", history(host), "fsck", "--connectivity-only")
            self.assertEqual(vxs(host, "read", "/aged/day", "--at", "60d").stdout, "120\n")
            self.assertEqual(vxs(host, "read", "/aged/day", "--at", "aged").stdout, "35\n")


class Failover(HaTest):
    def test_history_pins_refusals_and_archive_continue(self):
        self.start_aged(self.b, self.c)
        archive = self.a.dir / "archive.git"
        git(archive, "init", "--bare", "--object-format=sha1", "--initial-branch=main")
        for setting in ("denyNonFastForwards", "denyDeletes", "shallowUpdate"):
            git(archive, "config", f"receive.{setting}", "true")
        run("chown", "-R", "--reference", history(self.a), archive)

        def push():
            for host in self.running():
                result = run(ARCHIVE_SCRIPT, env=ENVIRONMENT | {"HA_ARCHIVE": archive, "HA_HISTORY": history(host)})
                self.assertEqual(result.stderr, "")
        with self.load():
            push()
            self.transfer(self.b)
            vxs(self.b, "pin", "add", "evidence")
            for command in ("pin add x", "pin rm evidence", "redact --yes"):
                wait_until(lambda: "on the leader, host-b" in vxs(self.c, *command.split(), check=False).stderr,
                           f"a standby refuses '{command}'")
            self.assertIn("one history", vxs(self.c, "--host", "host-b", "log", check=False).stderr)
            self.assertIn("the copy of the HA store is", vxs(self.c, "log", "-n", 1).stderr)
            with self.c.ha_client() as client:
                self.assertEqual(client.call(Type.WRITE, "/refused//node", "", check=False), "EINVAL")
            self.write(self.c)
            self.b.cut_power()
            self.write(self.c)
        self.start(self.b)
        self.check_history()
        push()
        self.assertEqual(git(archive, "for-each-ref"), git(history(self.c), "for-each-ref", "refs/heads"))
        self.assertRegex(vxs(self.b, "log", "/mark").stderr, "the copy of the HA store is .* old")
        for host in self.hosts:
            self.assertIn("evidence", vxs(host, "pin", "list").stdout)
            self.assertIn("EINVAL", vxs(host, "log", "--op", "refused").stdout)
            self.assertEqual(earlier_copies(host), [])

    def test_successor_recreates_the_same_commits_from_a_long_journal(self):
        self.start_aged(self.b)
        wait_until(lambda: "seq 0" not in self.pool.etcdctl("get", "/vxs/store/ha/copy/host-b").stdout, "it reports")
        self.b.stop("serve")
        self.write(self.a)
        self.converge()
        commit = git(history(self.a), "rev-parse", "main")
        self.flood_records(self.a)
        self.converge()
        self.a.cut_power()
        self.start(self.b)
        self.check_history()
        self.assertIn(commit, git(history(self.b), "rev-list", "main"))

    def test_hung_worker_is_reported_and_does_not_delay_a_failover(self):
        self.c.configure(keep_free="1000000GiB")
        self.start_aged(self.b)
        self.start(self.c)
        lock = os.open(history(self.b), os.O_RDONLY)
        self.addCleanup(os.close, lock)
        fcntl.flock(lock, fcntl.LOCK_EX)
        self.write(self.a)
        for text in ("host-b is stale: it has stopped advancing", "host-c is stale: low disk space"):
            wait_until(lambda: text in " ".join(self.a.replicate("pool", "status", check=False).stdout.split()), text)
        self.c.cut_power()
        self.a.cut_power()
        self.write(self.b)
        fcntl.flock(lock, fcntl.LOCK_UN)
        self.check_history()

    def test_failover_does_not_postpone_expiry(self):
        self.b.configure(max_age="30d")
        self.start_aged(self.b, self.c)
        self.transfer(self.b)
        for host in self.hosts:
            wait_until(lambda: vxs(host, "read", "/aged/day", "--at", "60d", check=False).returncode, "it expires")
            self.assertEqual(vxs(host, "read", "/aged/day", "--at", "10d").stdout, "170\n")
            self.assertEqual(vxs(host, "read", "/aged/day", "--at", "aged").stdout, "35\n")
            self.assertEqual(earlier_copies(host), [])


class Absence(HaTest):
    def test_new_member_leads_alone_and_then_takes_the_complete_copy(self):
        self.start_aged()
        self.a.cut_power()
        self.start(self.b, self.c)
        self.write(self.b)
        self.converge()
        self.assertIn("not the leader", self.gaps(self.b))
        self.start(self.a)
        self.check_history()

    def test_complete_copy_is_briefly_unreachable(self):
        self.start_aged()
        self.a.cut_power()
        self.start(self.b)
        self.converge()
        self.a.ha_store["listen"] = f"{self.a.address}:12390"
        self.start(self.a)
        wait_until(lambda: self.b.log().count("from the copy on host-a") > 3 or earlier_copies(self.a), "it retries")
        del self.a.ha_store["listen"]
        self.start(self.a)
        self.check_history()

    def test_copy_that_the_journal_no_longer_reaches_is_kept_and_redacted(self):
        self.start_aged(self.b)
        self.b.stop("serve")
        self.write(self.a, "/only-on-a", "swordfish")
        self.write(self.a, "/only-on-a", "")
        self.flood(self.a, 12)
        self.converge()
        self.a.stop("serve")
        self.start(self.b)
        self.converge()
        self.flood(self.b, 12)
        self.converge()
        self.start(self.a)
        self.converge()
        self.assertIn("not the leader", self.gaps(self.a))
        self.assertIn("swordfish", run_vxs("-R", *earlier_copies(self.a), "log", "/only-on-a").stdout)
        vxs(self.b, "redact", "--yes", "/only-on-a")
        wait_until(lambda: not holds(self.a, "swordfish"), "the earlier copy is redacted")

    @unittest.skipUnless(OLD_BUILD, "VXS_OLD_BUILD_DIR is not set")
    def test_rolling_upgrade_keeps_the_history_of_the_old_leader(self):
        self.start_aged()
        self.a.stop("serve")
        self.a.build = Path(OLD_BUILD)
        self.start(self.a)
        self.write(self.a)
        self.start(self.b, self.c)
        self.converge()  # The new version follows the old one,
        self.transfer(self.b)
        self.write(self.a)
        self.converge()  # and the old version follows the new one.
        self.a.stop("serve")
        self.write(self.b)
        self.a.build = BUILD
        self.start(self.a)
        self.check_history()


class Redaction(HaTest):
    def test_member_that_was_away_leads_without_the_values(self):
        self.a.configure(redact=["/configured"])
        self.start_aged(self.b, self.c)
        self.write(self.a, "/leak", "swordfish-copied")
        self.converge()
        self.c.cut_power()
        self.write(self.a, "/leak", "swordfish-in-journal")
        self.write(self.a, "/configured", "swordfish-configured")
        vxs(self.a, "redact", "--yes", "/leak")
        self.a.cut_power()
        self.b.cut_power()
        self.assertTrue(holds(self.c, "swordfish"))
        self.start(self.c)
        self.write(self.c, "/leak", "swordfish-new")
        self.converge()
        self.assertFalse(holds(self.c, "swordfish"))
        self.start(self.a, self.b)
        self.check_history(redacted=range(next(self.numbers)))
        self.assertEqual([host.name for host in self.hosts if holds(host, "swordfish")], [])

    def test_rule_that_only_a_repository_has_applies_unless_it_is_withdrawn(self):
        self.start_aged(self.b)
        self.b.stop("serve")
        for path in ("/leak", "/mistake"):
            vxs(self.a, "redact", "--yes", path)
        self.a.stop("serve")
        # These are the guide's steps, which leave the remaining rule only in the repository.
        self.pool.etcdctl("del", "--prefix", "/vxs/store/ha/copy/")
        (self.a.ha_state / "redactions").unlink()
        (history(self.a) / "vxenstored/redact-rules").write_text("/leak\n")
        self.start(self.b)
        self.converge()
        self.start(self.a)
        self.converge()
        self.write(self.a, "/leak", "swordfish")
        self.write(self.a, "/mistake", "harmless")
        self.converge()
        for host in self.running():
            self.assertEqual((holds(host, "swordfish"), holds(host, "harmless")), (False, True))

    def test_damaged_records_are_not_taken_as_absent(self):
        self.start(self.a)
        self.write(self.a)
        self.converge()
        vxs(self.a, "redact", "--yes", "/leak")
        self.a.stop("serve")
        for path in (self.a.ha_state / "last-terms", self.a.ha_run / "journal/.leader"):
            intact = path.read_bytes()
            path.write_bytes(b"")
            self.start(self.a)
            self.assertEqual(self.a.services["serve"].wait(60), 1)
            self.assertRegex(self.a.log(), rf"{path.name}: the file is malformed\W+hint: delete it")
            path.write_bytes(intact)
        # Damaged rules pause the history, but not the store.
        (self.a.ha_state / "redactions").write_bytes(b"")
        self.start(self.a)
        self.write(self.a, "/leak", "swordfish")
        self.write(self.a, "/other", "harmless")
        wait_until(lambda: "redactions: the file is malformed" in self.a.log(), "it reports the file")
        self.assertEqual((self.a.ha_state / "redactions").read_bytes(), b"")
        (self.a.ha_state / "redactions").unlink()
        wait_until(lambda: holds(self.a, "harmless"), "the history resumes")
        self.assertFalse(holds(self.a, "swordfish"))


class Memory(HaTest):
    def test_history_stays_on_disk_if_that_of_the_host_is_in_memory(self):
        self.b.configure(storage="memory")
        self.start_aged(self.b, self.c)
        self.transfer(self.b)
        self.check_history()


class Restore(HaTest):
    def test_history_and_rules_survive_a_return_to_a_backup(self):
        self.start_aged(self.b, self.c)
        self.write(self.a, "/leak", "swordfish")
        data, backup = self.pool.dir / "etcd", self.pool.dir / "backup"
        self.pool.stop_etcd()
        shutil.copytree(data, backup)
        self.pool.start_etcd()
        self.converge()
        vxs(self.leader(), "redact", "--yes", "/leak")
        self.write(self.a, "/lost", "after-the-backup")
        self.converge()
        for host in self.hosts:
            host.cut_power()
        self.pool.stop_etcd()
        shutil.rmtree(data)
        backup.rename(data)
        self.pool.start_etcd()
        self.start(*self.hosts)
        wait_until(lambda: self.leader_field("state") == "recovering", "the store is suspended")
        self.a.replicate("pool", "recover", "--accept-loss", "--from-etcd")
        self.converge()
        for host in self.hosts:
            self.assertIn("data loss in etcd", self.gaps(host))
            self.assertIn("after-the-backup", vxs(host, "log", "/lost").stdout)
            self.assertEqual(vxs(host, "read", "/aged/day", "--at", "60d").stdout, "120\n")
            self.assertFalse(holds(host, "swordfish"))


class RandomFaults(HaTest):
    def test_history_matches_the_clients_record(self):
        seed = int(os.environ.get("VXS_SEED", random.randrange(1 << 32)))
        print("VXS_SEED", seed)
        self.random, redacted = random.Random(seed), ()
        self.start_aged(self.b, self.c)
        for step in range(int(os.environ.get("VXS_SIZE", quick_or_full(1, 2)))):
            with self.load():
                if step % 2:
                    self.redact(f"/leak/{step}")
                    redacted = range(next(self.numbers))
                for fault in self.random.choices([self.kill, self.restart, self.pause, self.transfer], k=4):
                    host = self.random.choice([self.leader(), self.leader(), *self.hosts])
                    print(fault.__name__, host.name)
                    fault(host)
            self.check_history(redacted)
            self.assertEqual([host.name for host in self.hosts if holds(host, "swordfish") or earlier_copies(host)], [])

    def other(self, host):
        return self.random.choice([other for other in self.hosts if other != host])

    def kill(self, host):
        host.cut_power()
        self.write(self.other(host))
        self.start(host)

    def restart(self, host):
        host.stop("serve", self.random.choice([signal.SIGTERM, signal.SIGKILL]))
        self.start(host)
        self.write(host)

    def pause(self, host):
        send = self.random.choice([os.kill, os.killpg])
        send(host.services["serve"].pid, signal.SIGSTOP)
        self.write(self.other(host))
        send(host.services["serve"].pid, signal.SIGCONT)

    def redact(self, path):
        self.write(self.a, path, "swordfish")
        away = self.other(self.leader())
        wait_until(lambda: "swordfish" in git(history(away), "show", f"main:{path[1:]}"), "the secret is copied")
        away.cut_power()
        wait_until(lambda: vxs(self.leader(), "redact", "--yes", path, check=False).returncode == 0, "it is redacted")
        self.start(away)


if __name__ == "__main__":
    skip_without_etcd()
    unittest.main()
