"""Tests that a report reveals no private text, and that reading a hostile one is safe."""

import ctypes
import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import resource
import struct
import subprocess
import sys
import tarfile
import tempfile
import unittest
import urllib.request
import uuid
import zlib

from aged_store import copy_aged_store
from programs import ENVIRONMENT, SOURCE, VXS, Background, run, run_vxs, wait_until
from simulated_host import SimulatedHost
from wire_client import Type, WireClient

HISTORY = "vxs-report/history.git/"
PACK = HISTORY + "objects/pack/pack-report.pack"
PR_SET_NAME = 15
IN_OPEN = 0x20


def git(repository, *arguments, **options):
    return subprocess.check_output(["git", "-c", "safe.directory=*", "--git-dir", repository, *arguments], **options)


def object_id(kind, data):
    return hashlib.sha1(b"%s %d\0" % (kind, len(data)) + data).digest()


def make_pack(objects):
    pack = b"PACK" + struct.pack(">II", 2, len(objects))
    for kind, data in objects:
        byte, size = kind << 4 | len(data) & 15, len(data) >> 4
        while size:
            pack += bytes([byte | 128])
            byte, size = size & 127, size >> 7
        pack += bytes([byte]) + zlib.compress(data)
    return pack + hashlib.sha1(pack).digest()


class Fixture(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file, self.tmp = self.dir / "report.tar.gz", self.dir / "tmp"
        self.tmp.mkdir()
        self.environment = ENVIRONMENT | {"TMPDIR": str(self.tmp), "XENSTORED_RUNDIR": str(self.dir)}

    def vxs(self, *arguments, source=None, status=(0,)):
        selection = ["-R", source or self.file] if source != "" else []
        result = run_vxs(*selection, *arguments, statuses=status, env=self.environment, cwd=self.dir, timeout=120)
        self.assertEqual(list(self.tmp.iterdir()), [])
        return result.stdout + result.stderr

    def unpack(self):
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.dir))
        subprocess.run(["tar", "-xf", self.file, "-C", directory], check=True)
        return directory / HISTORY

    def contents(self):
        repository = self.unpack()
        git(repository, "fsck", "--strict")
        self.vxs("fsck")
        return gzip.decompress(self.file.read_bytes()) + git(repository, "cat-file", "--batch-all-objects", "--batch")


