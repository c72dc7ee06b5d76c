"""Runs every row of the tables in store/xen through the commands that depend on them.

The rows are those that `vxs web` serves to its page, so a new row needs no change here.
"""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import time
import unittest
import urllib.request

from programs import VXS, Background, run_vxs, wait_until

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "races"))
from live_history import LiveHistoryTest  # noqa: E402

DRIVER_DOMAIN = 2


def uuid_of(domid):
    return f"{domid:08}-aaaa-bbbb-cccc-0123456789ab"


def expand(pattern, domid, host=0, device_class="vif", device=0):
    """An outer directory belongs to `host`, or to the driver domain if it is named after a UUID."""
    *outer, name, rest = re.split("(DOMID|UUID)", pattern)
    outer = "".join(outer).replace("DOMID", str(host)).replace("UUID", uuid_of(DRIVER_DOMAIN))
    path = outer + (uuid_of(domid) if name == "UUID" else str(domid)) + rest
    return path.replace("CLASS", device_class).replace("ID", str(device))


def markers(text):
    return set(re.findall(r"mark\d+", text))


class XenTablesTest(LiveHistoryTest):
    def setUp(self):
        super().setUp()
        self.create_vm(DRIVER_DOMAIN, "driver")
        self.publish()

        server = self.enterContext(Background(
            VXS, *self.source(), "web", env=self.supervisor.environment, stdout=subprocess.PIPE, text=True))
        origin = next(url[0] for line in server.stdout if (url := re.search(r"http://localhost:\d+", line)))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for name in ("xen.js", "xen_tables.js"):
            with opener.open(f"{origin}/{name}") as response:
                (self.directory / name).write_bytes(response.read())
        self.tables = json.loads(re.search("{.*}", (self.directory / "xen_tables.js").read_text())[0])

    def output(self, *arguments):
        return run_vxs(*arguments, env=self.supervisor.environment, stderr=subprocess.STDOUT, check=False).stdout

    def publish(self):
        """Waits until all changes are in the history."""
        value = str(time.monotonic_ns())
        self.client.call("write", "/tool/published", value)
        wait_until(lambda: value in self.output("read", "/tool/published"), "the history has caught up")

    def write(self, nodes):
        transaction = int(self.client.call("start"))
        for path, value in nodes.items():
            self.client.call("write", path, str(value), transaction_id=transaction)
        self.assertEqual(self.client.call("end", "T", transaction_id=transaction), "OK")

    def create_vm(self, domid, name, uuid=None):
        home, link = f"/local/domain/{domid}", f"/vm/{uuid or uuid_of(domid)}"
        self.write({f"{home}/name": name, f"{home}/domid": domid, f"{home}/vm": link, f"{link}/name": name})

    def subjects(self, *options):
        return self.git("-c", "safe.directory=*", "log", "--format=%s", *options, "main")

    def test_vm_directories(self):
        patterns = self.tables["vmDirectories"]
        self.assertIn("/local/domain/DOMID/data/vchan/DOMID", patterns)
        rows = {expand(pattern, 5, host): (pattern, host) for pattern in patterns for host in (0, DRIVER_DOMAIN)}
        self.create_vm(5, "web")
        self.create_vm(55, "bystander")
        for number, (directory, (pattern, host)) in enumerate(rows.items(), 100):
            self.client.call("write", expand(pattern, 55, host) + "/a", "mark0")
            self.write({f"{directory}/a": "", f"{directory}/b": ""})
            self.write({f"{directory}/a": f"mark{number}", f"{directory}/b": 1})
        self.publish()
        self.assertEqual(markers(self.output("log", "-p", "web")), {f"mark{100 + i}" for i in range(len(rows))})
        self.assertEqual(markers(self.output("log", "-p", "bystander")), {"mark0"})
        self.assertIn(expand("/DOMID/backend/CLASS/DOMID", 5, DRIVER_DOMAIN), self.output("log", "-p", "driver"))
        self.assertNotIn("/", self.output("vms", "--orphans"))
        seq = self.vxs("log", "-n", 1)[0]["seq"]

        self.client.call("rm", "/local/domain/5")
        self.publish()
        left = set(rows) - {"/local/domain/5"}
        self.assertEqual(set(re.findall(r"(?<!\S)/\S+", self.output("vms", "--orphans", "web"))), left)
        self.assertIn(f"left {len(left)} subtrees behind", self.output("why"))

        for directory in left:
            self.client.call("write", f"{directory}/a", "new")
        self.create_vm(5, "successor", uuid_of(6))
        self.publish()
        for number, (directory, (pattern, _)) in enumerate(rows.items(), 100):
            with self.subTest(directory):
                has_domid = pattern.endswith("DOMID")  # Another VM cannot inherit a UUID.
                restored = self.output("restore", f"{directory}/a", "--at", seq)
                self.assertEqual("the domid was reused" in restored, has_domid, restored)
                self.assertIn("2 nodes of web (dom5)" if has_domid else uuid_of(5),
                              self.subjects(f"--grep=mark{number}"))

    def add_failing_device(self, domid, backend, frontend, device):
        """Returns the directories of the device, whose backend closes during the handshake."""
        front = f"/local/domain/{domid}/device/{frontend}/{device}"
        back = f"/local/domain/0/backend/{backend}/{domid}/{device}"
        self.write({f"{front}/backend": back, f"{front}/state": 1,
                    f"{back}/frontend": front, f"{back}/online": 1, f"{back}/state": 1})
        for end, state in ((back, 2), (front, 3), (back, 5)):
            self.client.call("write", f"{end}/state", str(state))
        return [expand(pattern, domid, 0, backend if "/backend/" in pattern else frontend, device)
                for pattern in self.tables["deviceDirectories"]]

    def test_device_classes(self):
        self.assertEqual(self.tables["frontendClasses"]["qdisk"], "vbd")
        rows = list(enumerate(self.tables["frontendClasses"].items(), 10))
        for domid, (backend, frontend) in rows:
            self.create_vm(domid, f"vm{domid}")
            for number, directory in enumerate(self.add_failing_device(domid, backend, frontend, 768), 1):
                self.client.call("write", f"{directory}/a", f"mark{number}")
            self.client.call("write", f"/local/domain/0/backend/{backend}/{domid}/832/a", "mark0")
        self.publish()
        seq = self.vxs("log", "-n", 1)[0]["seq"]
        subjects = self.subjects()
        all_markers = {f"mark{i + 1}" for i in range(len(self.tables["deviceDirectories"]))}
        for domid, (backend, frontend) in rows:
            with self.subTest(backend):
                vm, name = f"vm{domid}", "hda" if frontend == "vbd" else f"{frontend}768"
                self.assertIn(f"add {name} to {vm} ", subjects)
                self.assertIn(f"set {name} backend to Closing on {vm} ", subjects)
                for spelling in {name, f"{frontend} 768", f"{backend} 768"}:
                    log = self.output("log", vm, spelling)
                    self.assertEqual(markers(log), all_markers, spelling)
                    self.assertRegex(log, f"{name} backend.*Closing")
                    self.assertRegex(self.output("why", vm, spelling), "backend +Closing")

        for domid, (backend, _) in rows:
            self.client.call("write", f"/local/domain/0/backend/{backend}/{domid}/768/a", "new")
        self.publish()
        for domid, (backend, _) in rows:
            self.assertIn("a driver uses this node",
                          self.output("restore", f"/local/domain/0/backend/{backend}/{domid}/768/a", "--at", seq))
        for domid, _ in rows:
            self.client.call("rm", f"/local/domain/{domid}")
        self.publish()
        orphans = self.output("vms", "--orphans")
        for domid, (backend, _) in rows:
            self.assertIn(f"/local/domain/0/backend/{backend}/{domid} ", orphans)

    def test_labels_of_the_page(self):
        if not shutil.which("node"):
            print("\nSKIP: missing package: nodejs", flush=True)
            self.skipTest("missing package: nodejs")
        expected = {expand(pattern, 5, 0, backend, 768) + "/state": ["hda" if frontend == "vbd" else None, "Connected"]
                    for backend, frontend in self.tables["frontendClasses"].items()
                    for pattern in self.tables["deviceDirectories"]}
        expected |= {expand(pattern, 5) + "/state": [None, None] for pattern in self.tables["vmDirectories"]}
        (self.directory / "package.json").write_text('{"type": "module"}')
        (self.directory / "labels.js").write_text("""
            import { explainValue, parseDevicePath } from './xen.js';
            const labels = (path) => [path, [parseDevicePath(path).disk, explainValue(path, '4')]];
            console.log(JSON.stringify(Object.fromEntries(process.argv.slice(2).map(labels))));""")
        labels = subprocess.check_output(["node", self.directory / "labels.js", *expected])
        self.assertEqual(json.loads(labels), expected)


if __name__ == "__main__":
    unittest.main()
