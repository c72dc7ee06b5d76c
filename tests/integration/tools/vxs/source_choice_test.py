"""Tests how vxs chooses its source, and that the commands it suggests choose the same one."""

import contextlib
import json
import lzma
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.request

BUILD = pathlib.Path(os.environ["VXS_BUILD_DIR"]).resolve()
RECORDINGS = pathlib.Path(os.environ["VXS_SOURCE_DIR"], "tests/recordings/vxenstored")

# Every command must be in one of these lists.
QUERIES = ["vms", "why", "report -o report", "log", "show 5", "diff 5", "blame /tool", "ls /", "read /tool",
           "top", "path /tool", "git log -1", "watches /tool", "status", "status --all", "status --json",
           "status --history", "pin", "pin list", "fsck", "redact --dry-run"]
CHANGES = ["pin add new", "pin rm kept", "redact --yes /tool/a", "restore /tool --at 5 --apply"]
LOCAL_CHANGES = ["fsck --repair", "git tag new"]
HOST_QUERIES = ["export out", "quota", "metrics", "wait /tool", "top requests", "top transactions"]
HOST_CHANGES = ["import out", "stop"]
POOL_QUERIES = ["pool", "pool status", "pool vms", "pool watch", "pool locks", "pool copies"]
POOL_CHANGES = [f"pool {name}" for name in
                "release transfer recover bootstrap create add join remove renew replace-ca backup restore".split()]
OTHERS = ["ingest", "web", "help", "version"]


def get(url, token=""):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})) as response:
        return response.read().decode()


class SourceChoiceTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = os.environ | {
            "PATH": f"{BUILD}/tools:{BUILD}/daemon:{os.environ['PATH']}", "VXS_REPOSITORY": "",
            "XENSTORED_RUNDIR": str(self.directory), "XENSTORED_PATH": f"{self.directory}/socket",
            "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_DEFAULT_REF_FORMAT": "files", "GIT_DEFAULT_HASH": "sha1"}

    def shell(self, command, stdin=b"", **variables):
        """Returns the exit status and both outputs."""
        result = subprocess.run(["bash", "-c", command], cwd=self.directory, env=self.environment | variables,
                                input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120)
        return result.returncode, result.stdout.decode()

    def expect(self, command, statuses=(0,), text="", **options):
        status, output = self.shell(command, **options)
        self.assertIn(status, statuses, f"{command}: {output}")
        self.assertIn(text, output, command)
        return output

    def wait_until(self, condition):
        deadline = time.monotonic() + 60
        while True:
            with contextlib.suppress(OSError):
                if condition():
                    return
            self.assertLess(time.monotonic(), deadline)
            # Delay: the polling interval.
            time.sleep(0.01)

    def spawn(self, command):
        process = self.enterContext(subprocess.Popen(
            ["bash", "-c", f"exec {command}"], cwd=self.directory, env=self.environment,
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(process.terminate)
        return process

    def start_daemon(self, options="", value="live", publish=True):
        daemon = self.spawn(f"vxenstored --no-fork --xen off --watchdog 0s --pid-file pid {options}")
        self.wait_until(lambda: int((self.directory / "pid").read_text() or 0) == daemon.pid)
        self.expect(f"xenstore-write /tool/a {value}")
        if publish:
            self.wait_until(lambda: self.shell("vxs read /tool/a") == (0, value + "\n"))
        return daemon

    def start_web(self, command):
        url = json.loads(self.spawn(f"{command} --json web --listen 0").stdout.readline())["url"]
        return lambda query: get(f"{url.split('#')[0]}api/{query}", url.split("token=")[1])

    def import_copy(self):
        self.expect("git init --bare -b main copy && git --git-dir copy fast-import",
                    stdin=lzma.decompress((RECORDINGS / "basic.fast-export.xz").read_bytes()))

    def test_the_lists_have_every_command(self):
        listed = (QUERIES + CHANGES + LOCAL_CHANGES + HOST_QUERIES + HOST_CHANGES + POOL_QUERIES +
                  POOL_CHANGES + OTHERS)
        for parent in "", "pin ", "pool ":
            text = re.split("Global options:|Examples:", self.expect(f"vxs {parent}--help"))[0]
            names = re.findall(r"^  ([a-z][a-z-]*) ", text, re.M)
            self.assertTrue(names)
            for name in names:
                self.assertTrue(any(f"{line} ".startswith(f"{parent}{name} ") for line in listed), parent + name)

    def test_no_query_of_a_copy_contacts_the_host(self):
        self.import_copy()
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(self.environment["XENSTORED_PATH"])
            listener.listen()
            listener.setblocking(False)
            for vxs in "vxs -R copy", "VXS_REPOSITORY=copy vxs":
                for command in QUERIES:
                    with self.subTest(f"{vxs} {command}"):
                        self.assertNotIn(f"{self.directory}/state", self.expect(f"{vxs} {command}", (0, 1)))
                        self.assertRaises(BlockingIOError, listener.accept)
                for command in HOST_QUERIES + HOST_CHANGES + POOL_QUERIES + POOL_CHANGES:
                    self.expect(f"{vxs} {command}", (2,), "not on a history")
        self.expect("vxs -R copy ingest -", (2,), "cannot use --repository")
        self.expect("VXS_REPOSITORY=copy vxs ingest -", stdin=b'/a = "1"\n')

    def test_changes_need_an_option_that_names_the_daemons_history(self):
        self.start_daemon()
        self.expect("vxs pin add kept && git clone --mirror state/history.git copy")
        for command in CHANGES:
            self.expect(f"vxs -R copy {command}", (1, 3), "writes")
        for command in CHANGES + LOCAL_CHANGES:
            self.expect(f"VXS_REPOSITORY=state/history.git vxs {command}", (2,), "makes changes")
        self.expect("VXS_REPOSITORY=copy vxs -R state/history.git pin rm kept")
        self.expect("VXS_REPOSITORY=copy vxs --config /dev/null export -", (2,), "not on a history")
        self.expect("VXS_REPOSITORY=copy vxs git --namespace log tag a", (2,), "makes changes")
        self.expect("VXS_REPOSITORY=copy vxs git branch -a", text="main")
        self.expect("vxs --state-dir copy status", (2,), "the running daemon uses")
        self.expect("vxs -R absent report", (3,))
        self.expect("VXS_REPOSITORY=absent vxs --state-dir state read /tool/a", text="live")

    def test_an_invalid_file_prevents_only_changes(self):
        self.start_daemon()
        (self.directory / "bad.toml").write_text('[history]\nmax-sise = "64M"\n')
        for command in QUERIES + HOST_QUERIES:
            self.expect(f"vxs --config bad.toml {command}", (0, 1),
                        "config-invalid" if command == "metrics" else "max-sise")
        for command in CHANGES + LOCAL_CHANGES + HOST_CHANGES + POOL_CHANGES:
            self.expect(f"vxs --config bad.toml {command}", (2,), "max-sise")

    def test_status_reports_a_misspelt_pool_key_but_not_a_removed_one(self):
        self.start_daemon()
        for key, meant in ("replication.intervall", "replication.interval"), ("ha-store.tll", "ha-store.ttl"):
            (self.directory / "my.toml").write_text(f'{key} = "2s"\n')
            self.expect("vxs --config my.toml status --json", (1,), f"did you mean '{meant}'")
        (self.directory / "my.toml").write_text("replication.journal = true\n")
        self.assertNotIn("config-invalid", self.expect("vxs --config my.toml status --json", (0, 1)))

    def test_a_query_waits_for_a_new_history(self):
        self.start_daemon(publish=False)
        self.expect("vxs log /tool/a", text="live")

    def test_servers_follow_a_restart_and_survive_an_edit(self):
        daemon = self.start_daemon()
        (self.directory / "my.toml").touch()
        web = self.start_web("vxs --config my.toml")
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.spawn(f"vxs --config my.toml metrics --listen {port}")
        metrics = f"http://127.0.0.1:{port}/metrics"
        self.wait_until(lambda: get(metrics))
        daemon.terminate()
        daemon.wait()
        self.start_daemon("--state-dir moved", "second")
        (self.directory / "my.toml").write_text("[history\n")
        self.assertIn("second", web("read?path=/tool/a"))
        self.assertRegex(get(metrics), r'config-invalid.*} 1\n')
        self.expect("vxs --state-dir state read /tool/a", text="live")

    def test_a_hung_daemon_with_a_full_backlog_only_delays_queries(self):
        self.start_daemon("--state-dir elsewhere")
        pid = json.loads(self.expect("vxs status --json", (0, 1)))["daemon"]["pid"]
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        with contextlib.suppress(BlockingIOError):
            while True:
                with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as client:
                    client.connect(self.environment["XENSTORED_PATH"])
        metrics = self.spawn("vxs metrics")
        web = self.start_web("vxs")
        self.assertRegex(web("read?path=/tool/a"), "(?s)live.*/socket did not reply")
        self.assertIn(b"vxenstored_up 0", metrics.stdout.read())
        os.kill(pid, signal.SIGCONT)
        self.wait_until(lambda: json.loads(web("status"))["daemon"])

    def test_suggested_commands_work_in_a_shell(self):
        self.import_copy()
        for name in "plain", "-it's #1 $HOME `a`; a long name, which must not be wrapped!", "caf\u00e9 'x'\n":
            (self.directory / name).symlink_to("copy")
            for command, expected in (("why", "failed to start"), ("why --at 110", "vm02"), ("why absent", "vm01"),
                                      ("read 'vm02 (dom2):name'", "vm02"), ("top path", "PATH")):
                with self.subTest(name=name, command=command):
                    output = self.shell(f"vxs {command}", VXS_REPOSITORY=name)[1]
                    found = re.findall(r"'(vxs (?:\\.|\$'[^']*'|[^'\n])*)'", output)
                    self.assertIn(expected, "".join(self.expect(line, (0, 1)) for line in found), output)
            self.environment["NAME"] = name
            prefix = json.loads(self.start_web('env VXS_REPOSITORY="$NAME" vxs')("status"))["command_prefix"]
            self.expect(f"cd / && {prefix} vms", text="vm01")

    def test_show_does_not_mistake_a_comment_for_head(self):
        self.expect("vxs show #5", (2,), "'#83'")

    def test_a_suggestion_for_the_host_overrides_the_variable(self):
        self.start_daemon()
        self.environment["VXS_REPOSITORY"] = "state/history.git"
        self.expect(re.search("'(.*)'", self.expect("vxs status"))[1], (0, 1), "clients")


if __name__ == "__main__":
    unittest.main()
