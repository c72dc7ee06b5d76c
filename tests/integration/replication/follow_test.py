"""Tests replication/copies with real daemons and Git, but without a network. VXS_SEED selects a random run."""

import contextlib
import fcntl
import json
import os
import random
import re
import shutil
import socket
import subprocess
import time
import unittest
from pathlib import Path

from aged_store import copy_aged_store
from long_run import quick_or_full
from programs import BUILD, ENVIRONMENT, run
from simulated_host import DAY, HOUR, MIB, SECOND, SimulatedHost
from wire_client import TIMEOUT, Type

WORKER = BUILD / "replication/vxenstored-copy"
KIB = 1024


def git(repository, *arguments, stdin=b""):
    result = subprocess.run(["git", "--git-dir", repository, *arguments], input=stdin, env=ENVIRONMENT,
                            capture_output=True, check=False)
    assert result.returncode == 0, result
    return result.stdout


def packet(payload):
    return b"%04x" % (len(payload) + 4) + payload


class Machine(SimulatedHost):
    """Its history is an original while its daemon runs, and otherwise a copy."""

    def __init__(self, **settings):
        super().__init__(**settings)
        self.state.mkdir()
        (self.dir / "boot-id").write_text("holder\n")
        self.random = random.Random(1)

    def command(self, source=None, **options):
        if source:
            options = {"source": source.history, "is_copy": int(not source.supervisor), **options}
        return [BUILD / "replication/copy-driver", self.history, f"run={self.dir}",
                *(f"{key}={value}" for key, value in options.items())]

    def follow(self, source, **options):
        if source and source.supervisor:
            source.sync()
        return json.loads(run(*self.command(source, **options), env=self.environment).stdout)

    def maintain(self, **options):
        return self.follow(None, **options)

    def error(self, source, **options):
        return run(*self.command(source, **options), env=self.environment, check=False).stderr

    def work(self, count=10, size=8):
        """Also makes a merge and a failed transaction, whose bases precede all of the writes."""
        merged, failed = (int(self.client.call(Type.TRANSACTION_START)) for _ in range(2))
        for number in range(count):
            self.write(f"/work/{number % 3}", self.random.randbytes(size // 2).hex())
        for transaction, end in (merged, "T"), (failed, "F"):
            self.client.call(Type.WRITE, "/merged", self.random.random(), transaction=transaction)
            self.client.call(Type.TRANSACTION_END, end, transaction=transaction, check=False)
        self.sync()

    def end_epoch(self):
        self.work()
        self.advance(8 * DAY)
        self.work()

    def redact(self, path="/plan"):
        self.vxs("redact", "--yes", path)

    def reinstall(self):
        self.shut_down()
        shutil.rmtree(self.state)
        self.boot()
        self.work()

    def epochs(self):
        return [int(line.split()[0]) for line in (self.history / "vxenstored/epochs").read_text().splitlines()[:-1]]

    def earlier(self):
        return sorted(self.history.glob("vxenstored/earlier/*"))

    def packs(self):
        return set(self.history.glob("objects/pack/*.pack"))

    def holds(self, text):
        return any(text.encode() in git(path, "cat-file", "--batch-all-objects", "--batch", "--unordered")
                   for path in [self.history, *self.earlier()]) or any(
            text.encode() in path.read_bytes() for path in self.history.rglob("*") if path.is_file())

    def query(self, *arguments):
        result = self.vxs("--repository", self.history, "--trust-index", *arguments)
        return (result.stdout + result.stderr).replace(str(self.dir), "")

    def verify(self):
        for path in self.history, *self.earlier():
            git(path, "fsck", "--strict")
            if (path / "refs/heads/main").exists():
                self.vxs("--repository", path, "fsck")


class CopyTest(unittest.TestCase):
    def machine(self, **settings):
        machine = Machine(**settings)
        self.addCleanup(machine.__exit__)
        return machine

    def setUp(self):
        self.host, self.copy = self.machine(), self.machine()

    def start(self, epochs=1):
        self.host.boot()
        self.host.work()
        for _ in range(epochs - 1):
            self.host.end_epoch()

    def assert_same(self, copy, host):
        for command in ["for-each-ref"], ["rev-list", "--all", "--count"]:
            self.assertEqual(copy.git(*command), host.git(*command))
        copy.verify()

    def converge(self, copy=None, host=None, **options):
        copy, host = copy or self.copy, host or self.host
        self.assertTrue(copy.follow(host, **options)["is_complete"])
        self.assert_same(copy, host)

    def take_over(self, copy):
        """A daemon must continue the copy without repairing or adopting it."""
        copy.step_clock(self.host.now() - copy.now())
        copy.boot()
        copy.work()
        self.assertNotIn("damaged", copy.log())
        self.assertNotRegex((copy.history / "vxenstored/epochs").read_text(), r"^\d+ \d+ 1 ")
        copy.verify()


class Following(CopyTest):
    def test_aged_history_arrives_newest_first(self):
        copy_aged_store(self.host.state)
        self.start()
        self.assertFalse(self.copy.follow(self.host, turn=1)["is_complete"])
        self.assertEqual(self.copy.git("rev-parse", "main"), self.host.git("rev-parse", "main"))
        self.assertIn("not in this copy", self.copy.query("log", "/aged/day"))
        self.copy.verify()
        self.converge()
        for query in ["log", "/aged/day"], ["log", "--failed"]:
            self.assertEqual(self.copy.query(*query), self.host.query(*query))
        self.assertTrue(list(self.copy.history.glob("vxenstored/index/part-*")))
        self.assertEqual([self.copy.error(None, search=name) for name in ("aged175", "other")], ["", "absent\n"])
        self.take_over(self.copy)

    def test_guest_cannot_make_git_refuse_the_history(self):
        self.start()
        self.converge()
        guest = self.host.start_vm("<a>\n\n@ 1 +0000 <")
        deep = "/".join("a" * 1500)
        for name in ".git", "git~1", "GITMOD~1", ".gitmodules", "..", "-", "@", "HEAD", "x" * 3000, "a/" * 900 + "b":
            guest.call(Type.WRITE, f"{guest.home}/data/{name}", "\0\n\ngpgsig \xff", check=False)
        self.host.write("/" + deep, "bottom")
        self.converge()
        self.host.end_epoch()
        self.converge()

    def test_idle_copy_is_confirmed_without_writes(self):
        def files():
            return {path: path.stat().st_mtime_ns for path in self.copy.history.rglob("*")}
        self.start()
        lagging = self.copy.follow(self.host, age=HOUR)["current"]
        self.assertLess(lagging, self.copy.now() - HOUR)
        before, start = files(), self.copy.now()
        self.assertEqual(self.copy.follow(self.host, age=-1)["current"], lagging)
        record = self.copy.follow(self.host)
        self.assertFalse(record["had_work"])
        self.assertGreaterEqual(record["current"], start)
        self.assertEqual(files(), before)
        self.assertEqual(self.copy.maintain()["current"], record["current"])

    def test_adopted_history_with_a_hole(self):
        self.start(2)
        self.host.write("/plan", "hunter2")
        self.host.redact()
        self.host.work()
        self.host.shut_down()
        self.host.history.rename(self.host.dir / "old")
        run("git", "clone", "--mirror", "--no-local", self.host.dir / "old", self.host.history)
        self.start(3)
        while not self.copy.follow(self.host, turn=1)["is_complete"]:
            self.copy.verify()
        self.assert_same(self.copy, self.host)

    def test_history_of_a_release(self):
        archive = Path(__file__).parents[1] / "daemon/update/releases/0.3.0.tar.gz"
        run("tar", "-xf", archive, "-C", self.host.dir, "--no-same-owner", "--strip-components=1",
            "saved/state/history.git")
        self.converge(is_copy=0)
        self.start()
        self.converge()
        self.assertEqual(self.copy.earlier(), [])

    def test_damage_at_the_source(self):
        for later_epochs in 0, 1:
            self.setUp()
            self.start(2)
            self.host.write("/plan", "hunter2")
            self.host.client.call(Type.RM, "/plan")
            for _ in range(later_epochs):
                self.host.end_epoch()
            self.converge()
            self.host.shut_down()
            for pack in self.host.history.glob("objects/pack/pack-2-*.pack"):
                pack.write_bytes(bytes(100))
            self.start()
            newcomer = self.machine()
            self.converge(newcomer)
            for copy, source in (self.copy, self.host), (self.copy, newcomer), (newcomer, self.copy):
                copy.follow(source)
                copy.verify()
                self.assertEqual(copy.git("rev-parse", "main"), self.host.git("rev-parse", "main"))
                self.assertIn("hunter2", copy.query("log", "/plan"))
            self.host.redact()
            for copy, source in (self.copy, self.host), (newcomer, self.copy):
                self.converge(copy, source)
                self.assertFalse(copy.holds("hunter2"))

    def test_standby_converges_without_fetching_everything(self):
        self.start(3)
        self.converge()
        self.host.write("/plan", "hunter2")
        self.host.end_epoch()
        self.host.shut_down()
        self.take_over(self.copy)
        self.converge(self.host, self.copy, is_ha_store=1)
        self.assertEqual(len(self.host.earlier()), 1, "the new leader has a gap where this host has records")
        self.assertIn("hunter2", self.host.git("cat-file", "--batch-all-objects", "--batch"),
                      "the diverged epoch was rewound, and not replaced")
        self.copy.redact()
        self.converge(self.host, self.copy, is_ha_store=1)
        self.assertFalse(self.host.holds("hunter2"))

    def test_standby_keeps_what_the_leader_has_not_copied(self):
        self.start(4)
        standby = self.machine()
        self.converge(standby)
        self.copy.follow(self.host, turn=1)
        self.take_over(self.copy)
        standby.follow(self.copy, is_ha_store=1)
        self.assertEqual((self.copy.epochs()[0], standby.epochs()[0]), (3, 1))
        standby.verify()


class Holders(CopyTest):
    def test_redaction_reaches_a_holder_that_was_away(self):
        for epochs in 1, 2:
            self.setUp()
            self.start(epochs)
            self.host.write("/plan", "hunter2")
            away = self.machine()
            self.converge(away)
            self.assertTrue(away.holds("hunter2"))
            self.host.redact()
            self.converge()
            self.copy.step_clock(DAY)
            self.copy.follow(away)
            self.assertFalse(self.copy.holds("hunter2"))
            self.converge(away, self.copy)
            self.assertFalse(away.holds("hunter2"))
            self.assertEqual(away.earlier() + self.copy.earlier(), [])
            for _ in range(3):
                work = [self.copy.follow(away)["had_work"], away.follow(self.copy)["had_work"]]
            self.assertEqual(work, [False, False])

    def test_incomplete_copy_deletes_nothing_and_is_completed(self):
        self.start(4)
        self.converge()
        self.host.work()
        partial = self.machine()
        partial.follow(self.host, turn=1)
        self.copy.follow(partial)
        partial.follow(self.copy)
        for copy in self.copy, partial:
            self.assert_same(copy, self.host)

    def test_reinstalled_host_keeps_its_earlier_history(self):
        self.start(2)
        self.host.write("/plan", "hunter2")
        away, reader = self.machine(), self.machine()
        self.converge(away)
        self.converge()
        head = git(self.copy.history, "rev-parse", "main")
        self.host.reinstall()
        self.converge()
        self.copy.follow(away)
        for copy in away, reader:
            copy.follow(self.copy)
        for copy in self.copy, away, reader:
            self.assert_same(copy, self.host)
            self.assertEqual([git(path, "rev-parse", "main") for path in copy.earlier()], [head])
        self.host.redact()
        self.converge()
        self.assertFalse(self.copy.holds("hunter2"))
        self.assertEqual(len(self.copy.earlier()), 1)

    def test_repository_replaced_with_a_backup(self):
        self.start(2)
        self.host.shut_down()
        shutil.copytree(self.host.state, self.host.dir / "backup")
        self.start()
        self.host.write("/evidence", "fingerprint")
        self.converge()
        self.host.shut_down()
        shutil.rmtree(self.host.state)
        (self.host.dir / "backup").rename(self.host.state)
        self.start()
        self.converge()
        self.assertEqual(git(self.copy.earlier()[0], "show", "main:evidence"), b"fingerprint\n")


class Limits(CopyTest):
    def test_allowance_drops_the_oldest_epochs_once(self):
        self.start()
        for _ in range(5):
            self.host.work(50, 2000)
            self.host.end_epoch()
        self.converge()
        record = self.copy.maintain(max_bytes=500 * KIB)
        self.assertTrue(record["had_work"])
        self.assertLess(record["bytes"], 500 * KIB)
        epochs = self.copy.epochs()
        self.host.write("/one", "more")
        self.copy.follow(self.host, max_bytes=510 * KIB)
        self.assertEqual(self.copy.epochs(), epochs)
        self.assertIn("not in this copy", self.copy.query("log", "/merged"))
        self.converge(max_bytes=10 * MIB)

    def test_epoch_larger_than_the_allowance_keeps_its_end(self):
        self.start(2)
        reader = self.machine()
        for count in 300, 20, 100, 100, 20:
            self.host.work(count, 2000)
            self.assertLess(self.copy.follow(self.host, max_bytes=400 * KIB)["bytes"], 400 * KIB)
            reader.follow(self.copy)
            for copy in self.copy, reader:
                self.assertEqual(copy.git("for-each-ref"), self.host.git("for-each-ref"))
                self.assertIn("not in this copy", copy.query("log", "/merged"))
                copy.query("log", "--failed")
                copy.verify()
        self.converge()
        self.assertEqual(self.copy.earlier() + reader.earlier(), [])

    def test_full_disk_deletes_only_what_exceeds_the_limit(self):
        self.start()
        self.host.work(300, 2000)
        self.converge()
        self.host.reinstall()
        self.converge()
        packs = self.copy.packs()
        self.host.work()
        self.assertIn("copies --delete", self.copy.error(self.host, reserved=1 << 50))
        self.copy.maintain(reserved=1 << 50)
        self.assertEqual((self.copy.packs(), len(self.copy.earlier())), (packs, 1))
        self.copy.maintain(max_bytes=200 * KIB, reserved=1 << 50)
        self.assertEqual(self.copy.earlier(), [])

    def test_max_age_applies_without_the_host(self):
        self.start(4)
        self.copy.environment = self.host.environment
        self.converge(max_age=30 * DAY // SECOND)
        self.host.cut_power()
        self.host.advance(15 * DAY)
        self.assertTrue(self.copy.maintain()["had_work"])
        self.assertEqual(self.copy.epochs(), [3, 4])
        self.assertIn("older than max-age", self.copy.query("log", "/merged"))
        self.host.step_clock(1000 * DAY)
        self.assertNotEqual(self.copy.maintain()["seq"], 0, "a jump of the clock deletes nothing")
        self.host.advance(2 * DAY)
        self.assertEqual(self.copy.maintain()["seq"], 0)
        self.assertEqual(self.copy.packs(), set())

    def test_small_fetches_are_compacted(self):
        self.start()
        for _ in range(20):
            self.host.work(2)
            self.copy.follow(self.host)
        self.copy.maintain()
        self.assertLess(len(self.copy.packs()), 12)
        self.assert_same(self.copy, self.host)


class Faults(CopyTest):
    def intercept(self, change):
        """Follows the host through change(message, is_pack). Returns the worker's exit status and output."""
        def read_message(stream):
            message = b""
            while (header := stream.read(4)) not in (b"", b"0000"):
                message += header + stream.read(max(int(header, 16) - 4, 0))
            return message + header

        def start(*arguments):
            ours, theirs = socket.socketpair()
            with ours, theirs:
                return ours.makefile("rwb"), subprocess.Popen([WORKER, *arguments], stdin=theirs, text=True,
                                                              stdout=subprocess.PIPE)
        source, server = start("serve", self.host.history, "stamp=1")
        sink, follower = start("follow", self.copy.history, f"max-bytes={MIB}")
        request = b"manifest"
        with contextlib.suppress(ConnectionError), source, sink:
            while request:
                sink.write(change(read_message(source), b"command=fetch" in request))
                sink.flush()
                source.write(request := read_message(sink))
                source.flush()
        server.communicate(timeout=TIMEOUT)
        output = follower.communicate(timeout=TIMEOUT)[0]
        return follower.returncode, output

    def test_source_dies_while_the_copy_starts_again(self):
        def die(message, is_pack):
            if is_pack:
                raise ConnectionError
            return message
        # The epoch is trimmed, an oversized epoch follows, or a trimmed epoch is fetched in full.
        for max_bytes, count, ends_epoch in (0, 800, False), (0, 10, True), (200 * KIB, 150, False):
            with self.subTest(count):
                self.setUp()
                self.start()
                self.host.work(count, 2000)
                self.host.write("/evidence", "fingerprint")
                self.copy.follow(self.host, max_bytes=max_bytes)
                if ends_epoch:
                    self.host.end_epoch()
                    self.host.work(800, 2000)
                self.assertEqual(self.intercept(die)[0], 1)
                self.assertIn("fingerprint", self.copy.query("log", "/evidence"))
                self.host.work()
                self.assertLess(self.copy.follow(self.host, max_bytes=MIB)["bytes"], MIB)
                self.assertEqual(self.copy.git("for-each-ref"), self.host.git("for-each-ref"))
                self.assertEqual(self.copy.earlier(), [])
                self.copy.verify()

    def test_hostile_packs_change_nothing(self):
        self.start()
        self.converge()
        self.host.work()
        scratch = self.host.dir / "scratch"
        git(scratch, "init", "--bare", "--object-format=sha1")
        bomb = git(scratch, "pack-objects", "--stdout",
                   stdin=git(scratch, "hash-object", "-w", "--stdin", stdin=bytes(65 * MIB)))
        commits = git(self.host.history, "rev-list", "--all")
        before = self.copy.packs(), self.copy.git("for-each-ref")
        for pack, error in [(git(self.host.history, "pack-objects", "--stdout", stdin=commits), "Git failed"),
                            (git(scratch, "pack-objects", "--stdout"), "cannot read object"),
                            (bomb, "over limit"), (bytes(2 * MIB), "too large")]:
            reply = b"".join(packet(b"\1" + pack[at:at + 60000]) for at in range(0, len(pack), 60000)) + b"0000"
            self.assertIn(error, self.intercept(lambda message, is_pack: reply if is_pack else message)[1])
            self.assertEqual((self.copy.packs(), self.copy.git("for-each-ref")), before)
            self.assertEqual(list(self.copy.history.glob("vxenstored/tmp/*")), [])
        self.converge()

    def test_hostile_manifests(self):
        self.start(3)
        head = git(self.host.history, "rev-parse", "main").strip()
        names = packet(b"pin %s ../../evil\nref %s refs/epochs/main/../../../evil\n" % (head, head))
        self.assertEqual(self.intercept(lambda message, _: names + message), (0, ""))
        self.assertEqual(list(self.copy.dir.rglob("evil")), [])
        self.assertIn("too long", self.intercept(lambda *_: packet(bytes(60000)) * 200)[1])
        choose = random.Random(1)

        def mutate(message, is_pack):
            if is_pack or not message.endswith(b"\n0000"):
                return message
            values = [b"0", b"1", b"-1", b"9" * 18, b"0" * 40, head]
            return packet(re.sub(rb"(?<=[ ,])\w+", lambda word: choose.choice(values) if choose.random() < 0.02
                                 else word[0], message[4:-4])) + b"0000"
        for _ in range(quick_or_full(15, 150)):
            self.assertIn(self.intercept(mutate)[0], (0, 1))
            self.copy.git("fsck")
        self.converge()

    def test_silent_source_times_out(self):
        ours, theirs = socket.socketpair()
        with ours, theirs:
            result = subprocess.run([WORKER, "follow", self.copy.history, "timeout-ms=50"], stdin=theirs,
                                    capture_output=True, timeout=TIMEOUT, check=False)
        self.assertIn(b"timed out", result.stdout)

    def test_git_is_not_root_and_ignores_the_configuration(self):
        self.start()
        (self.host.history / "config").write_text("[invalid")
        wrapper = self.copy.dir / "bin/git"
        wrapper.parent.mkdir(0o755)
        wrapper.write_text(f'#!/bin/sh\n[ "$(id -u)" != 0 ] && exec {shutil.which("git")} "$@"\n')
        wrapper.chmod(0o755)
        self.copy.environment["PATH"] = f"{wrapper.parent}:{os.environ['PATH']}"
        self.assertTrue(self.copy.follow(self.host)["is_complete"])

    def test_unreadable_epoch_does_not_block_older_ones(self):
        self.start(3)
        self.converge()
        for pack in self.copy.history.glob("objects/pack/pack-2-*.pack"):
            pack.write_bytes(bytes(100))
        reader = self.machine()
        errors = [reader.error(self.copy) for _ in range(6)]
        self.assertIn("cannot fetch epoch 2", errors[0])
        self.assertEqual(reader.epochs(), [1, 3])
        reader.maintain()
        self.converge(reader)

    def test_superseded_pack_is_fetched_again(self):
        self.start()
        behind = self.machine()
        self.converge(behind)
        self.converge(self.copy, behind)
        [first] = self.copy.packs()
        self.host.end_epoch()
        self.converge()
        self.assertIn(first.stem, (self.copy.history / "vxenstored/obsolete").read_text())
        for pack in self.copy.packs():
            pack.write_bytes(bytes(100))
        self.copy.maintain()
        self.copy.follow(behind)
        self.assertIn(first, self.copy.packs())
        self.converge()

    def test_damaged_copy_heals(self):
        self.start(3)
        self.converge()
        for pattern in ("objects/pack/pack-1-*.pack", "objects/pack/pack-3-*.idx", "refs/heads/main", "HEAD",
                        "refs/heads/failed", "vxenstored/copy*", "vxenstored/last-seq", "vxenstored/epochs*"):
            for damage in lambda path: path.write_bytes(path.read_bytes()[::-1]), lambda path: path.unlink():
                with self.subTest(pattern):
                    for path in self.copy.history.glob(pattern):
                        damage(path)
                    self.copy.maintain()
                    self.converge()


class Crashes(CopyTest):
    def test_kill_before_each_rename(self):
        if not shutil.which("strace") or run("strace", "true", check=False).returncode:
            self.skipTest("needs strace")
        self.start(2)
        self.host.write("/plan", "hunter2")
        self.converge()
        self.host.redact()
        self.host.end_epoch()
        for count in range(1, 1000, quick_or_full(4, 1)):
            copy, leader = self.machine(), self.machine()
            shutil.copytree(self.copy.history, copy.history)
            ours, theirs = socket.socketpair()
            with subprocess.Popen([WORKER, "serve", self.host.history], stdin=theirs), ours, theirs:
                status = subprocess.call(["strace", "-o", os.devnull, f"-einject=/^rename:signal=KILL:when={count}",
                                          WORKER, "follow", copy.history], stdin=ours)
            with self.subTest(count):
                copy.git("fsck")
                copy.query("log")
                shutil.copytree(copy.history, leader.history)
                self.take_over(leader)
                leader.cut_power()
                self.converge(copy)
                self.assertEqual((copy.earlier(), copy.holds("hunter2")), ([], False))
            if status == 0:
                break
        self.assertGreater(count, 20)


class Random(CopyTest):
    def kill_fetch(self, copy, source, choose, **options):
        with subprocess.Popen(copy.command(source, **options), env=copy.environment, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as driver:
            # Delay: selects the point of the crash.
            time.sleep(choose.expovariate(10))
            driver.kill()
        lock = os.open(copy.history, os.O_RDONLY)
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.close(lock)
        copy.git("fsck")

    def test_any_order(self):
        seed = int(os.environ.get("VXS_SEED", 1))
        choose, host = random.Random(seed), self.host
        copies = [self.copy, self.machine(), self.machine()]
        host.configure(max_age="60d")
        self.start(2)
        for copy in copies:
            self.converge(copy)
        redacted, learnt = [], {copy: [] for copy in copies}
        for step in range(quick_or_full(25, 120)):
            action = choose.choice(["work", "work", "epoch", "epoch", "pin", "redact", "power", "secret"])
            if action == "work":
                host.work(choose.choice([1, 20, 100]), 1000)
            elif action == "epoch":
                host.end_epoch()
            elif action == "pin":
                host.vxs("pin", "add", f"p{step % 3}", check=False)
                host.vxs("pin", "rm", f"p{(step + 1) % 3}", check=False)
            elif action == "power":
                host.cut_power()
                host.boot()
            elif action == "secret":
                host.write(f"/plan{len(redacted)}", f"hunter{len(redacted)}x")
            else:
                host.redact(f"/plan{len(redacted)}")
                redacted.append(f"hunter{len(redacted)}x")
            host.sync()
            copy, other = choose.sample(copies, 2)
            source = choose.choice([host, other])
            options = {"turn": choose.choice([0, 1]), "max_bytes": choose.choice([0, 0, 200 * KIB])}
            print(seed, step, action, copies.index(copy), [*copies, host].index(source), options, flush=True)
            if choose.random() < 0.4:
                self.kill_fetch(copy, source, choose, **options)
            if error := copy.error(source, **options):
                self.assertIn("too large", error)
            copy.verify()
            learnt[copy] = list(max(learnt[copy], learnt.get(source, redacted)))
            self.assertEqual([secret for secret in learnt[copy][-2:] if copy.holds(secret)], [])
            self.assertEqual(copy.earlier(), [])
        for _ in range(5):
            work = [copy.follow(other, max_bytes=(200 + 200 * index) * KIB)["had_work"]
                    for index, copy in enumerate(copies) for other in copies if other is not copy]
        self.assertFalse(any(work), "copies that follow each other settle")
        host.work()
        for copy in copies:
            self.converge(copy)


if __name__ == "__main__":
    unittest.main()
