"""`vxs --host` and the pool-wide `vxs why`, on aged hosts with real etcd and real fetches."""

import json
import re
import select
import shutil
import signal
import socket
import subprocess
import unittest
import uuid

from migrations import Vm
from programs import VXS, Background, run_vxs, wait_until
from simulated_host import HOUR
from simulated_pool import SimulatedPool, skip_without_etcd
from wire_client import TIMEOUT


def vxs(host, *arguments):
    """Accepts any exit status. `text` has both streams, unwrapped."""
    result = run_vxs("--config", host.dir / "config", *arguments, check=False, env=host.environment)
    result.text = " ".join((result.stdout + result.stderr).split())
    return result


def objects(host, kind, *arguments):
    lines = map(json.loads, vxs(host, "--json", *arguments).stdout.splitlines())
    return [line for line in lines if line["schema"] == f"{kind}/v1"]


def catch_up(reader, *hosts):
    for host in hosts:
        mark = str(uuid.uuid4())
        host.write("/mark", mark)
        host.sync()
        wait_until(lambda: mark in (text := vxs(reader, "--host", host.name, "read", "/mark").text)
                   and "not all been fetched" not in text, f"{reader.name} has the history of {host.name}")


class PoolTest(unittest.TestCase):
    def setUp(self):
        self.pool = self.enterContext(SimulatedPool())

    def eventually(self, check):
        """On an overloaded machine, vxs rightly reports a slow host as out of reach."""
        failures = []

        def passes():
            try:
                check()
                return True
            except AssertionError as failure:
                failures.append(failure)
                return False
        try:
            wait_until(passes, "the answer is right")
        except AssertionError:
            raise failures[-1] from None

    def expect(self, host, command, status, pattern):
        def check():
            result = vxs(host, *command.split())
            self.assertRegex(result.text, pattern)
            self.assertEqual(result.returncode, status, result.text)
        self.eventually(check)

    def expect_events(self, host, vm, expected):
        def check():
            [itinerary] = objects(host, "itinerary", "why", vm)
            self.assertEqual(", ".join(f"{event['kind']} {event['host']}" for event in itinerary["events"]), expected)
        self.eventually(check)


