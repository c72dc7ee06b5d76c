"""Tests how vxs chooses its source, and that the commands it suggests choose the same one."""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import unittest
import urllib.request

from programs import BUILD, ENVIRONMENT, Background, Daemon, free_port, import_recording, run, wait_until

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
                "release confirm transfer recover bootstrap "
                "create add join remove renew replace-ca backup restore".split()]
OTHERS = ["ingest", "web", "help", "version"]


def get(url, token=""):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})) as response:
        return response.read().decode()


def try_to(fetch, address):
    with contextlib.suppress(OSError):
        return fetch(address)


class SourceChoiceTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = ENVIRONMENT | {
            "PATH": f"{BUILD}/tools:{os.environ['PATH']}", "VXS_REPOSITORY": "",
            "XENSTORED_RUNDIR": str(self.directory), "XENSTORED_PATH": f"{self.directory}/socket"}

    def shell(self, command, stdin="", **variables):
        """Returns the exit status and both outputs."""
        result = run("bash", "-c", command, check=False, cwd=self.directory, env=self.environment | variables,
                     input=stdin, stderr=subprocess.STDOUT, errors="strict", timeout=120)
        return result.returncode, result.stdout

    def expect(self, command, statuses=(0,), text="", **options):
        status, output = self.shell(command, **options)
        self.assertIn(status, statuses, f"{command}: {output}")
        self.assertIn(text, output, command)
        return output

    def spawn(self, command):
        return self.enterContext(Background("bash", "-c", f"exec {command}", cwd=self.directory, env=self.environment,
                                            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))

    def start_daemon(self, options="", value="live", publish=True):
        daemon = self.enterContext(Daemon(self.directory, "--watchdog", "0s", *options.split(), cwd=self.directory))
        self.expect(f"xenstore-write /tool/a {value}")
        if publish:
            wait_until(lambda: self.shell("vxs read /tool/a") == (0, value + "\n"), "the value is recorded")
        return daemon

    def start_web(self, command):
        url = json.loads(self.spawn(f"{command} --json web --listen 0").stdout.readline())["url"]
        return lambda query: get(f"{url.split('#')[0]}api/{query}", url.split("token=")[1])

    def import_copy(self):
        import_recording("vxenstored/basic.fast-export.xz", self.directory / "copy")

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
                        self.assertNotIn(f"{self.directory}/state", self.expect(f"{vxs} {command}", (0, 1, 5)))
                        self.assertRaises(BlockingIOError, listener.accept)
                for command in HOST_QUERIES + HOST_CHANGES + POOL_QUERIES + POOL_CHANGES:
                    self.expect(f"{vxs} {command}", (2,), "not on a history")
        self.expect("vxs -R copy ingest -", (2,), "cannot use --repository")
        self.expect("VXS_REPOSITORY=copy vxs ingest -", stdin='/a = "1"\n')

    def test_changes_need_an_option_that_names_the_daemons_history(self):
        self.start_daemon()
        self.expect("vxs pin add kept && git clone --mirror state/history.git copy")
        for command in *CHANGES, "fsck --repair":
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
            self.expect(f"vxs --config bad.toml {command}", (0, 1, 5),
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

    def test_status_reads_the_file_that_the_daemon_uses(self):
        file = self.directory / "my.toml"
        file.write_text('history.max-age = "30d"\n')
        self.start_daemon("--config my.toml")
        self.assertRegex(self.expect("vxs status --history", (0, 1)), "max-age 30")
        self.expect("vxs --config /dev/null status --history", (0, 1), "max-age unlimited")
        file.write_text('history.max-aeg = "30d"\n')
        self.assertRegex(self.expect("vxs status --json", (1,)), "config-invalid.*max-aeg.*--config .*my.toml")
        self.expect("vxs pin add kept")

    def test_status_says_that_it_cannot_read_the_file_that_the_daemon_uses(self):
        file = self.directory / "etc/my.toml"
        file.parent.mkdir()
        file.write_text('history.max-age = "30d"\n')
        self.start_daemon("--config etc/my.toml")
        vxs = "setpriv --bounding-set=-all --inh-caps=-all vxs" if os.geteuid() == 0 else "vxs"
        self.assertNotIn("are unknown", self.expect(f"{vxs} status", (0, 1)))
        for path in file, file.parent:
            path.chmod(0)
            for command in "status", "status --history":
                output = self.expect(f"{vxs} {command}", (0, 1))
                self.assertEqual(len(re.findall("are unknown: .*my.toml.*Permission denied", output)), 1, output)
            self.expect(f"{vxs} read /tool/a", text="live")
            path.chmod(0o700)

    def test_a_query_waits_for_a_new_history(self):
        self.start_daemon(publish=False)
        self.expect("vxs log /tool/a", text="live")

    def test_servers_follow_a_restart_and_survive_an_edit(self):
        daemon = self.start_daemon()
        (self.directory / "my.toml").touch()
        web = self.start_web("vxs --config my.toml")
        port = free_port()
        self.spawn(f"vxs --config my.toml metrics --listen {port}")
        metrics = f"http://127.0.0.1:{port}/metrics"
        wait_until(lambda: try_to(get, metrics), "the metrics are served")
        daemon.stop()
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
        wait_until(lambda: (status := try_to(web, "status")) and json.loads(status)["daemon"], "the daemon replies")

    def test_suggested_commands_work_in_a_shell(self):
        self.import_copy()
        for name in "plain", "-it's #1 $HOME `a`; a long name, which must not be wrapped!", "caf\u00e9 'x'\n":
            (self.directory / name).symlink_to("copy")
            for command, expected in (("why", "failed to start"), ("why --at 110", "vm02"), ("why absent", "vm01"),
                                      ("read 'vm02 (dom2):name'", "vm02"), ("top path", "PATH")):
                for option, variable in (('--repository="$NAME"', ""), ("", name)):
                    with self.subTest(name=name, command=command, option=option):
                        output = self.shell(f"vxs {option} {command}", NAME=name, VXS_REPOSITORY=variable)[1]
                        self.assertEqual("'vxs -R" in output, not variable, output)
                        found = re.findall(r"'(vxs (?:\\.|\$'[^']*'|[^'\n])*)'", output)
                        results = (self.expect(line, (0, 1), VXS_REPOSITORY=variable) for line in found)
                        self.assertIn(expected, "".join(results), output)
            self.expect("vxs why", (1,), "'vxs why vm05@", VXS_REPOSITORY=name)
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