class SenderTest(Fixture):
    def setUp(self):
        super().setUp()
        self.host = self.enterContext(SimulatedHost())

    def client(self, name):
        ctypes.CDLL(None).prctl(PR_SET_NAME, name.encode(), 0, 0, 0)
        client = self.enterContext(WireClient(self.host.run_dir / "socket"))
        client.call(Type.READ, "/")
        return client

    def report(self, *arguments):
        result = json.loads(self.host.vxs("--json", "report", "-o", self.file, *arguments).stdout)
        return {each["original"]: each["placeholder"] for each in result["placeholders"]}

    def test_planted_text_is_absent(self):
        host, vm_uuid, long_name = self.host, str(uuid.uuid4()), "PLANTED" * 30
        host.boot()
        guest, tool = host.start_vm("PLANTED-vm"), self.client("PLANTED tool")
        front, back = f"{guest.home}/device/vif/0", f"/local/domain/0/backend/vif/{guest.domid}/0"
        values = ["PLANTED", "987654321", "4 PLANTED", "987654321 x", "00:16:3e:fe:dc:ba", vm_uuid, f"/vm/{vm_uuid}",
                  "/PLANTED/vif-bridge", f"{back}/PLANTED", "<omitted> PLANTED", "<redacted>PLANTED", long_name,
                  '"PLANTED\n\xe2\x86\x92PLANTED\x1b', "rbd:PLANTED:key=PLANTED", "PLANTED--incoming"]
        paths = [f"{back}/{key}" for key in "state script hotplug-error hotplug-status frontend domain params".split()]
        paths += [f"{guest.home}/{key}" for key in ("name", "vm", "domid", "control/shutdown", "data/state",
                  "device/PLANTED/PLANTED/state", "device/vif/987654321/state", "error/device/vif/0/error")]
        paths += [f"{back}/{key}" for key in "num_devs sector-size opts-0 queue-987654321 PLANTED-0".split()]
        paths += [f"/vm/{vm_uuid}/name", f"/tool/{long_name}/{long_name}", "/local/domain/987654321/PLANTED"]
        for value in values:
            for path in paths:
                tool.call(Type.WRITE, path, value)
            guest.call(Type.WRITE, f"{front}/state", value)
        for number in range(520):  # Splits the directory.
            tool.call(Type.WRITE, f"/PLANTED/PLANTED{number}", "")
        for client in (guest, tool):
            for path in ("/PLANTED/x", "data/PLANTED", "@PLANTED", "/PLANTED.PLANTED/ = PLANTED", "/a//PLANTED"):
                client.call(Type.WATCH, path, "PLANTED", check=False)
                client.call(Type.WRITE, path, "PLANTED", check=False)
            for end in "TF":
                options = {"transaction": int(client.call(Type.TRANSACTION_START)), "check": False}
                node = f"{guest.home}/data/PLANTED"
                for request in ((Type.READ, node), (Type.DIRECTORY, f"{guest.home}/data"), (Type.GET_PERMS, node),
                                (Type.READ, "/PLANTED x"), (Type.SET_PERMS, node, "PLANTED"),
                                (Type.WRITE, node + "2", long_name)):
                    client.call(*request, **options)
                host.write(node, f"PLANTED{uuid.uuid4()}")
                client.call(Type.TRANSACTION_END, end, **options)
        # The table of requests has a script, the program that it runs, and the most-read paths.
        script, reader = self.dir / "PLANTED-script", self.dir / "PLANTED-reader"
        reader.write_text("import sys\nfrom wire_client import Type, WireClient\nclient = WireClient(sys.argv[1])\n"
                          "for _ in range(2000):\n    client.call(Type.READ, sys.argv[2])\n")
        script.write_text('"$@"\nexit\n')
        run("sh", script, sys.executable, "-B", reader, host.run_dir / "socket", "/PLANTED/PLANTED1",
            env=ENVIRONMENT | {"PYTHONPATH": SOURCE / "tests/support"})
        for _ in range(2000):
            guest.call(Type.READ, "data/PLANTED", check=False)
        host.write(f"{guest.home}/name", "PLANTED-name")
        load = host.vxs("top", "requests").stdout
        for text in ("run by PLANTED-script", "/PLANTED/PLANTED1", "PLANTED-name", "/data/PLANTED"):
            self.assertIn(text, load)
        host.sync()
        host.vxs("pin", "add", "PLANTED")
        hashes = set(host.git("rev-list", "--all").split())
        hashes |= {line.split()[2] for line in host.git("ls-tree", "-rt", "main").splitlines()
                   if line.endswith(("PLANTED", "params"))} - {object_id(b"blob", b"\n").hex()}
        secrets = ["PLANTED", "987654321", "fe:dc:ba", vm_uuid[:13], str(host.dir),
                   (host.dir / "boot-id").read_text().strip(), hashlib.sha256(long_name.encode()).hexdigest()]
        for arguments in ([], [f"dom{guest.domid}"]):
            self.assertIn("PLANTED-vm", self.report(*arguments))
            contents = self.contents()
            self.assertEqual([text for text in secrets if text.encode() in contents], [])
            self.assertEqual(hashes & {each.decode() for each in re.findall(rb"[0-9a-f]{40}", contents)}, set())
            self.assertIn(b"Conflicts-With", contents)
            self.assertRegex(contents, rb"(?s)run by program-\d+.*OPEN SOCKETS")
            self.assertRegex(contents, rb" vm-\d+ \(dom1\) +/local/domain/1/data/node-\d+\n")
            for bucket, name in re.findall(r"~(\w\w)/([\w-]+)", self.vxs("git", "ls-tree", "-r", "main")):
                self.assertEqual(bucket, hashlib.sha256(name.encode()).hexdigest()[:2])

    def test_fields_of_the_host_and_of_later_versions_are_absent(self):
        self.host.boot()
        self.host.sync()
        self.host.shut_down()
        message = """PLANTED

Seq: 90
Domain: 0
Connection: 3 host=PLANTED pid=5 uid=987654321 new=PLANTED command=xenstorePLANTED
Started-By: login=987654321 unit=PLANTED.service pid=4 command=socket-987654321
Request: write /a <omitted> 2000 bytes 987654321abc ×118
Request: PLANTED /a PLANTED
Request: perms /a PLANTED
Step: read /a PLANTED
Step: PLANTED /a
Overwrote: seq=1 domain=0 path=/PLANTED
Became-Directory: /PLANTED
Domain-Event: refused PLANTED /PLANTED PLANTED quota=PLANTED new=PLANTED
Reason: PLANTED low disk space; PLANTED
Boot: PLANTED
PLANTED: PLANTED
"""
        files = {"PLANTED": "PLANTED", "stale": "5 /PLANTED", "releaseDomain": "n0",
                 "domains/~0xx/5": "incarnation 1\nuuid PLANTED\nshutdown PLANTED reason-987654321\nPLANTED 1",
                 "watch-log": "# start=0 previous=0 parts=0 room=1 new=PLANTED\nPLANTED\n"
                              "5 1.000000 watch /a depth=987654321 host=PLANTED tool=PLANTED command=PLANTED"}
        stream = ("commit refs/heads/main\ncommitter PLANTED <PLANTED@PLANTED> 4000000000 +0000\n"
                  f"data <<END\n{message}END\nfrom refs/heads/main^0\n")
        stream += "".join(f"M 644 inline .special/{name}\ndata <<END\n{text}\nEND\n" for name, text in files.items())
        git(self.host.history, "fast-import", "--quiet", input=stream.encode())
        self.report()
        self.assertIn(b"Seq: 90", self.contents())
        self.assertNotRegex(self.contents(), b"PLANTED|987654321")

    def test_races_remain_visible(self):
        host = self.host
        host.boot()
        guest, first, second = host.start_vm("web"), self.client("first"), self.client("second")
        for client, value in ((first, 1), (first, 2), (second, 2)):
            client.call(Type.WRITE, "/count", "x" * 60 + str(value))
        guest.call(Type.READ, "/count", check=False)
        first.call(Type.SET_PERMS, "/count", "r0")
        first.call(Type.WRITE, "/gone/a", 1)
        first.call(Type.RM, "/gone")
        second.call(Type.WRITE, "/gone/b", 1)
        second.call(Type.WRITE, "/eth0.100", 1, check=False)
        first.call(Type.WRITE, "/ready", 1)
        second.call(Type.WATCH, "/ready", "t")
        host.sync()
        key = self.report()

        def races(source):
            lines = self.vxs("--json", "--trust-index", "log", "--graph", "/", source=source).splitlines()
            return [(entry["seq"], entry["op"], [(race["kind"], race["seq"]) for race in entry["races"]])
                    for entry in (json.loads(line) for line in lines if line.startswith("{")) if "seq" in entry]
        self.assertEqual(races(self.file), races(host.history))
        log = self.vxs("log", "/")
        self.assertRegex(log, rf"{key['second']}: write /{key['count']} (withheld-\d+)→\1\n")
        self.assertRegex(log, rf"{key['first']}: write /{key['count']} (withheld-\d+)→(?!\1\n)")
        self.assertRegex(log, rf"{key['second']}.* watch /{key['ready']}")
        rejected = re.search(rf"(\d+).* /{key['eth0.100']}\. ", log)[1]
        self.assertRegex(self.vxs("show", rejected), r"invalid\s+path")

    def test_queries_claim_nothing_about_omitted_vms(self):
        self.host.boot()
        self.host.start_vm("good")
        self.host.start_vm("bad", connects=False)
        self.host.sync()
        self.assertEqual(self.report("good")["good"], "vm-1")
        self.assertEqual(re.findall(rb".*/domain/2.*", self.contents()), [])
        self.vxs("why", "vm-1")
        for query in (["why"], ["why", "dom2"], ["log", "/local/domain/2"], ["ls", "/local/domain/2"]):
            self.assertIn("covers only dom1", self.vxs(*query, status=(1, 5)))
        for query in (["diff", "HEAD~1"], ["read"], ["ls"]):
            self.assertIn("/2 is not in this report", self.vxs(*query, "/local/domain/2", status=(5,)))
        for options in ([], ["--json"]):
            self.assertIn("not in this report", self.vxs(*options, "status", "--history"))

    def test_index_skips_the_commits_of_other_vms(self):
        host, changes = self.host, 1000
        host.boot()
        web, db = map(host.start_vm, ("web", "db"))
        for number in range(changes):
            (db if number % 2 else host.client).call(Type.WRITE, f"{db.home}/data/unrelated", number)
            if number % 100 == 50:
                web.call(Type.WRITE, "data/own", number)
                host.sync()
        host.sync()
        host.shut_down()
        unrelated = host.git("rev-list", "--grep=/unrelated", "main").split()
        self.assertEqual(len(unrelated), changes)
        # With a file for each object, inotify shows which commits vxs reads.
        for pack in (host.history / "objects/pack").rename(self.dir / "packs").glob("*.pack"):
            git(host.history, "unpack-objects", "-q", input=pack.read_bytes())

        def report(*options):
            libc = ctypes.CDLL(None)
            with open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0) as events:
                for commit in unrelated:
                    file = host.history / "objects" / commit[:2] / commit[2:]
                    self.assertGreater(libc.inotify_add_watch(events.fileno(), bytes(file), IN_OPEN), 0)
                self.vxs(*options, "report", "web", "-o", self.file, source=host.history)
                return len(set(struct.iter_unpack("iIII", events.read() or b""))), self.contents()

        count, contents = report("--trust-index")
        self.assertLess(count, changes / 20)
        self.assertEqual(report(), (changes, contents))
        self.assertEqual(self.vxs("--json", "log", f"{web.home}/data").count('"commit/v'), 11)

    def test_conflict_in_a_shared_directory_belongs_to_the_vm_that_caused_it(self):
        host = self.host
        host.boot()
        web, db, _ = map(host.start_vm, ("web", "db", "idle"))
        tool, vm_path = self.client("tool"), f"/vm/{uuid.uuid4()}"
        host.write(f"{web.home}/vm", vm_path)
        for directory, node in ("/vm", f"{vm_path}/name"), ("/libxl", f"/libxl/{web.domid}/dm-version"):
            host.write(directory, "")
            options = {"transaction": int(tool.call(Type.TRANSACTION_START)), "check": False}
            tool.call(Type.DIRECTORY, directory, **options)
            tool.call(Type.WRITE, f"{db.home}/data/x", 1, **options)
            host.write(node, "1")
            tool.call(Type.TRANSACTION_END, "T", **options)
        host.sync()
        for vm, conflicts in ("web", 2), ("db", 2), ("idle", 0):
            self.report(vm)
            self.assertEqual(self.vxs("--json", "log", "--failed", status=(0, 1)).count('"conflict"'), conflicts, vm)

    def test_transaction_with_unlisted_requests_belongs_only_to_the_vms_that_it_changes(self):
        self.host.boot()
        web, db = map(self.host.start_vm, ("web", "db"))
        self.host.create((f"{db.home}/many", 0, 0, dict.fromkeys(range(100), 1)))
        self.host.create((f"{db.home}/more", 0, 0, dict.fromkeys(range(100), 1)), (f"{web.home}/last", 0, 0, {}))
        self.host.sync()
        self.report("web")
        shared = self.host.status()["seq"]
        seqs = {json.loads(line).get("seq") for line in self.vxs("--json", "log").splitlines() if line[0] == "{"}
        self.assertEqual(seqs & {shared - 1, shared}, {shared})

    def test_guest_cannot_join_the_report_of_another_vm_or_add_one_to_its_own(self):
        host, vm_uuid = self.host, str(uuid.uuid4())
        host.boot()
        victim, guest = host.start_vm("VICTIM", vm_uuid=vm_uuid), host.start_vm("INTRUDER")
        for path in (f"{victim.home}/name", f"/vm/{vm_uuid}/name", "/tool/inventory"):
            host.write(path, "VICTIM")
            guest.call(Type.READ, path, check=False)
        guest.call(Type.READ, f"{victim.home}/data/INTRUDER", check=False)
        guest.call(Type.WATCH, f"{victim.home}/data/INTRUDER", "token")
        guest.call(Type.WRITE, f"data/vchan/{victim.domid}/x", "INTRUDER")
        guest.call(Type.WRITE, f"data/vchan/{guest.domid}/vm", f"/vm/{vm_uuid}")
        guest.call(Type.WRITE, "device/vif/0/backend", f"{victim.home}/backend/vif/{guest.domid}/0")
        # The guest makes a transaction for the other VM fail.
        tool = self.client("tool")
        options = {"transaction": int(tool.call(Type.TRANSACTION_START)), "check": False}
        tool.call(Type.READ, f"{victim.home}/name", **options)
        tool.call(Type.READ, f"{guest.home}/data/x", **options)
        tool.call(Type.WRITE, f"{victim.home}/data/x", "VICTIM", **options)
        guest.call(Type.WRITE, "data/x", "INTRUDER")
        tool.call(Type.TRANSACTION_END, "T", **options)
        host.sync()
        # A snapshot does not show that the guest wrote the link to the backend.
        snapshot = self.dir / "snapshot.tar.gz"
        host.vxs("report", "--since", "HEAD", "--keep", "/,vm-names", "-o", snapshot)
        for source in (snapshot, host.history):
            for vm, own, other in (victim, b"VICTIM", b"INTRUDER"), (guest, b"INTRUDER", b"VICTIM"):
                with self.subTest(source=source.name, vm=own):
                    self.vxs("report", f"dom{vm.domid}", "--keep", "/,vm-names", "-o", self.file, source=source)
                    self.assertEqual(set(re.findall(own + b"|" + other, self.contents())), {own})
        self.assertIn("READ /tool/inventory refused", self.vxs("log", "--op", "refused"))
        denial = json.loads(host.vxs("--json", "log", "--op", "refused", "/tool/inventory").stdout.splitlines()[0])
        self.assertNotIn("no such node", self.vxs("show", str(denial["seq"])))
        self.assertIn('"conflict"', self.vxs("--json", "log", "--failed"))

    def test_other_vms_with_the_same_domid_are_absent(self):
        host = self.host
        for names in ("OLD-A", "MOVED", "OLD-C"), ("MOVED", "NEW-B", "NEW-C"):
            host.last_domid = 0
            host.boot()
            for name in names:
                vm_uuid = uuid.uuid5(uuid.NAMESPACE_DNS, name)
                guest = host.start_vm(name, vm_uuid=vm_uuid)
                host.write(f"/vm/{vm_uuid}/name", name)
                guest.call(Type.WRITE, f"data/{name}", name)
                guest.call(Type.WATCH, f"data/{name}", "token")
                guest.call(Type.READ, f"/tool/{name}", check=False)
            host.sync()
            host.shut_down()
        for vm in "OLD-A", "MOVED", "OLD-C", "NEW-C":
            for period in [], ["--since", "1"]:
                with self.subTest(vm=vm, period=period):
                    self.report(vm, "--keep", "/,vm-names", *period)
                    self.assertEqual(set(re.findall(rb"OLD-[ABC]|NEW-[ABC]|MOVED", self.contents())), {vm.encode()})
                    self.assertEqual(self.vxs("--json", "vms").count('"vm/v'), 2 if vm == "MOVED" else 1)

    def reported_names(self, vm):
        self.host.sync()
        self.report(vm, "--keep", "/,vm-names")
        return set(re.findall(r"VM-[A-Z]+", self.contents().decode(errors="replace")))

    def test_successor_is_absent_if_it_started_in_a_gap_or_on_a_second_attempt(self):
        host = self.host
        host.boot()
        first, second = map(host.start_vm, ("VM-A", "VM-B"))
        host.write(f"{first.home}/data/x", "VM-EARLIER")
        host.sync()
        host.configure(enabled=False)
        host.destroy_vm(first)
        host.last_domid = 0
        host.start_vm("VM-C")
        host.discard_journal()
        host.configure(enabled=True)
        host.sync()
        host.destroy_vm(second)
        for conflicts in True, False:
            options = {"transaction": int(host.client.call(Type.TRANSACTION_START)), "check": False}
            host.client.call(Type.READ, "/filler", **options)
            host.client.call(Type.WRITE, f"{second.home}/name", "VM-D", **options)
            if conflicts:
                host.write("/filler", "")
            host.client.call(Type.TRANSACTION_END, "T", **options)
        host.last_domid = 2
        host.start_vm("VM-A")
        self.assertEqual(self.reported_names("VM-A"), {"VM-A", "VM-EARLIER"})
        self.assertEqual(self.reported_names("VM-B"), {"VM-B"})

    def test_each_driver_domain_is_kept_if_they_share_a_domid(self):
        host = self.host
        host.boot()
        guest = host.start_vm("VM-GUEST")
        for name in "VM-FIRST", "VM-UNRELATED", "VM-SECOND":
            host.last_domid = 1
            driver = host.start_vm(name)
            front, back = f"{guest.home}/device/vif/1", f"{driver.home}/backend/vif/{guest.domid}/1"
            if name != "VM-UNRELATED":
                host.create((front, guest.domid, driver.domid, {"backend": back, "state": 1}),
                            (back, driver.domid, guest.domid, {"frontend": front, "state": 1}))
                host.client.call(Type.RM, front)
            host.destroy_vm(driver)
        self.assertEqual(self.reported_names("VM-GUEST"), {"VM-GUEST", "VM-FIRST", "VM-SECOND"})

    def test_watch_that_is_older_than_the_history_is_kept(self):
        self.host.boot()
        guest = self.host.start_vm("VM-A")
        guest.call(Type.WATCH, "data/watched", "token")
        for value in range(3):
            self.host.write(f"{guest.home}/data/x", value)
        self.host.sync()
        excerpt = self.dir / "excerpt.tar.gz"
        self.host.vxs("report", "--since", "HEAD~1", "--keep", "/,vm-names", "-o", excerpt)
        self.vxs("report", "VM-A", "--keep", "/", "-o", self.file, source=excerpt)
        self.assertIn("data/watched", self.vxs("watches"))

    def test_standard_names_and_parameters_are_kept_but_no_addresses(self):
        self.host.boot()
        home = self.host.start_vm("web").home
        kept = {"device/pci/0/num_devs": 2, "device/pci/0/state-1": 3, "device/vif/0/backend-id": 0,
                "device/pci/0/opts-0": "msitranslate=0,permissive=1", "device/vif/0/mtu": 9000,
                "device/vif/0/multi-queue-num-queues": 6, "device/vbd/768/sector-size": 4096,
                "device/vbd/768/sectors": 0, "device/pvcalls/0/versions": "1,2", "device/vsnd/0/1/0/channels-max": 8,
                "platform/acpi": "true", "hvmloader/bios": "ovmf"}
        withheld = {"device/pci/0/dev-0": "0000:03:00.0", "device/pci/1/num_devs": 256, "device/vif/0/vlan": 7,
                    "device/pci/0/opts-1": "permissive=1,private", "device/vif/1/mtu": 4711,
                    "device/vif/0/queue-1/event-channel-tx": 9, "device/vbd/768/ring-ref12": 8,
                    "device/vbd/832/sector-size": 4711, "device/vbd/832/sectors": 4096,
                    "attr/vif/0/ipv4/0": "192.0.2.7", "bios-strings/system-serial-number": 1}
        for key, value in (kept | withheld).items():
            self.host.write(f"{home}/{key}", value)
        self.host.sync()
        self.report("web")
        listing = self.vxs("ls", "-f", home)
        for key, value in kept.items():
            self.assertIn(f'{home}/{key} = "{value}"', listing)
        for key in withheld:
            self.assertIn(f'{home}/{key} = "withheld-', listing)

    def test_sender_is_warned_of_a_withheld_cause_and_of_kept_names(self):
        self.host.boot()
        self.host.start_vm("healthy")
        back = f"/local/domain/0/backend/vif/{self.host.start_vm('payroll', connects=False).domid}/0"
        self.host.write(f"{back}/hotplug-error", "no bridge for payroll")
        self.host.write(f"{back}/hotplug-status", "error")
        self.host.sync()
        for arguments, is_hidden in ("", True), ("payroll", True), ("healthy", False), ("payroll --keep errors", False):
            result = self.host.vxs("report", "-o", self.file, *arguments.split())
            self.assertEqual("the cause of a failure" in result.stderr, is_hidden, arguments)
        self.assertIn(b"payroll", self.contents())
        self.assertIn("can contain real names", result.stdout)
        self.assertRegex(result.stderr, r"keep this list private.*\n +vm-1 +payroll")

    def test_reversed_period_is_rejected(self):
        self.host.boot()
        for value in "123":
            self.host.write("/tool/a", value)
            self.host.sync()
        last, _, first = map(json.loads, self.host.vxs("--json", "log", "/tool/a").stdout.splitlines())
        for since in (str(last["seq"]), last["time"]):
            for until in (str(first["seq"]), first["time"]):
                result = self.host.vxs("report", "-o", self.file, "--since", since, "--until", until, check=False)
                self.assertIn("later than --until", result.stderr)
                self.assertFalse(self.file.exists())

    def test_period_beyond_the_history_is_unknown(self):
        self.host.boot()
        self.host.write("/tool/a", "1")
        self.host.sync()
        later = "2100-01-01T00:00:00Z"

        def check_ends_before_then():
            self.assertNotIn("2100", self.vxs("log"))
            self.vxs("ls", "/")
            self.assertIn("later changes are unknown", self.vxs("ls", "/", "--at", later, status=(5,)))

        self.report("--until", later)
        check_ends_before_then()
        self.vxs("report", "-o", self.file, "--until", later, source=self.host.history)
        check_ends_before_then()
        self.vxs("report", "-o", self.file, "--until", later)
        check_ends_before_then()

    def test_cut_period_names_what_it_lacks(self):
        self.host.boot()
        guest = self.host.start_vm("web")
        for refusals in (0, 50):
            for _ in range(refusals):
                guest.call(Type.READ, "/tool", check=False)
            self.host.sync()
            self.host.vxs("log")  # Records the count of the omitted refusals.
            for value in "123":
                self.host.write("/tool/a", value)
            self.host.sync()
            self.report("--since", "HEAD~1")
            text = self.vxs("log", "--op", "refused", "/tool", status=(1,))
            self.assertIn("(not in this report)", text)
            self.assertEqual("may lack failed requests" in text, refusals > 0)
            self.assertNotIn("this clone", self.vxs("log", "--failed", status=(1,)))
            self.vxs("report", "-o", self.file)
            self.assertEqual("may lack failed requests" in self.vxs("log"), refusals > 0)

    def test_placeholders_cannot_be_forged(self):
        self.host.boot()
        for number, value in enumerate(("<redacted>", "a<redacted>", "<omitted>", "withheld-999")):
            self.host.write(f"/tool/{number}", value)
        disk = "/local/domain/0/backend/vbd/1/51712/params"
        self.host.write(disk, "rbd:a:key=secret")
        self.host.sync()
        for arguments in ([], ["--keep", "/tool"]):
            self.report(*arguments)
            self.assertNotRegex(self.vxs("ls", "/tool") + self.vxs("log", "/tool"), "<redacted>|<omitted>|withheld-999")
            self.assertIn("<redacted>", self.vxs("log", disk))
            self.vxs("read", "--raw", disk, status=(5,))

    def test_aged_store_of_a_stopped_daemon(self):
        copy_aged_store(self.host.state)
        self.report("--until", "30d", "--keep", "/aged")
        self.contents()
        self.assertRegex(self.vxs("log", "/aged/day"), r"(?s)write /aged/day .*missing after #.*older history")
        self.assertIn("aborted", self.vxs("log", "--failed"))
        self.report("aged180")
        self.assertIn(b"daemon: unavailable", self.contents())
        self.vxs("why", "vm-1")

    def test_host_without_a_history(self):
        self.report()
        self.assertIn(b"problem: daemon-down", gzip.decompress(self.file.read_bytes()))
        self.assertIn("no history", self.vxs("log", status=(3,)))