class Migrations(PoolTest):
    def test_why_follows_vms_to_a_host_that_dies(self):
        a, b, c = self.pool.add("a"), self.pool.add("b", runs_etcd=False), self.pool.add("c", runs_etcd=False)
        self.pool.add("d", aged=False, runs_etcd=False)
        self.pool.administer("copies", "--enable")
        web, idle, gone = Vm(a, "web1"), Vm(b, "idle"), Vm(b, "gone")
        web.migrate(b)
        web.lose_device()
        gone.destroy()
        Vm(a, "twin"), Vm(b, "twin")
        travellers = [Vm(a, toolstack, toolstack) for toolstack in ("xl", "xenopsd")]
        for vm in travellers:
            vm.fail_to_migrate(b)
            vm.migrate(b)
            vm.migrate(a)
        Vm(a, "clone", "xenopsd").migrate(b)
        Vm(b, "clone", "xenopsd")
        renamed = Vm(a, "old-name")
        renamed.migrate(b)
        b.write(f"{renamed.guest.home}/name", "new-name")
        catch_up(a, b)

        # A machine that is not a history server fetches only the histories that have the VM.
        self.expect(a, "pool copies", 0, "b a current.* c a current.* d a current")
        self.expect(c, "why gone", 0, r"^gone \(dom\d+\) on b was destroyed.*the copy of b is .* old")
        self.assertEqual([path.name for path in c.dir.glob("**/copies/[bd].git")], ["b.git"])
        for host in (a, c):
            for vm in travellers:
                for operand in (vm.name, vm.uuid):
                    self.expect_events(host, operand, "start a, finding b, migration b, migration a")
            for name in ("old-name", "new-name"):
                self.expect_events(host, name, "start a, migration b")
        self.expect(a, "why clone", 0, "migrated from a to b.*ambiguous")
        self.expect_events(a, "twin", "start a, namesake b")
        self.expect_events(c, "twin", "start b, namesake a")
        self.expect(a, "why aged180 --at 1h", 5, "was destroyed.*could not search d: .*older than the history")
        self.expect(a, "why nothing", 5, "searched 3 other hosts.*cannot find VM")
        self.expect(a, "--host a why web1", 0, r"^web1--migratedaway \(dom1\) migrated out")

        for number in (1, 2):
            (disk := b.dir / f"disks/web{number}").parent.mkdir(exist_ok=True)
            disk.touch()
            b.replicate("lock", "attach", disk, "--device", number, "--domid", web.guest.domid, "--vm", "web1",
                        "--uuid", web.uuid)
        b.cut_power()
        story = (r"^web1 \(dom\d+\) on b .*vif0.* started on a as dom1 .* migrated from a to b .* on b: "
                 r".*mapping shared.* b has been silent or out of reach since 2")
        for host in (a, c):
            self.expect(host, "why web1", 1, story)
            self.expect(host, f"why {idle.uuid}", 5, r"^idle \(dom1\) on b was last seen running(?!.*destroyed)")
            for name in ("web1", "idle"):
                self.assertEqual(vxs(host, "why", name).text.count("b has been silent"), 1)
        self.expect(a, re.search(r"(--host b log \S+)'", vxs(a, "why", "web1").text)[1], 0, "mapping shared")
        self.expect(c, "why", 0, "No problems.*only this host")
        self.expect(a, "why idle --at 1s", 5, "was last seen running")
        self.expect(a, "why aged180", 5, "was destroyed.*may be running on another host: b could not")
        self.expect(a, "--host b ls /local/domain", 0, "out of reach")
        c.replicate("pool", "release", "b", "--already-fenced")
        for host in (a, c):
            self.expect(host, "why web1", 1, "released by force: host=b vm=web1 disk=name-web1 .*@c .*name-web2")
        self.assertNotIn("by force", vxs(a, "why", "idle").text)
        self.pool.remove("b")
        self.expect(a, "why web1", 1, story)
        self.expect(a, "why aged180", 0, "was destroyed")
        self.pool.stop_etcd()
        self.expect(a, "why web1", 1, story)
        a.services["agent"].send_signal(signal.SIGSTOP)
        self.expect(a, "why web1", 1, story + ".*members of the pool are unknown")


