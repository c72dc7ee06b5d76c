"""Tests each decision of ocf:vxenstored:Xen, and that a test fails if any safety check is removed.

Stubs replay the output of Pacemaker 2.1.5 and of vxs. `tests/long pacemaker` uses the real programs.
"""

import fcntl
import json
import pathlib
import subprocess
import tempfile
import unittest

from programs import SOURCE
from wire_client import TIMEOUT

AGENT = (SOURCE / "replication/locks/Xen").read_text()
AGENT_FILE = "pool's Xen"  # The fence command must quote it.
STOCK_AGENT = pathlib.Path("/usr/lib/ocf/resource.d/heartbeat/Xen")
CONFIG = 'name = "web1"\ndisk = ["vdev=xvda,script=block-pool,target=/dev/vg0/web1"]\n'

# Each reply is a script in $STATE/replies. Those in $STATE/later apply after the wait for heartbeats.
STUB = r"""#!/bin/bash
reply() { . "$STATE/replies/$1"; }
record() { echo "$*" >>"$STATE/calls"; }
# Makes timeout(1) expire now.
hang() {
  # Delay: lasts until timeout(1) kills the process group.
  [ -e "$STATE/timer" ] && kill -ALRM "$(<"$STATE/timer")" && sleep 600
  record unbounded
}
case "${0##*/} $*" in
  "Xen start") record start ;;
  "Xen "*) reply "$1" ;;
  "xl create "*) record "$3" && exit 1 ;;
  "xl list "*) exit 1 ;;
  "crm_attribute --type crm_config --query --quiet --name "*)
    if [ -e "$STATE/replies/$6" ]; then reply "$6"; else [ "$7" = --default ] && echo "$8"; fi ;;
  "crm_node --"*) reply "${1#--}" ;;
  "stonith_admin --history "*" --verbose --output-as xml") reply history ;;
  "stonith_admin "*) record "$@" && reply fence ;;
  "vxs pool locks --json") record list && reply locks ;;
  "vxs pool release "*)
    record "release $3"
    [ "$4 $5 $6" = "--fence-timeout 90s --fence" ] || exit 2
    echo "Checking that $3 sends no heartbeats"
    reply silence
    echo "Fencing $3"
    cp -r "$STATE/later/." "$STATE/replies"
    sh -c "${7//'{host}'/$3}" || { echo "the fence command exited with status $?" && exit 1; }
    record "released $3"
    sed -i '/^{/ { /"saved"/!d }' "$STATE/replies/locks" ;;
  *) echo "unexpected command: $0 $*" && exit 64 ;;
esac
"""
# Stands in for ocf-shellfuncs. It also advances the agent's clock instead of sleeping.
FUNCTIONS = r"""HA_RSCTMP=$STATE
ocf_log() { echo "$*" >>"$STATE/log"; }
ocf_exit_reason() { ocf_log exit "$@"; }
function sleep { ((SECONDS += 23, SECONDS < 300)) || { echo unbounded >>"$STATE/calls" && exit; }; }
timeout() (echo $BASHPID >"$STATE/timer" && exec timeout "$@")
"""
FENCE = "--reboot host-c --tag vxenstored"


def prints(text, status=0):
    return f"cat <<'END'\n{text}\nEND\nreturn {status}"


def lock(vm="web1", host="host-c", state="running", time="2027-01-04T11:40:00Z"):
    return json.dumps({"schema": "disk_lock/v1", "disk": "name-web1", "host": host, "vm": vm,
                       "uuid": "8d3f2a10-0000-4000-8000-000000000001", "state": state,
                       "lock_time": time}, separators=(",", ":"))


def locks(*lines, status=0):
    return prints("\n".join(lines), status)


def history(*events, status=0, time="2027-01-04 11:41:07Z"):
    lines = "".join(f'    <fence_event action="{action}" target="host-c" client="pacemaker-controld.712" '
                    f'origin="host-a" status="{result}" delegate="host-b" completed="{time}"/>\n'
                    for action, result in map(str.split, events))
    return prints('<pacemaker-result api-version="2.25" request="stonith_admin --history host-c --verbose '
                  f'--output-as xml">\n  <list name="fencing history" count="{len(events)}">\n{lines}  </list>\n'
                  '  <status code="0" message="OK"/>\n</pacemaker-result>', status)