class RecipientTest(Fixture):
    def setUp(self):
        super().setUp()
        (self.dir / "dump").write_text('/tool = "1"\n')
        self.vxs("ingest", self.dir / "dump", "-o", self.dir / "original", source="")
        self.vxs("report", "-o", self.file, source=self.dir / "original")
        with tarfile.open(self.file) as archive:
            self.members = {each.name: archive.extractfile(each).read() for each in archive}

    def repack(self, members, kind=tarfile.REGTYPE):
        with tarfile.open(self.file, "w:gz", format=tarfile.USTAR_FORMAT) as archive:
            for name, data in (self.members | members).items():
                member = tarfile.TarInfo(name)
                member.size, member.type = len(data), kind if name in members else tarfile.REGTYPE
                archive.addfile(member, io.BytesIO(data))

    def test_earlier_report_is_replaced_only_on_request(self):
        earlier = self.dir / "vxs-report.tar.gz"
        earlier.write_text("evidence")
        option = re.search(r"add '(.*)' to replace", self.vxs("report", status=(1,)))[1]
        self.assertEqual(earlier.read_text(), "evidence")
        self.vxs("report", *option.split())
        self.vxs("log", source=earlier)

    def test_only_the_pack_and_refs_are_used(self):
        names = ["config", "HEAD", "hooks/x", "objects/info/alternates", "vxenstored/socket", "vxenstored/index/x",
                 "objects/pack/pack-report.idx", "../escaped", "../../escaped"]
        self.repack({name: b"[hostile\n" for name in [f"{self.dir}/escaped", *(HISTORY + each for each in names)]})
        self.assertNotIn("hostile", self.vxs("--trust-index", "log") + self.vxs("git", "fsck"))
        self.assertEqual(list(self.dir.rglob("escaped")), [])
        for kind in (tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.FIFOTYPE):
            self.repack({HISTORY + "shallow": b""}, kind)
            self.assertIn("not a regular file", self.vxs("log", status=(3,)))

    def test_bombs_and_damage_are_rejected(self):
        trees = [b""]
        for _ in range(60):
            trees.append(b"".join(b"40000 %c\0" % name + object_id(b"tree", trees[-1]) for name in b"ab"))
        for pack in (make_pack([(2, tree) for tree in trees]), make_pack([(2, tree) for tree in trees[::-1]]),
                     make_pack([(3, bytes(5 << 20))]), make_pack([(6, b"x")]), self.members[PACK][:-1], b""):
            self.repack({PACK: pack})
            self.assertIn("damaged or too large", self.vxs("ls", "/", status=(3,)))
        member = tarfile.TarInfo("vxs-report/summary.txt")
        for member.size, text in ((1 << 32, "too large"), (100, "truncated")):
            self.file.write_bytes(gzip.compress(member.tobuf()))
            self.assertIn(text, self.vxs("log", status=(3,)))

    def test_checksum_is_verified_before_the_contents_are_used(self):
        # The padding keeps the checksum beyond zlib's read-ahead.
        archive = gzip.decompress(self.file.read_bytes()) + bytes(1 << 17)
        intact = gzip.compress(archive, compresslevel=0)
        for data in (archive, intact):
            self.file.write_bytes(data)
            self.vxs("log")
        cases = {name: intact.replace(name, name.upper()) for name in (b"summary.txt", b"heads/main", b"bare")}
        for name, data in (cases | {"checksum": intact[:-8]}).items():
            with self.subTest(name):
                self.file.write_bytes(data)
                self.assertIn("truncated or damaged", self.vxs("log", status=(3,)))

    def test_restore_refuses_every_form(self):
        unpacked, clone = self.unpack(), self.dir / "clone"
        run("git", "clone", "--mirror", "--no-local", unpacked, clone)
        git(clone, "update-ref", "refs/heads/main", "main^")
        with SimulatedHost() as host:
            host.boot()
            for source in (self.file, unpacked, clone):
                for options in ([], ["--apply", "--force"]):
                    result = host.vxs("-R", source, "restore", "/tool", "--at", "HEAD", *options, check=False)
                    self.assertIn("cannot use a report", result.stderr)

    def test_web_unpacks_once_and_leaves_nothing_if_killed(self):
        with Background(VXS, "-R", self.file, "--json", "web", env=self.environment,
                        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as server:
            try:
                url = json.loads(server.stdout.readline())["url"]
                self.file.write_text("no longer a report")
                request = urllib.request.Request(url.split("#")[0] + "api/log",
                                                 headers={"Authorization": "Bearer " + url.split("token=")[1]})
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
                    self.assertRegex(response.read(), rb"(?s)commit/v1.*this report covers")
            finally:
                server.kill()
        wait_until(lambda: not any(self.tmp.iterdir()), "the directory is removed")

    def test_special_files_in_a_copy_do_not_block(self):
        for name in ("vxenstored/missing", "vxenstored/disk-size", "packed-refs", "objects/info/alternates"):
            copy = self.unpack()
            (copy / name).parent.mkdir(exist_ok=True)
            os.mkfifo(copy / name)
            for query in (["log"], ["status"], ["status", "--history"], ["fsck"], ["git", "log"]):
                self.assertIn("not a regular file", self.vxs(*query, source=copy, status=(3,)))

    def test_links_are_judged_by_their_targets(self):
        copy = self.dir / "link"
        copy.symlink_to(self.unpack())
        for name in ("objects", "config"):
            (copy / name).symlink_to((copy / name).rename(self.dir / name))
        for name, target in (("hooks", "/dev/null"), ("loop", "."), ("dangling", "absent")):
            (copy / name).symlink_to(target)
        self.vxs("log", source=copy)
        os.mkfifo(self.dir / "fifo")
        link = copy / "objects/pack/pack-x.idx"
        for target in ("/dev/zero", "/proc/self/status", "/", self.dir / "fifo"):
            link.symlink_to(target)
            self.assertIn("not a regular file", self.vxs("log", source=copy, status=(3,)))
            link.unlink()

    def test_forged_commits_neither_loop_nor_control_the_terminal(self):
        copy, forged = self.unpack(), "ab" * 20
        commit = git(copy, "cat-file", "commit", "main").replace(b"Reason: ", b"Reason: \x1b[2J")
        (copy / "refs/heads/main").write_bytes(git(copy, "hash-object", "-w", "-t", "commit", "--stdin", input=commit))
        self.assertIn(r"covers \x1b[2J", self.vxs("log", source=copy))
        commit = re.sub(rb"parent \w+", b"parent " + forged.encode(), commit)
        (copy / "objects/ab").mkdir(exist_ok=True)
        (copy / "objects/ab" / forged[2:]).write_bytes(zlib.compress(b"commit %d\0" % len(commit) + commit))
        (copy / "refs/heads/main").write_text(forged + "\n")
        for query in (["show", "HEAD"], ["--trust-index", "log"], ["why"], ["ls", "/"]):
            self.assertIn("hash mismatch", self.vxs(*query, source=copy, status=(3,)))

    def test_other_archives_get_advice(self):
        self.members = {}
        self.repack({"history.git/HEAD": b""})
        self.assertIn("unpack it", self.vxs("log", status=(3,)))
        (self.dir / "original/refs").rename(self.dir / "refs")
        self.assertIn("refs is missing", self.vxs("log", source=self.dir / "original", status=(3,)))


class ForgedNumbersTest(Fixture):
    """vxs may refuse such a history, but must not crash or exhaust its limits. See also fuzz_history."""

    def setUp(self):
        super().setUp()
        with SimulatedHost() as host:
            host.boot()
            guest = host.start_vm("web")
            host.write(f"/local/domain/0/backend/vif/{guest.domid}/0/online", 0)
            host.destroy_vm(guest)
            host.sync()
            host.vxs("report", "-o", self.file)
        self.copy = self.unpack()
        self.commits = [git(self.copy, "cat-file", "commit", each)
                        for each in git(self.copy, "rev-list", "--reverse", "--first-parent", "main").split()]
        self.vxs("vms", "dom1", source=self.copy)

    def query_forgery(self, replacements, *query):
        """`replacements` maps positions in `commits` to their new text."""
        head = ""
        for position, original in enumerate(self.commits):
            commit = re.sub(rb"(?m)^parent \w+", f"parent {head}".encode(), replacements.get(position, original))
            head = object_id(b"commit", commit).hex()
            path = self.copy / "objects" / head[:2] / head[2:]
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(zlib.compress(b"commit %d\0" % len(commit) + commit))
        (self.copy / "refs/heads/main").write_text(head + "\n")

        def set_limits():
            for kind, limit in (resource.RLIMIT_CPU, 20), (resource.RLIMIT_DATA, 512 << 20), (resource.RLIMIT_CORE, 0):
                resource.setrlimit(kind, (limit, limit))
        result = run_vxs("-R", self.copy, *query, statuses=(0, 1, 3, 4, 5), preexec_fn=set_limits)
        self.assertNotIn("bad_alloc", result.stderr)

    def test_sequence_numbers(self):
        for position, commit in enumerate(self.commits):
            for seq in (0, 100, 2**64 - 1):
                with self.subTest(position=position, seq=seq):
                    self.query_forgery({position: re.sub(rb"\nSeq: \d+", b"\nSeq: %d" % seq, commit)}, "why", "dom1")

    def test_dates(self):
        seconds = 67634987146256071  # In microseconds, it wraps around to just below 2**63.
        forged = {position: re.sub(rb"> \d+", b"> %d" % seconds, re.sub(rb"\nTime: .*", b"", commit))
                  for position, commit in enumerate(self.commits) if position > 4}
        for query in (["top", "time", "--intervals", "10000"], ["why", "dom1"], ["log"]):
            self.query_forgery(forged, *query)

    def test_many_parents_and_records(self):
        commit = self.commits[3].replace(b"\nauthor", b"\nparent 0" * 10000 + b"\nauthor")
        self.query_forgery({3: commit + b"Squashed: 1..9\n" + b"Record: 9\n" * 10000}, "log")


if __name__ == "__main__":
    unittest.main()
