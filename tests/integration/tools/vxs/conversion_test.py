"""Tests queries on a log, a dump or a stock daemon, which vxs converts into a temporary history."""

import contextlib
import gzip
import json
import lzma
import os
import random
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.request
from pathlib import Path

from programs import (BUILD, ENVIRONMENT, RECORDINGS, SOURCE, VXS, Background, Daemon, import_recording, json_lines,
                      run, wait_until)
from wire_client import HEADER, TIMEOUT, Type, WireClient

LOG = "xenstored-access.log"
LINES = lzma.decompress((RECORDINGS / "oxenstored/start-failures.log.xz").read_bytes()).splitlines(keepends=True)
DUMP = '/local/domain/1/name = "web1"\n/local/domain/1/domid = "1"\n/vm/a/vncpasswd = "hunter2"\n'
QUERIES = ["why", "vms", "log", "log --graph", "show 1", "ls /", "read /local/domain/1/name", "top", "blame /local",
           "watches /local", "report -o report.tar.gz"]
REFUSED = ["restore /local --at 1 --force", "restore /local --at 1 --force --apply", "pin add a", "pin list",
           "pin rm a", "redact --dry-run", "redact --yes", "fsck", "fsck --repair", "export out", "import out",
           "git tag a"]
UNSHARE = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
WITHOUT_OVERRIDE = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]


class ConversionTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        self.scratch, self.run_dir = self.directory / "tmp", self.directory / "run"
        self.scratch.mkdir()
        self.run_dir.mkdir()
        self.directory.chmod(0o755)
        self.environment = ENVIRONMENT | {"TMPDIR": self.scratch, "XENSTORED_RUNDIR": self.run_dir}
        self.launcher = []

    def vxs(self, command, statuses=(0,), **keywords):
        """Also checks that the temporary history is neither named nor left behind."""
        result = run(*self.launcher, VXS, *shlex.split(command), statuses=statuses, cwd=self.directory,
                     env=self.environment, **keywords)
        self.assertNotIn(str(self.scratch), result.stdout + result.stderr)
        self.assertEqual(list(self.scratch.iterdir()), [])
        return result

    def write(self, name, data):
        data = data.encode() if isinstance(data, str) else b"".join(data)
        (self.directory / name).write_bytes(gzip.compress(data) if name.endswith(".gz") else data)

    def complete(self, words):
        return run(*self.launcher, "bash", SOURCE / "tools/vxs/completion/vxs", "vxs", *words.split(),
                   cwd=self.directory, env=self.environment | {"PATH": f"{VXS.parent}:/usr/bin:/bin"}).stdout.split()

    def start_web(self, *options):
        """Returns the server and a function that runs a query."""
        server = self.enterContext(Background(*self.launcher, VXS, "--json", *options, "web", env=self.environment,
                                              cwd=self.directory, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        url = json.loads(server.stdout.readline())["url"]
        self.assertIn("&copy=once&", url)

        def get(query):
            request = urllib.request.Request(f"{url.split('#')[0]}api/{query}",
                                             headers={"Authorization": f"Bearer {url.split('token=')[1]}"})
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
                return response.read().decode()
        return server, get


class FileTest(ConversionTest):
    def test_a_log_gives_the_answers_of_its_ingested_history_and_one_note(self):
        self.write(LOG, LINES)
        self.vxs(f"ingest {LOG} -o saved.git")
        for command in "why", "why vm12", "vms", "log --graph", "top", "ls /local":
            direct, saved = (self.vxs(f"--json -R {name} {command}", (0, 1)) for name in (LOG, "saved.git"))
            self.assertTrue(json_lines(direct))
            self.assertEqual(direct.stdout, saved.stdout.replace("saved.git", LOG))
            note, _, rest = direct.stderr.partition("\n")
            self.assertRegex(note, f"^vxs: note: using {LOG}, an oxenstored access log, from .* cannot show")
            self.assertIn(rest, saved.stderr)
        suggestion = re.search(r"'vxs ([^']*)'", self.vxs(f"-R {LOG} why", (1,)).stdout)[1]
        self.assertIn("failed", self.vxs(suggestion, (1,)).stdout)
        self.assertIn("read only once", self.vxs(f"-R {LOG} log -f", (1,)).stderr)

    def test_rotated_files(self):
        self.write("whole", LINES)
        expected = self.vxs("-R whole log").stdout
        size = len(LINES) // 11 + 1
        parts = [LINES[start:start + size] for start in range(0, len(LINES), size)][::-1]
        for log, suffixes in (("own.log", [f".{n}" for n in range(1, 12)]),
                              ("logrotate.log", [".1", *(f".{n}.gz" for n in range(2, 12))]),
                              ("dated.log", [f"-202701{n}.gz" for n in range(21, 10, -1)])):
            self.write(log, "")
            self.write(f"{log}.bak", "[20200101T00:00:00.000Z]  A1 write /unrelated 1\n")
            for suffix, part in zip(suffixes, parts, strict=True):
                self.write(log + suffix, part)
            result = self.vxs(f"-R {log} log")
            self.assertEqual(result.stdout, expected, log)
            self.assertIn("and 11 rotated files", result.stderr)
        self.assertIn("and 2 rotated files", self.vxs("-R logrotate.log.9.gz log").stderr)
        self.write("whole.1", LINES)  # as after a rotation between two reads
        self.assertEqual(self.vxs("-R whole log").stdout, expected)
        (self.directory / "own.log.5").unlink()
        self.assertRegex(self.vxs("-R own.log log").stderr, "own.log.6: .* is missing")
        (self.directory / "whole.1").rename(self.directory / "whole.1.xz")
        self.write("whole.1.xz", [lzma.compress(LINES[0])])
        self.assertRegex(self.vxs("-R whole log").stderr, "whole.1.xz: .*decompress it with 'xz -dk'")

    def verdicts(self, lines):
        """Returns the verdicts on the host and on all VMs but dom99, and the note."""
        self.write(LOG, lines)
        host = self.vxs(f"--json -R {LOG} why", (0, 1))
        rows = json_lines(host) + json_lines(self.vxs(f"--json -R {LOG} vms"))
        verdicts = [[row[key] for key in ("domid", "vm", "state_description", "verdict", "summary")]
                    for row in rows if row.get("domid") not in (None, 99)]
        self.assertGreater(len(verdicts), 10)
        return verdicts, host.stderr

    @staticmethod
    def with_guest(requests):
        """Adds dom99 to the recording, and spreads its requests over the second half."""
        half = len(LINES) // 2
        setup = ["mkdir /local/domain/99 ", "setperms /local/domain/99 n0 r99 ", "write /local/domain/99/name evil",
                 "mkdir /local/domain/99/data ", "setperms /local/domain/99/data n99 "]
        added = [(half, f"D0 {request}") for request in setup] + [(half, "D99 newconn")]
        added += [(half + n * half // len(requests), f"D99{request}") for n, request in enumerate(requests)]
        lines = list(LINES)
        for index, record in reversed(added):
            line = LINES[index][:26] + record.encode()
            lines.insert(index, (line if len(line) < 180 else line[:177] + b"..") + b"\n")
        return lines

    def test_a_guest_changes_no_other_verdict(self):
        operations = ["debug", "watch", "unwatch", "introduce", "release", "resume", "reset watches", "settarget",
                      "error", "w event", "invalid", *["write", "mkdir", "rm", "setperms"] * 3]
        paths = sorted({path.decode() for path in re.findall(rb" (/[\w/-]+) ", b"".join(LINES))})
        texts = ["", "bogus", "EACCES", "EAGAIN", "EQUOTA", "6", "99 12", "n99", "n12", "@releaseDomain", "/local",
                 "data/x", "data/" + "a" * 200, "a!b", "Live update begin", "rate-limiting", r"\n\027"]
        pick = random.Random(1).choice
        requests = [f"{pick(['', '', '.7'])} {pick(operations)} {pick(pick([paths, texts]))} {pick(texts)} "
                    for _ in range(3000)]
        self.assertEqual(self.verdicts(self.with_guest(requests))[0], self.verdicts(self.with_guest([]))[0])

    def test_a_flood_loses_only_the_changes_of_its_author(self):
        verdicts, note = self.verdicts(self.with_guest([f" write data{'/a' * 62} {n}" for n in range(4000)]))
        self.assertIn("dom99 wrote too much", note)
        self.assertEqual(verdicts, self.verdicts(self.with_guest([]))[0])

    def test_a_dump_is_read_alone_and_redacted(self):
        self.write("dump", DUMP)
        self.write("dump.1", '/local/domain/2/name = "other"\n')
        for source, options in ("dump", {}), ("-", {"input": DUMP}), ("/dev/stdin", {"input": DUMP}):
            result = self.vxs(f"-R {source} ls /", **options)
            self.assertIn("web1", result.stdout)
            self.assertNotRegex(result.stdout, "other|hunter2")
            self.assertIn("a xenstore-ls dump of part of the tree; it cannot show past changes", result.stderr)
        self.assertEqual(self.vxs("-R dump vms").stderr.count("note:"), 1)
        self.vxs("-R dump why", (5,))

    def test_a_dump_has_no_past(self):
        self.write("dump", DUMP)
        for command in ("why --since 1h", "why --at 1h", "why web1@1h", "ls --at 1h", "log --since 1h", "log --races",
                        "log --op refused", "top", "top conflicts"):
            result = self.vxs(f"-R dump {command}", (1, 5))
            self.assertIn("the source has no past", result.stderr, command)
            self.assertNotIn("1970", result.stderr)
        self.assertIn("cannot list watches", self.vxs("-R dump watches", (5,)).stderr)

    def test_a_partial_log_does_not_prove_absence(self):
        self.write(LOG, LINES[len(LINES) // 2:])
        for command in "why old", "read /old", "ls /old", "blame /old", "read old:name":
            self.assertIn("is not in this log", self.vxs(f"-R {LOG} {command}", (1, 5)).stderr, command)
        self.assertIn("covers only the nodes in a partial log", self.vxs(f"-R {LOG} report").stdout)

    def test_suggestions_survive_a_rotation_and_name_no_pipe(self):
        self.write(LOG, LINES)
        suggestion = re.search(r"'vxs ([^']*)'", self.vxs(f"-R {LOG} why", (1,)).stdout)[1]
        expected = self.vxs(suggestion, (1,)).stdout.splitlines()[0]
        self.write(LOG, LINES[len(LINES) // 10:])
        self.assertEqual(self.vxs(suggestion, (1,)).stdout.splitlines()[0], expected)
        for source in "-", "/dev/fd/0":
            result = self.vxs(f"-R {source} why", (1,), input=b"".join(LINES).decode())
            self.assertIn("'vxs -R FILE why ", result.stdout)

    def test_other_files_are_refused(self):
        self.write("empty", "")
        self.write("prose", "Dear all,\n")
        self.write("prose.1", LINES)
        for name in "empty", "prose", "/dev/zero", "absent":
            self.assertEqual(self.vxs(f"-R {name} why", (3,)).stdout, "")

    def test_commands_that_need_a_recorded_history(self):
        self.write("dump", DUMP)
        for command in REFUSED:
            result = self.vxs(f"-R dump {command}", (1, 2, 3))
            self.assertRegex(result.stderr, "a log or (a )?dump|not on a history", command)
            self.assertNotIn("note: using", result.stderr)
        self.assertEqual(self.complete("-R dump why w"), [])

    def test_a_clone_with_a_work_tree(self):
        import_recording("vxenstored/start-failures.fast-export.xz", self.directory / "bare.git")
        run("git", "clone", "bare.git", "clone", cwd=self.directory)
        self.assertEqual(self.vxs("-R clone vms").stdout, self.vxs("-R bare.git vms").stdout)

    def test_web_reads_once_and_no_signal_leaves_a_file(self):
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL:
            self.write("dump", DUMP)
            server, get = self.start_web("-R", "dump")
            (self.directory / "dump").unlink()
            self.assertIn("web1", get("vms"))
            self.assertRegex(get("log?limit=1"), '"note":"note: using dump.*read once')
            [history] = self.scratch.iterdir()
            self.assertEqual(history.stat().st_mode & 0o777, 0o700)
            server.send_signal(number)
            self.assertIn(b"read once", server.communicate(timeout=TIMEOUT)[1])
            wait_until(lambda: not history.exists(), "the history is removed")

    def test_an_interrupted_query_does_not_wait_for_its_pager_forever(self):
        self.write(LOG, LINES)
        terminal, device = os.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, device)
        os.mkfifo(self.directory / "gate")
        pager = "head -c 1 >/dev/null; read line <gate; cat >/dev/null"
        with Background(VXS, "-R", LOG, "log", "-p", "--graph", "/", cwd=self.directory, stdout=device, stderr=device,
                        env=self.environment | {"VXS_PAGER": pager}) as query:
            with open(self.directory / "gate", "w"):
                self.assertTrue(list(self.scratch.iterdir()))
                query.terminate()
            self.assertEqual(query.wait(TIMEOUT), -signal.SIGTERM)
        wait_until(lambda: not list(self.scratch.iterdir()), "the history is removed")


class DaemonTest(ConversionTest):
    """vxs sees a private /var/log, in which the stock daemons write their logs."""

    def setUp(self):
        super().setUp()
        self.logs = self.directory / "log"
        (self.logs / "xen").mkdir(parents=True)
        (self.run_dir / "log").symlink_to(self.logs / "xen")
        self.launcher = [*UNSHARE, "sh", "-c", 'mount --bind "$0" /var/log && exec "$@"', self.logs]

    def start_stock(self, kind, *options):
        daemon = self.enterContext(Background(SOURCE / "tests/fakexen/run-stock", kind, self.run_dir, *options,
                                              env=ENVIRONMENT | {"VXS_BUILD_DIR": BUILD}))
        self.add_vms(daemon)
        return daemon

    def add_vms(self, daemon):
        """web1 exists, and web2 is gone."""
        self.client = self.enterContext(WireClient())
        wait_until(lambda: daemon.poll() is not None or self.client.connect_ex(str(self.run_dir / "socket")) == 0,
                   "the daemon listens")
        for domid in 1, 2:
            self.client.call(Type.WRITE, f"/local/domain/{domid}/name", f"web{domid}")
        self.client.call(Type.RM, "/local/domain/2")

    def check_source(self, pattern, shows_past):
        result = self.vxs("vms")
        self.assertRegex(result.stderr, rf"\Avxs: note: using {pattern}.*\n\Z")
        self.assertIn("web1", result.stdout)
        self.assertEqual("web2" in result.stdout, shows_past)

    def check_all_commands(self):
        for command in QUERIES:
            self.assertEqual(self.vxs(command, (0, 1, 5)).stderr.count("note: using"), 1, command)
        self.assertIn("vm-1", self.vxs("-R report.tar.gz vms").stdout)
        for command in REFUSED:
            self.assertNotIn("note: using", self.vxs(command, (1, 2, 3)).stderr, command)
        self.assertEqual(self.complete("why w"), ["web1"])
        for options in "--config /dev/null", "--state-dir absent", "-R absent", "--host other":
            self.assertNotIn("note: using", self.vxs(f"{options} vms", (2, 3)).stderr)
        self.assertIn("'vxs why'", self.vxs("status", (1, 3)).stdout)
        self.assertFalse((self.run_dir / "state").exists())

    def test_oxenstored(self):
        self.start_stock("ocaml")
        self.check_source(f"/var/log/xen/{LOG}, an oxenstored access log", shows_past=True)
        self.assertNotIn("warning", self.vxs("vms").stderr)
        self.check_all_commands()
        (self.logs / "xen" / LOG).rename(self.logs / LOG)
        self.check_source(f"/var/log/{LOG}", shows_past=True)
        suggestion = re.search(r"use '(-R [^']*)'", self.vxs("vms").stderr)[1]
        self.assertNotIn("web2", self.vxs(f"{suggestion} vms").stdout)

    def test_a_log_that_has_stopped(self):
        self.start_stock("ocaml")
        log = self.logs / "xen" / LOG
        lines = log.read_bytes()
        log.unlink()  # The daemon keeps writing to the old file.
        log.write_bytes(lines)
        self.client.call(Type.WRITE, "/local/domain/3/name", "web3")
        self.check_source("the daemon's present tree, because the access log has stopped: it lacks .*web3", False)
        for domid in 1, 3:
            self.client.call(Type.RM, f"/local/domain/{domid}")
        result = self.vxs("why web1", (5,))
        self.assertRegex(result.stderr, "stopped: it shows web1 .dom1., which no longer exists")

    def test_a_vm_that_is_older_than_the_log(self):
        self.start_stock("ocaml")
        log = self.logs / "xen" / LOG
        log.write_bytes(b"".join(line for line in log.read_bytes().splitlines(keepends=True)
                                 if b"/local/domain/2" in line))
        with log.open("ab") as file:  # The daemon continues at its old offset.
            file.write(b"\n" * 4096)
        for command in "why web1", "why dom1", "vms web1", "read web1:name", "ls /local/domain/1", "blame web1:name":
            result = self.vxs(command, (0, 1, 4, 5))
            self.assertIn("web1", result.stdout, command)
            self.assertRegex(result.stderr, r"\Avxs: note: using the daemon's present tree, because .*log.*\n\Z")
        for command in "why web2", "read /local/domain/2/name", "read web2:name", "why web1 --at HEAD":
            self.assertNotIn("using the daemon's", self.vxs(command, (0, 1, 4, 5)).stderr, command)
        for command in "why", "vms":
            note = re.search(r"lacks 1 running VM \(web1\).*'vxs (.*) why'", self.vxs(command, (0, 1, 4, 5)).stderr)
            self.assertIn("web1", self.vxs(f"{note[1]} vms").stdout)

    def test_a_failure_of_a_vm_whose_name_is_older_than_the_log(self):
        self.start_stock("ocaml")
        log = self.logs / "xen" / LOG
        recording = lzma.decompress((RECORDINGS / "oxenstored/hot-plug.log.xz").read_bytes())
        log.unlink()  # The daemon keeps writing to the old file.
        log.write_bytes(b"".join(recording.splitlines(keepends=True)[1000:1400]))  # dom1 fails to attach a vif.
        result = self.vxs("why web1", (1,))
        self.assertIn("Could not find bridge device", result.stdout)
        self.assertIn("'web1' only as dom1", result.stderr)
        self.assertIn("FAILED", self.vxs("vms web1").stdout)
        self.vxs("report web1 -o report.tar.gz")
        self.assertIn("failed", self.vxs("-R report.tar.gz why", (1,)).stdout)
        self.assertIn("using the daemon's present tree", self.vxs("why other", (5,)).stderr)

    def check_report(self, kind, name):
        self.start_stock(kind)
        pid_file = self.run_dir / "stock.pid"
        wait_until(lambda: pid_file.exists() and pid_file.read_text(), "the daemon has written its pid")
        (self.directory / "xenstored.pid").write_text(pid_file.read_text())
        self.vxs("report -o report.tar.gz")
        summary = gzip.decompress((self.directory / "report.tar.gz").read_bytes()).decode(errors="replace")
        self.assertRegex(summary, rf"\ndaemon: {name}\ndaemon.cpu_seconds: \d")
        self.assertNotIn("daemon-down", summary)
        for command in "quota", "top requests", "top transactions":
            self.assertRegex(self.vxs(command, (3,)).stderr, "is not vxenstored\n.*hint: 'vxs why'", command)

    def test_report_and_hints_beside_oxenstored(self):
        self.check_report("ocaml", "oxenstored")

    def test_report_and_hints_beside_c_xenstored(self):
        self.check_report("c", "C xenstored")

    def test_oxenstored_without_a_usable_log(self):
        self.start_stock("ocaml")
        log = self.logs / "xen" / LOG
        self.launcher += WITHOUT_OVERRIDE
        log.chmod(0)
        self.check_source(f"the daemon's present tree, because cannot read .*{LOG}: Permission denied", False)
        log.unlink()
        self.check_source("the daemon's present tree, because oxenstored has no access log", False)
        log.touch()
        self.check_source(f"the daemon's present tree, because .*{LOG}", False)
        log.write_bytes(b"".join(LINES))
        os.utime(log, (0, 0))
        self.check_source("the daemon's present tree, because .* has not been written since", False)

    def test_c_xenstored_gets_neither_its_trace_nor_an_access_log(self):
        self.start_stock("c", "-T", self.logs / "xen/xenstored-trace.log")
        (self.logs / "xen" / LOG).write_bytes(b"".join(LINES))
        self.check_source("the daemon's present tree, because there is no history; it cannot show", False)
        self.check_all_commands()
        result = self.vxs("-R /var/log/xen/xenstored-trace.log vms")
        self.assertIn("web2", result.stdout)
        self.assertIn("guests can forge", result.stderr)

    def test_the_present_tree_is_exact(self):
        self.start_stock("c")
        forged = 'x"\n/local/domain/7/name = "forged\0\x1b[2J'
        self.client.call(Type.WRITE, "/local/domain/1/data", forged)
        self.client.call(Type.SET_PERMS, "/local/domain/1/data", "r0", "b0", "w0")
        self.client.call(Type.WRITE, "/vm/a/vncpasswd", "hunter2")
        for number in range(500):
            self.client.call(Type.WRITE, f"/large/{number:040}", "")
        self.assertIn("Scope: the daemon's present tree\n", self.vxs("why", (0, 1, 4, 5)).stdout)
        nodes = {row["path"]: row for row in json_lines(self.vxs("--json ls /"))}
        self.assertEqual(nodes["/local/domain/1/data"]["value"], forged)
        self.assertEqual(nodes["/local/domain/1/data"]["permissions"], "r0,b0,w0")
        self.assertNotIn("/local/domain/7", nodes)
        self.assertNotEqual(nodes["/vm/a/vncpasswd"]["value"], "hunter2")
        self.assertEqual(sum(path.startswith("/large/") for path in nodes), 500)

    def test_long_listings_of_oxenstored(self):
        self.start_stock("ocaml")
        for number in range(500):
            self.client.call(Type.WRITE, f"/large/{number:040}", "")
        self.client.call(Type.SET_PERMS, "/large", "n0", "r70000")
        result = self.vxs(f"-R {self.run_dir}/socket ls /large")
        self.assertEqual(len(set(re.findall(r"\d{40}", result.stdout))), 500)
        self.assertNotIn("could not be read", result.stderr)

    def test_a_small_temporary_directory(self):
        self.write(LOG, LINES)
        self.launcher = [*UNSHARE, "sh", "-c", 'mount -t tmpfs -o size=256k none "$TMPDIR" && exec "$@"', "sh"]
        self.assertRegex(self.vxs(f"-R {LOG} why", (3,)).stderr, "too little free space\n.*set TMPDIR")

    def serve_faulty_tree(self, replies):
        """Imitates C xenstored with the nodes /a and /b. `replies` has the error for /b, or None to hang."""
        listener = self.enterContext(socket.socket(socket.AF_UNIX))
        listener.bind(str(self.run_dir / "socket"))
        listener.listen()
        self.addCleanup(listener.shutdown, socket.SHUT_RDWR)

        def serve(connection):
            with connection, connection.makefile("rb") as stream:
                while header := stream.read(HEADER.size):
                    kind, request, _, size = HEADER.unpack(header)
                    path = stream.read(size)
                    reply = b"n0\0" if kind == Type.GET_PERMS else b"a\0b\0" if path == b"/\0" else b""
                    if kind == Type.CONTROL or path == b"/b\0":
                        kind, reply = Type.ERROR, b"EINVAL\0" if kind == Type.CONTROL else replies[0]
                    if reply is not None:
                        connection.sendall(HEADER.pack(kind, request, 0, len(reply)) + reply)

        def accept():
            with contextlib.suppress(OSError):  # The test has ended.
                while True:
                    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
        threading.Thread(target=accept, daemon=True).start()

    def test_nodes_that_vanish_are_denied_or_hang(self):
        replies = [b"ENOENT\0"]
        self.serve_faulty_tree(replies)
        self.assertNotIn("could not be read", self.vxs("why").stderr)
        replies[0] = b"EACCES\0"
        self.assertRegex(self.vxs("why", (5,)).stderr, "1 subtree could not be read\n.*cannot diagnose the host")
        replies[0] = b"E2BIG\0"
        self.assertIn("1 subtree could not be read", self.vxs("why", (5,)).stderr)
        replies[0] = None
        self.assertIn("has stopped replying", self.vxs("why", (3,)).stderr)

    def test_the_log_of_a_daemon_that_does_not_reply_is_only_suggested(self):
        daemon = self.start_stock("ocaml")
        daemon.send_signal(signal.SIGSTOP)
        self.addCleanup(daemon.kill)
        suggestion = re.search(r"hint: .*'vxs ([^']*)'", self.vxs("why", (3,)).stderr)[1]
        self.assertIn("note: using /var/log", self.vxs(suggestion, (0, 1, 4, 5)).stderr)

    def test_why_names_the_log_from_before_the_switch(self):
        self.add_vms(self.enterContext(Daemon(self.run_dir, "--config", "/dev/null")))
        self.assertNotIn("/var/log", self.vxs("why vm13", (5,)).stderr)
        (self.logs / "xen" / LOG).write_bytes(b"".join(LINES))
        suggestion = re.search(r"before\s+vxenstored,\s+run\s+'vxs ([^']*)'", self.vxs("why vm13", (5,)).stderr)[1]
        self.assertIn("failed to start", self.vxs(suggestion, (1,)).stdout)

    def test_vxenstored_without_a_history(self):
        self.write("off.toml", "[history]\nenabled = false\n")
        self.add_vms(self.enterContext(Daemon(self.run_dir, "--config", self.directory / "off.toml")))
        self.check_source("the daemon's present tree, because the history is disabled", False)

    def test_only_an_absent_history_is_replaced(self):
        self.start_stock("c")
        history = self.run_dir / "state/history.git"
        history.mkdir(parents=True)
        self.check_source("the daemon's present tree", False)
        (history / "HEAD").write_text("damaged")
        self.assertNotIn("note: using", self.vxs("vms", (3,)).stderr)
        self.launcher += WITHOUT_OVERRIDE
        history.parent.chmod(0)
        self.addCleanup(history.parent.chmod, 0o700)
        self.assertIn("Permission denied", self.vxs("vms", (3,)).stderr)

    def check_rollback(self, kind, source):
        (self.run_dir / "state").mkdir()
        import_recording("vxenstored/start-failures.fast-export.xz", self.run_dir / "state/history.git")
        self.start_stock(kind)
        result = self.vxs("vms", (5,))
        self.assertIn("vm24", result.stdout)
        note = re.fullmatch(r"vxs: warning: the history ends at 20.*another daemon.*\nhint: .*'vxs (.*) why'\n",
                            result.stderr)
        present = self.vxs(f"{note[1]} vms")
        self.assertIn("web1", present.stdout)
        self.assertIn(source, present.stderr)
        self.assertIn("no daemon writes this history", self.vxs("log -f", (1,)).stderr)

    def test_rollback_to_c_xenstored(self):
        self.check_rollback("c", "present tree")

    def test_rollback_to_oxenstored(self):
        self.check_rollback("ocaml", "access log")

    def test_web_shows_one_moment(self):
        self.start_stock("ocaml")
        _, get = self.start_web()
        self.client.call(Type.WRITE, "/local/domain/3/name", "web3")
        self.assertEqual(re.findall(r'"vm":"(web\d)"', get("vms")), ["web2", "web1"])
        self.assertIn('"problems":[]', get("status"))


def find_missing_prerequisite():
    if not any(any(root.glob("usr/lib/xen-4.*/bin/oxenstored")) for root in (Path("/"), BUILD / "xen-utils")):
        return "package: xen-utils"
    if run(*UNSHARE, "mount", "--bind", "/tmp", "/var/log", check=False).returncode:
        return "privilege: mount namespaces"
    return None


if __name__ == "__main__":
    if not (missing := find_missing_prerequisite()):
        unittest.main()
    if not unittest.main(defaultTest="FileTest", exit=False).result.wasSuccessful():
        sys.exit(1)
    print(f"SKIP: missing {missing}")
    sys.exit(77)
