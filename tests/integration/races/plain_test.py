"""Races outside transactions, and the log that shows them. See README.md."""

import datetime
import json
import re
import subprocess
import sys
import unittest

from history import seqs
from live_history import LiveHistoryTest
from programs import VXS, Background, run_vxs, wait_until

# Sends each line as a request. With "tool", a new child process sends it, as in a shell script.
# With "transaction", the child also uses a transaction, as xenstore-write does for several keys.
SCRIPT = """
import ctypes, os, sys
from clients import PR_SET_NAME, Client
address, name, mode = sys.argv[1:]
ctypes.CDLL(None).prctl(PR_SET_NAME, name.encode(), 0, 0, 0)
own = mode == "own" and Client(address, name)
for line in sys.stdin:
    if own:
        own.call(*line[:-1].split(" "))
    elif os.fork() == 0:
        tool = Client(address, "xenstore-write")
        transaction = int(tool.call("start")) if mode == "transaction" else 0
        tool.call(*line[:-1].split(" "), transaction_id=transaction)
        if transaction:
            tool.call("end", "T", transaction_id=transaction)
        os._exit(0)
    else:
        os.wait()
    print(flush=True)
"""


def seconds_between(earlier, later):
    times = [datetime.datetime.fromisoformat(entry["time"]) for entry in (earlier, later)]
    return (times[1] - times[0]).total_seconds()


def races(entry):
    return [(race["kind"], race["seq"]) for race in entry["races"]]