def nodes(last, status=0):
    return prints(f"1 host-a member\n2 host-b member\n{last}", status)


# host-c has died with web1, and Pacemaker has fenced it.
REPLIES = {"status": "return 7", "name": prints("host-a"), "quorum": prints("1"), "list": nodes("3 host-c lost"),
           "have-watchdog": prints("false"), "history": history("reboot success"), "locks": locks(lock()),
           "silence": "", "fence": ""}
# Each case has a reply that forbids a release, and the reason in the log.
REFUSALS = {
    "fencing_disabled": ("stonith-enabled", prints("false"), "fencing is disabled"),
    "fencing_unknown": ("stonith-enabled", prints("true", 102), "cannot read stonith-enabled"),
    "sbd": ("have-watchdog", prints("true"), "the cluster uses SBD"),
    "sbd_unknown": ("have-watchdog", prints("false", 102), "cannot read have-watchdog"),
    "sbd_on_other_hosts": ("stonith-watchdog-timeout", prints("10s"), "stonith-watchdog-timeout is set"),
    "sbd_timeout_unknown": ("stonith-watchdog-timeout", prints("0", 102), "cannot read stonith-watchdog-timeout"),
    "sbd_by_its_new_name": ("fencing-watchdog-timeout", prints("10s"), "fencing-watchdog-timeout is set"),
    "sbd_new_name_unknown": ("fencing-watchdog-timeout", prints("0", 102), "cannot read fencing-watchdog-timeout"),
    "old_fence": ("history", history("reboot success", time="2027-01-03 11:39:00Z"), "last fence is older"),
    "fence_time_unknown": ("history", history("reboot success", time=""), "cannot read the time of its fence"),
    "lock_time_unknown": ("locks", locks(lock(), lock("web2", time="?")), "cannot read the time of its locks"),
    "history_unknown": ("history", history("reboot success", status=102), "cannot read the fencing history"),
    "never_fenced": ("history", history(), "Pacemaker has not fenced it"),
    "fence_failed": ("history", history("reboot failed"), "Pacemaker has not fenced it"),
    "only_unfenced": ("history", history("on success"), "Pacemaker has not fenced it"),
    "fence_pending": ("history", history("reboot pending", "off success"), "another fence is in progress"),
    "no_quorum": ("quorum", prints("0", 109), "this partition has no quorum"),
    "quorum_unknown": ("quorum", "return 102", "this partition has no quorum"),
    "nodes_unknown": ("list", nodes("3 host-c lost", 102), "cannot list the cluster's nodes"),
    "other_node_name": ("list", nodes("3 host-c.example lost"), "Pacemaker has no node of that name"),
    "rejoined": ("list", nodes("3 host-c member"), "it has rejoined the cluster"),
}


class AgentTest(unittest.TestCase):
    source = AGENT

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.dir = pathlib.Path(directory.name)
        for name in ("bin", "replies", "later", "resource.d/heartbeat", "lib/heartbeat"):
            (self.dir / name).mkdir(parents=True)
        for name, text in {"stub": STUB, AGENT_FILE: self.source, "lib/heartbeat/ocf-shellfuncs": FUNCTIONS}.items():
            (self.dir / name).write_text(text)
            (self.dir / name).chmod(0o755)
        for name in ("crm_attribute", "crm_node", "stonith_admin", "vxs", "xl", "../resource.d/heartbeat/Xen"):
            (self.dir / "bin" / name).symlink_to(self.dir / "stub")

    def run_agent(self, action="start", replies=None, later=None, config=CONFIG, program=None, **variables):
        """Sets `calls` and `log`."""
        for name, files in {"replies": REPLIES | (replies or {}), "later": later or {},
                            ".": {"calls": "", "log": "", "vm.cfg": config}}.items():
            for file, text in files.items():
                (self.dir / name / file).write_bytes(text.encode())
        environment = {"PATH": f"{self.dir}/bin:/usr/bin:/bin", "STATE": self.dir, "OCF_ROOT": self.dir,
                       "OCF_RESOURCE_INSTANCE": "resource", "OCF_RESKEY_xmfile": "vm.cfg"} | variables
        result = subprocess.run([program or self.dir / AGENT_FILE, action], env=environment, cwd=self.dir, text=True,
                                capture_output=True, timeout=TIMEOUT, check=False)
        self.calls = (self.dir / "calls").read_text().splitlines()
        self.log = (self.dir / "log").read_text()
        return result

    def actions(self):
        return [call for call in self.calls if call != "list"]

    def expect_release(self, **arguments):
        self.run_agent(**arguments)
        self.assertEqual(self.actions(), ["release host-c", FENCE, "released host-c", "start"], self.log)

    def expect_refusal(self, reason, actions, **arguments):
        """The stock agent still starts the VM, which block-pool then refuses."""
        self.run_agent(**arguments)
        self.assertEqual(set(self.actions()), {*actions, "start"})
        self.assertRegex(self.log, f"(?m)^exit .*{reason}")
        self.assertEqual(len(set(self.log.splitlines())), len(self.log.splitlines()), self.log)