class Clocks(PoolTest):
    def test_neither_wrong_clocks_nor_silence_change_the_answer(self):
        a, b = self.pool.add("a"), self.pool.add("b", runs_etcd=False)
        self.pool.administer("copies", "--enable")
        for name, error in (("ahead", HOUR), ("behind", -HOUR)):
            b.step_clock(error)
            vm = Vm(a, name)
            for host in (b, a, b):
                vm.migrate(host)
            vm.destroy()
            b.step_clock(-error)
            catch_up(a, b)
            events = objects(a, "itinerary", "why", name)[0]["events"]
            self.assertEqual([event["host"] for event in events if event["kind"] != "departure"], list("ababb"))

        Vm(b, "starting", connects=False)
        catch_up(a, b)
        b.cut_power()
        a.stop()
        before = objects(a, "diagnosis", "--host", "b", "why", "starting")
        a.advance(5 * HOUR)
        self.assertEqual([(each["as_of_time"], each["verdict"], each["exists"]) for each in
                          objects(a, "diagnosis", "--host", "b", "why", "starting")],
                         [(before[0]["as_of_time"], before[0]["verdict"], True)])
        self.expect(a, "--host b log -n 1", 0, "the copy of b is 5.* h old")

    def test_lasting_offset(self):
        a, b = self.pool.add("a"), self.pool.add("b", start=False)
        b.step_clock(HOUR + HOUR // 120)
        b.boot()
        b.start(**{name: b.environment[name] for name in ("LD_PRELOAD", "ASAN_OPTIONS", "FAKE_CLOCK_FILE")})
        self.pool.administer("copies", "--enable")
        vm = Vm(a, "web1")
        for host in (b, a, b):
            vm.migrate(host)
        for host, other, direction in ((a, b, "ahead"), (b, a, "behind")):
            catch_up(host, other)
            self.expect_events(host, "web1", "start a, migration b, migration a, migration b")
            self.expect(host, "why web1", 0, f"s old; its clock is 60 min {direction}")
        b.cut_power()
        self.expect(a, "why web1", 5, "was last seen running")


class Stale(PoolTest):
    def test_vm_that_started_after_the_end_of_a_copy(self):
        a, b = self.pool.add("a"), self.pool.add("b", runs_etcd=False)
        self.pool.administer("copies", "--enable")
        Vm(a, "moved").destroy()
        Vm(b, "restarted").destroy()
        catch_up(a, b)
        address = f"{self.pool.network}.254"
        self.enterContext(socket.socket()).bind((address, 2391))  # It refuses connections, and keeps b from listening.
        self.pool.etcdctl("put", "/vxs/pool/member/b", f"address={address}")
        self.expect(a, "--host b log -n 1", 0, "out of reach")
        for name in ("moved", "restarted"):
            Vm(b, name)
            self.expect(a, f"why {name}", 5, "the VM list shows this VM on b")

        with open(a.dir / "config", "a") as config:
            config.write("misspelt = 1\n")
        self.expect(a, "pool copies", 0, "b a stale")
        self.expect(a, "pool copies --delete b", 2, "misspelt")
        self.pool.stop_etcd()
        self.expect(a, "pool copies", 3, "b a stale")


class Hosts(PoolTest):
    def test_hosts_that_cannot_be_seen_or_were_reinstalled(self):
        a, b = self.pool.add("a"), self.pool.add("b", runs_etcd=False)
        private = self.pool.add("private", runs_etcd=False, start=False)
        private.replication["share-history"] = False
        private.boot()
        private.start()
        Vm(b, "web1")
        Vm(a, "secret").migrate(private)
        self.expect(a, "--host b log", 3, "pool copies --enable")
        self.assertRegex(vxs(a, "pool").text, "not copied.* pool copies --enable")
        self.expect(a, "why web1", 5, "could not search b.*pool copies --enable.*the VM list shows this VM on b")

        self.pool.administer("copies", "--enable")
        catch_up(a, b)
        self.assertNotIn("not copied", vxs(a, "pool").text)
        self.expect(a, "--host typo log", 3, "typo.*hint:")
        self.expect(a, "--host private log", 3, "share-history")
        self.expect(a, "why secret", 5, "migrated away from a.*could not search private.*shows this VM on private")
        for command in ("log -n 30 /aged/day", "blame /aged --at aged", "read /aged/day --at aged", "pin list",
                        "why aged170"):
            self.assertEqual(*(host.vxs("--host", "b", *command.split()).stdout for host in (a, b)))
        for command in ("fsck", "status --history", "git log -1"):
            self.expect(a, f"--host b {command}", 0, "the copy of b is .* old")

        # b is not a history server, so only the command itself keeps its copy up to date.
        with Background(VXS, "--config", b.dir / "config", "--host", "a", "log", "-f", "/new",
                        env=b.environment, stdout=subprocess.PIPE, bufsize=0) as follower:
            for value in ("first", "second"):
                a.write("/new", value)
                wait_until(lambda: select.select([follower.stdout], [], [], TIMEOUT)[0]
                           and value.encode() in follower.stdout.read(4096), "the change is printed")

        b.cut_power()
        shutil.rmtree(b.state)
        b.boot()
        b.start()
        catch_up(a, b)
        self.expect(a, "--host b log -n 1", 0, "--host b~1 selects its previous history")
        self.expect(a, "--host b~1 read /aged/day --at aged", 0, "^35 .*b replaced this history")
        self.expect(a, "--host b~2 log", 3, "the oldest is --host b~1")
        for host in (a, b):
            self.expect(host, "why web1", 5, r"^web1 \(dom1\) on b~1 was last seen running")
        self.expect(b, "--host b~1 read /aged/day --at aged", 0, "^35 ")
        self.expect(a, "--host a~1 log", 3, "no reachable history server has an earlier history")


if __name__ == "__main__":
    skip_without_etcd()
    unittest.main()