class PlainTest(LiveHistoryTest):
    def script(self, name, mode="own"):
        process = self.enterContext(subprocess.Popen(
            [sys.executable, "-B", "-c", SCRIPT, self.directory / "socket", name, mode],
            cwd=sys.path[0], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

        def send(*lines):
            for line in lines:
                print(line, file=process.stdin, flush=True)
                self.assertTrue(process.stdout.readline())
        send("read /")
        return send

    def is_history_current(self):
        result = run_vxs(*self.source(), "log", "-n", 1, check=False)
        return result.returncode == 0 and "may be missing" not in result.stderr

    def stop(self):
        self.client.call("mkdir", "/end")  # Commits the pending watches.
        # A stopping daemon gives its history only 30 seconds to catch up.
        wait_until(self.is_history_current, "the history is current")
        self.supervisor.stop()

    def log(self, *arguments):
        return [entry for entry in self.vxs("log", "--graph", *arguments) if "seq" in entry]

    def transact(self, read, written, interfere=None):
        options = {"transaction_id": int(self.client.call("start"))}
        self.client.call("read", read, **options)
        self.client.call("write", written, "1", **options)
        if interfere:
            interfere(f"write {read} {options['transaction_id']}")
        self.assertEqual(self.client.call("end", "T", **options), "EAGAIN" if interfere else "OK")

    def test_only_another_clients_value_raises_a_suspicion(self):
        first, second = self.script("attach", "tool"), self.script("attach", "tool")
        for value in range(8):
            first(f"write /own {value}", f"write /own {value}", f"write /count {value}")
            second(f"write /count {value}")
            first(f"write /empty{value} ")
            second(f"write /empty{value} 1")
            first(f"write /local/domain/{value + 1}/platform/acpi true")  # as xenopsd and xenguest do
            second(f"write /local/domain/{value + 1}/platform/acpi 1")
        first, second = self.script("a"), self.script("b")
        for value in range(100):  # Spans several parts of the index.
            first(f"write /count {value}")
            second("perms /count n0", f"write /count {value}")
        self.stop()
        log = self.log("/count", "--op", "write") + self.log("/count", "--op", "create")
        # The recorded times decide, so a slow machine cannot fail the test.
        expected = {later["seq"]: [("suspicion", earlier["seq"])] for later, earlier in zip(log, log[1:])
                    if seconds_between(earlier, later) <= 0.1}
        self.assertTrue(expected)
        for options in ([], ["--trust-index"]):
            self.assertEqual({entry["seq"]: races(entry) for entry in self.log("--races", "1..", *options)}, expected)
            [row] = self.vxs("top", "conflicts", *options)
            self.assertEqual((row["path"], row["suspicion_count"]), ("/count", len(expected)))
        self.assertIn("suspected race", self.screen("show", max(expected)))
        self.assertNotRegex(self.screen("log", "--races"), r" 0\.\d ms")

    def test_the_transaction_of_xenstore_write_is_no_protection(self):
        scripts = self.script("attach", "transaction"), self.script("attach", "transaction")
        for value in range(40):
            scripts[value % 2](f"write /count {value}")
        self.stop()
        log = self.log("/count", "--by", "attach")
        expected = [later["seq"] for later, earlier in zip(log, log[1:]) if seconds_between(earlier, later) <= 0.1]
        self.assertEqual(seqs(self.log("--races")), expected)
        [row] = self.vxs("top", "conflicts")
        self.assertEqual(row["suspicion_count"], len(expected))
        self.assertEqual(len(set(re.findall(r"attach\[\d+]", self.screen("top", "conflicts")))), 2)

    def test_a_stray_write_has_a_note_and_a_late_watch_has_none(self):
        owner, other = self.script("owner"), self.script("other")
        owner("mkdir /local/domain/1", "rm /local/domain/1")
        other("write /local/domain/1/memory/target 5")
        owner("write /ready 1")
        other("watch /ready t")
        self.stop()
        watch, ready, stray, removal, _ = [entry for entry in self.log("--by", "owner", "--by", "other", "/")
                                           if entry["op"] != "unwatch"]
        self.assertIn("memory/target", stray["description"])
        self.assertIn("memory/target", stray["subject"])
        self.assertEqual(races(stray), [("recreated", removal["seq"])] * (seconds_between(removal, stray) <= 5))
        self.assertEqual((ready["op"], watch["op"], races(watch)), ("create", "watch", []))
        for entry in stray, watch:
            self.assertEqual(races(*self.vxs("show", entry["seq"])), races(entry))
        self.assertEqual(self.log("--races", "/ready"), [])
        self.assertEqual(self.vxs("top", "conflicts"), [])

    def test_a_failing_script_races_only_with_a_success_or_a_removed_device(self):
        other, script = self.script("other"), self.script("vif-bridge")
        cases = (("rm DEVICE/hotplug-status", "hotplug-status error", None),
                 ("rm DEVICE/hotplug-status", "hotplug-status busy", None),
                 ("write DEVICE/hotplug-status error", "hotplug-status error", None),
                 ("write DEVICE/hotplug-error first", "hotplug-error second", None),
                 ("rm DEVICE/hotplug-status", "hotplug-status connected", "recreated"),
                 ("rm DEVICE", "hotplug-status error", "recreated"),
                 ("write DEVICE/hotplug-status connected", "hotplug-status error", "suspicion"),
                 ("write DEVICE/hotplug-status error", "hotplug-status connected", "suspicion"))
        devices = {f"/local/domain/0/backend/vif/1/{number}": case for number, case in enumerate(cases)}
        for device, (request, report, _) in devices.items():
            other(f"mkdir {device}/hotplug-status", request.replace("DEVICE", device))
            script(f"write {device}/{report}")
        self.stop()
        for device, (request, report, kind) in devices.items():
            later, earlier, *_ = self.log(device)
            is_marked = kind and seconds_between(earlier, later) <= {"recreated": 5, "suspicion": 0.1}[kind]
            self.assertEqual(races(later), [(kind, earlier["seq"])] if is_marked else [], (request, report))

    def test_only_a_lost_request_to_close_makes_a_state_suspicious(self):
        toolstack, backend = self.script("xl"), self.script("qemu")
        state = "/local/domain/0/backend/qdisk/1/768/state"
        for request, reply in ((1, 2), (5, 6), (5, 4)):
            toolstack(f"write {state} {request}")
            backend(f"write {state} {reply}")
        self.stop()
        connected, closing, *_ = self.log(state)
        self.assertEqual(seqs(self.log("--races")), [connected["seq"]] * (seconds_between(closing, connected) <= 0.1))

    def test_one_log_has_everything_in_order(self):
        other = self.script("other")
        other("watch /a t", "watch /ab t", "write /a/b/c 0", "write /a/b/in.valid 1")
        self.transact("/plan", "/a/b/c", other)
        other("unwatch /a t", "watch /a/b/c t", "unwatch /a/b/c t")
        self.transact("/a/b", "/decision")
        self.stop()
        log = self.log("/a/b")
        self.assertEqual([entry["op"] for entry in log[::-1]],
                         "watch create refused write unwatch watch unwatch".split())
        self.assertEqual(len(self.screen("log", "--oneline", "/a/b").splitlines()), len(log))
        self.assertEqual([entry["op"] for entry in self.vxs("log", "/a/b")], ["refused", "create"])
        self.assertNotIn("watch /", self.screen("log"))
        for index, entry in enumerate(log):
            self.assertEqual(self.log("/a/b", "-n", 2, "--until", entry["seq"]), log[index:index + 2])
            self.assertEqual(self.log("/a/b", "--since", entry["time"], "--until", entry["time"]), [entry])
        self.assertEqual([(entry["paths"], entry["has_succeeded"]) for entry in self.log("--transactions", "/a/b")],
                         [(["/decision"], None), (["/a/b/c"], False)])

    def test_a_bounded_search_reports_the_watches_that_it_skips(self):
        for number in range(4000):
            for op in ("watch", "write", "unwatch") if number % 100 == 0 else ("watch", "unwatch"):
                self.client.call(op, f"/w/{number}", "t")
            if number % 100 == 0:
                self.client.take_events()
        self.stop()
        watches = self.log("--op", "watch")
        self.assertEqual([entry["paths"] for entry in watches[::-1]], [[f"/w/{number}"] for number in range(4000)])
        self.assertEqual([entry["op"] for entry in self.log("/w/100")], ["unwatch", "create", "watch"])
        self.assertIn("were not searched", self.screen("log", "/w/1"))
        self.assertEqual(seqs(self.log("/w/1", "--op", "watch")), [watches[-2]["seq"]])

    def test_a_bounded_search_for_races_can_be_continued(self):
        for number in range(2100):
            self.client.call("write", "/a", str(number))
        self.stop()
        note = self.screen("log", "--races", "--trust-index")
        options = re.findall(r"'(--\w+)\s+(\d+)'", note)
        self.assertEqual([name for name, _ in options], ["--until", "--since"], note)
        for option in options:
            self.assertNotIn("searched", self.screen("log", "--races", "--trust-index", *option))

    def test_entries_name_the_vm_that_had_the_domid(self):
        for name in ("first", "second"):
            self.client.call("write", "/local/domain/5/name", name)
            for _ in range(3):
                self.client.call("write", "/local/domain/5/data", name)
            self.client.call("rm", "/local/domain/5")
        self.stop()
        entries = self.vxs("log", "/local/domain/5/data", "--op", "write")
        names = [re.search(r"(\w+):data", entry["description"])[1] for entry in entries]
        self.assertEqual(names, ["second", "second", "first", "first"])
        self.assertEqual(self.vxs("log", "/local/domain/5/data", "--op", "write", "--reverse"), entries[::-1])

    def test_a_copy_reports_the_watches_that_it_ignores(self):
        self.client.call("mkdir", "/a")
        self.client.call("watch", "/a", "t")
        self.supervisor.stop()
        self.assertIn("--trust-index", self.screen("log", "/a"))
        self.assertIn("watch /a", self.screen("log", "/a", "--trust-index"))

    def test_follow_prints_each_watch_once(self):
        self.client.call("write", "/a", "0")
        follower = self.enterContext(Background(
            VXS, "--state-dir", self.directory / "state", "--json", "log", "--graph", "-f", "/a",
            env=self.supervisor.environment, stdout=subprocess.PIPE))
        self.assertEqual(json.loads(follower.stdout.readline())["op"], "create")
        for op in ("watch", "write", "unwatch", "write"):
            self.client.call(op, "/a", "t")
            self.assertEqual(json.loads(follower.stdout.readline())["op"], op)


if __name__ == "__main__":
    unittest.main()