class Start(AgentTest):
    def test_release_follows_a_fresh_fence(self):
        self.expect_release()

    def test_other_forms_of_a_lost_host(self):
        for replies in ({"list": nodes("3 host-c ")},  # not seen since the cluster started
                        {"history": history("reboot failed", "off success")},
                        {"stonith-enabled": prints("Yes"), "stonith-watchdog-timeout": prints("0s")},
                        {"locks": locks(lock(), lock(state="incoming"), lock("web2", state="saved"))},
                        {"locks": locks(lock(), status=1)}):  # another disk's lock is malformed
            with self.subTest(replies):
                self.setUp()
                self.expect_release(replies=replies)

    def test_clocks_may_be_14_hours_apart(self):
        for time in ("2027-01-03 21:41:07Z", "2027-01-05 01:41:07Z", "2027-01-03 11:41:07.123456 -10:00"):
            with self.subTest(time):
                self.expect_release(replies={"history": history("reboot success", time=time)})

    def test_fence_without_a_time_is_no_evidence(self):
        self.expect_refusal("cannot read the time of its fence", [],
                            replies={"history": history("reboot success").replace("completed", "other")})

    def test_newest_fence_counts(self):
        old = history("off success", time="2026-01-04 11:41:07Z")
        both = "\n".join(reply.removesuffix("return 0") for reply in (old, history("reboot success"), old))
        self.expect_release(replies={"history": both})

    def test_recent_failed_fence_does_not_renew_an_old_one(self):
        old = history("off success", time="2026-01-04 11:41:07Z").removesuffix("return 0")
        self.expect_refusal("last fence is older", [], replies={"history": old + history("reboot failed")})

    def test_newest_lock_of_the_same_host_counts(self):
        time = "2027-06-01T00:00:00Z"
        self.expect_refusal("run 'stonith_admin --reboot host-c'", [],
                            replies={"locks": locks(lock("web2", time=time), lock())})
        self.expect_release(replies={"locks": locks(lock("web2", "host-b", time=time), lock())})

    def test_fencing_disabled_by_its_new_name(self):
        self.expect_refusal("fencing is disabled", [], replies={"fencing-enabled": prints("false")})

    def test_failed_fence_releases_nothing(self):
        self.expect_refusal("web1 stays locked by host-c: the fence command exited", ["release host-c", FENCE],
                            replies={"fence": "return 1"})

    def test_host_with_heartbeats_is_not_fenced(self):
        self.expect_refusal("sending heartbeats", ["release host-c"],
                            replies={"silence": "echo host-c is sending heartbeats; exit 1"})

    def test_no_fence_after_another_host_has_released_the_lock(self):
        self.run_agent(later={"locks": locks(lock("web2"))})
        self.assertEqual(self.actions(), ["release host-c", "start"])

    def test_one_release_at_a_time(self):
        with open(self.dir / "vxenstored-release-host-c", "w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            self.expect_refusal("another start is releasing", [])

    def test_saved_vm(self):
        self.expect_refusal("web1 is saved", [], replies={"locks": locks(lock(state="saved"))})
        self.assertEqual(self.calls, ["list", "start"])

    def test_own_lock_is_left_to_block_pool(self):
        self.run_agent(replies={"locks": locks(lock(host="host-a"))})
        self.assertEqual((self.calls, self.log), (["list", "start"], ""))

    def test_unlocked_vm_does_not_use_etcd(self):
        self.run_agent(config='name = "web1"\n# script=block-pool\n')
        self.assertEqual(self.calls, ["start"])

    def test_running_vm_does_not_use_etcd(self):
        self.run_agent(replies={"status": ""})
        self.assertEqual(self.calls, ["start"])

    def test_etcd_is_unavailable(self):
        self.expect_refusal("cannot list the disk locks", [], replies={"locks": "return 3"})

    def test_unreadable_list(self):
        self.expect_refusal("cannot list the disk locks", [], replies={"locks": locks(lock(), "{")})

    def test_wait_is_bounded_if_a_command_hangs(self):
        for reply, actions in {"locks": [], "history": [], "fence": ["release host-c", FENCE]}.items():
            self.expect_refusal("timed out", actions, replies={reply: "hang"})

    def test_host_name_is_not_a_command(self):
        host = "$(>injected);>injected"
        self.run_agent(replies={"locks": locks(lock(host=host)), "list": nodes(f"3 {host} lost")})
        self.assertIn(f"--reboot {host} --tag vxenstored", self.calls)
        self.assertFalse((self.dir / "injected").exists())

    def test_other_actions_are_those_of_the_stock_agent(self):
        for action in ("stop", "monitor", "migrate_to", "migrate_from", "validate-all"):
            result = self.run_agent(action, {action: prints(action, 7)})
            self.assertEqual((result.returncode, result.stdout, self.calls), (7, f"{action}\n", []))

    def test_metadata(self):
        stock = ('<longdesc lang="en">\nA\n</longdesc>\n<shortdesc lang="en">B</shortdesc>\n' * 2 +
                 '<action name="start" timeout="60s" />\n<action name="stop" timeout="60s" />')
        output = self.run_agent("meta-data", {"meta-data": prints(stock)}).stdout
        self.assertEqual(output.count("ocf:vxenstored:Xen"), 1)
        self.assertIn('"start" timeout="180s" />\n<action name="stop" timeout="60s"', output)
        self.assertEqual(self.run_agent("meta-data", {"meta-data": "return 5"}).returncode, 5)


def add_refusal_tests(name, key, reply, reason):
    setattr(Start, f"test_{name}", lambda self: self.expect_refusal(reason, [], replies={key: reply}))
    setattr(Start, f"test_{name}_just_before_the_fence",
            lambda self: self.expect_refusal(reason, ["release host-c"], later={key: reply}))


for refusal, details in REFUSALS.items():
    add_refusal_tests(refusal, *details)


class Names(AgentTest):
    def test_name_is_that_of_the_stock_agent(self):
        """Also compares with the stock agent itself, if it is installed."""
        for text, parameter, name in (
                ("name='a.b'", "", "a.b"), (' \tname\t=  "a+b"', "", "a+b"), ('name = "a"', "b", "b"),
                ('#name = "a"\nnames = "b"\nname = "c"', "", "c"), ('name = "a[1]"', "", "a1"),
                ('name = "a"\r', "", "resource"), ('name = "a b"', "", "resource"), ('name = "a%d"', "", "resource"),
                ('name = "a" # b', "", "resource"), ('name = "a";', "", "a;"), ("", "", "resource")):
            with self.subTest(text):
                arguments = {"config": f"{text}\nscript=block-pool\n", "OCF_RESKEY_name": parameter}
                self.expect_release(replies={"locks": locks(lock(name))}, **arguments)
                if STOCK_AGENT.exists():
                    self.run_agent(program=STOCK_AGENT, OCF_ROOT="/usr/lib/ocf", **arguments)
                    self.assertEqual(self.calls, [f'name="{name}"'])

    def test_name_is_compared_as_a_lock_stores_it(self):
        for name, stored in {'a "b"': 'a "b"', "é\\": r"\xc3\xa9\\", "-x": "-x", "x" * 200: "x" * 128}.items():
            with self.subTest(name):
                self.expect_release(replies={"locks": locks(lock(stored))}, OCF_RESKEY_name=name)

    def test_similar_names_do_not_match(self):
        others = ["web.10", "web.", "xweb.1", "web-1", "WEB.1", "web.1--incoming", "web.1--migratedaway", "web.1 a"]
        self.run_agent(replies={"locks": locks(*map(lock, others))}, OCF_RESKEY_name="web.1")
        self.assertEqual(self.calls, ["list", "start"])


class Mutations(unittest.TestCase):
    def expect_failure(self, test, original, replacement):
        self.assertEqual(AGENT.count(original), 1, original)
        case = (Start if hasattr(Start, f"test_{test}") else Names)(f"test_{test}")
        case.source = AGENT.replace(original, replacement)
        self.assertEqual(subprocess.run(["bash", "-n"], input=case.source, text=True, check=False).returncode, 0)
        result = case.run()
        self.assertEqual(result.errors, [])
        self.assertTrue(result.failures, f"test_{test} passes without: {original}")

    def test_each_refusal_has_a_test(self):
        """A new check in the agent fails this test until REFUSALS has a case for it."""
        tests = {reason: name for name, (_, _, reason) in REFUSALS.items()} | {
            "cannot confirm that it still has the lock": "no_fence_after_another_host_has_released_the_lock"}
        checks = [line[line.index("|| refuse "):] for line in AGENT.splitlines() if "|| refuse " in line]
        self.assertEqual(len(checks), len(tests))
        for check in checks:
            with self.subTest(check):
                [test] = [name for reason, name in tests.items() if reason in check]
                self.expect_failure(test, check, "")

    def test_other_checks(self):
        for test, original, replacement in (
                ("rejoined", 'check_lost "$1" || return', ""),
                ("rejoined_just_before_the_fence", 'check_lost "$2" || exit', ""),
                ("fencing_disabled_by_its_new_name", "option fencing-enabled", "option other"),
                ("clocks_may_be_14_hours_apart", "clock_tolerance_seconds=86400", "clock_tolerance_seconds=3600"),
                ("recent_failed_fence_does_not_renew_an_old_one", '/ status="success"/ s', "s"),
                ("only_unfenced", "(off|reboot)", ".*"),
                ("release_follows_a_fresh_fence", "exec stonith_admin", "exec true"),
                ("release_follows_a_fresh_fence", '--reboot "$2"', '--fence "$2"'),
                ("release_follows_a_fresh_fence", "--tag vxenstored", "--tag vxenstored --tolerance 300"),
                ("failed_fence_releases_nothing", 'exec stonith_admin --reboot "$2" --tag vxenstored',
                 'stonith_admin --reboot "$2" --tag vxenstored || true'),
                ("saved_vm", '$locks == *"saved "*', "-z x"),
                ("own_lock_is_left_to_block_pool", '-e "$this_host"', "-e ''"),
                ("similar_names_do_not_match", 'lock["vm"] == vm', 'lock["vm"].startswith(vm)'),
                ("unlocked_vm_does_not_use_etcd", "'^[^#]*block-pool'", "''"),
                ("running_vm_does_not_use_etcd", ' && ! "$stock" status', ""),
                ("etcd_is_unavailable", 'return "$status"', "return 0"),
                ("unreadable_list", '<<<"$locks") || return', '<<<"$locks")'),
                ("etcd_is_unavailable", "((SECONDS < retry_seconds)) || break", ""),
                ("wait_is_bounded_if_a_command_hangs", 'timeout --kill-after 2 "$limit_seconds"', ""),
                ("one_release_at_a_time", 'flock --nonblock --close "$HA_RSCTMP/vxenstored-release-$1"', ""),
                ("host_name_is_not_a_command", '"$VXS_HOLDER"', "{host}"),
                ("rejoined", "[[ ${logged[$reason]} ]] ||", "")):
            with self.subTest(original):
                self.expect_failure(test, original, replacement)


if __name__ == "__main__":
    unittest.main()
