#!/usr/bin/python3
"""Runs every vxs command with --json and validates each line against the installable schema.

The commands run on the recorded host of tests/integration/scenario, on a live daemon and, if
replication is built, on an etcd server. The test fails if the schema defines a kind that no command
printed. Requires VXS_BUILD_DIR.
"""

import contextlib
import json
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile
import unittest

from programs import BUILD, ENVIRONMENT, VXS, Background, Daemon, Etcd, free_port, run, run_vxs, wait_until
from wire_client import TIMEOUT, Type, WireClient

try:
    import jsonschema
except ModuleNotFoundError:
    print("SKIP: missing package: python3-jsonschema")
    sys.exit(77)

SCHEMA = json.loads((BUILD / "docs/vxs.schema.json").read_text())
KINDS = {kind["$ref"].split("/")[-1] for kind in SCHEMA["oneOf"]}
REPLICATE = BUILD / "replication/vxenstored-replicate"

FORMATS = jsonschema.FormatChecker(formats=())


@FORMATS.checks("date-time")
def is_utc_timestamp(value):
    return not isinstance(value, str) or re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,6})?Z", value)


def validator(kind):
    schema = {"$defs": SCHEMA["$defs"], "$ref": f"#/$defs/{kind}"}
    return jsonschema.Draft202012Validator(schema, format_checker=FORMATS)


def subschemas(schema):
    """Yields a schema and all schemas nested in it."""
    yield schema
    children = [*schema.get("$defs", {}).values(), *schema.get("properties", {}).values()]
    for child in children + ([schema["items"]] if "items" in schema else []):
        yield from subschemas(child)


class SchemaTest(unittest.TestCase):
    def test_is_valid_json_schema(self):
        jsonschema.Draft202012Validator.check_schema(SCHEMA)

    def test_fields_are_documented_required_and_snake_case(self):
        for schema in subschemas(SCHEMA):
            for value in filter(None, schema.get("enum", [])):
                self.assertRegex(value, r"^[a-z][a-z0-9_]*$")
            if "properties" not in schema:
                continue
            self.assertIs(schema["additionalProperties"], False)
            for name, field in schema["properties"].items():
                self.assertRegex(name, r"^[a-z][a-z0-9_]*$")
                self.assertTrue(field.keys() & {"description", "$ref", "const"}, name)
                self.assertEqual(name in schema["required"], not name.endswith("_base64"), name)

    def test_man_page_describes_every_kind(self):
        page = (BUILD / "docs/vxs-json.5").read_text()
        for kind in KINDS:
            self.assertIn(f"\n.Ss {kind}\n", page)


class OutputTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="vxs-json-")))
        (self.dir / "bin").mkdir()
        (self.dir / "run").mkdir()
        self.env = ENVIRONMENT | {
            "XENSTORED_RUNDIR": str(self.dir / "run"),
            "PATH": os.pathsep.join([str(self.dir / "bin"), str(REPLICATE.parent), os.environ["PATH"]]),
        }
        self.seen = set()

    def validate(self, line):
        self.assertTrue(line.isascii() and line.startswith('{"schema":"'), line)
        value = json.loads(line)
        kind = value["schema"].split("/")[0]
        self.assertIn(kind, KINDS)
        errors = [f"{error.json_path}: {error.message}" for error in validator(kind).iter_errors(value)]
        self.assertEqual(errors, [], line)
        self.seen.add(kind)
        return value

    def vxs(self, *arguments, options=(), may_be_empty=False):
        """Runs a command and returns its validated objects."""
        result = run_vxs("--json", *options, *arguments, env=self.env, check=False)
        self.assertTrue(result.stdout or may_be_empty, result)
        return [self.validate(line) for line in result.stdout.splitlines()]

    @contextlib.contextmanager
    def stream(self, *arguments, options=()):
        """Starts a long-running command and yields a function that returns its next object."""
        with Background(VXS, "--json", *options, *arguments, env=self.env,
                        stdout=subprocess.PIPE, bufsize=0) as process:

            def read():
                self.assertTrue(select.select([process.stdout], [], [], TIMEOUT)[0], arguments)
                return self.validate(process.stdout.readline().decode())

            yield read

    def check_recorded_host(self):
        subprocess.run(
            [BUILD / "tests/bin/scenario_test", "--gtest_filter=*.TopReportsBusiestWriter"],
            env=os.environ | {"VXS_SCENARIO_OUTPUT": str(self.dir)},
            check=True,
        )
        repository = self.dir / "history.git"

        def vxs(*arguments):
            return self.vxs(*arguments, options=["--repository", repository])

        vms = [vm for vm in vxs("vms") if vm["incarnation"]]
        ids = {f"dom{vm['domid']}#{vm['incarnation']}": vm["verdict"] == "healthy" for vm in vms}
        for instance in ids:
            self.assertTrue(all(device["steps"] for device in vxs("why", instance)[0]["devices"]))
        vxs("diff", "--starts", max(ids, key=ids.get), min(ids, key=ids.get))
        commits = vxs("log", "-p")
        self.assertTrue(any(commit["process"] for commit in commits))
        self.assertTrue(any(commit["started_by"] for commit in commits))
        vxs("log", "-n", 20)
        conflict = vxs("log", "--failed")[0]
        self.assertTrue(vxs("show", conflict["commit"])[0]["conflicts_with"])
        vxs("diff", commits[len(commits) // 2]["commit"], "now")
        vxs("ls", "/local")
        vxs("blame", "/local")
        vxs("top")
        vxs("top", "paths")
        vxs("top", "conflicts")
        vxs("top", "time")
        vxs("vms", "--names")
        vxs("vms", "--period", "--since", "HEAD~5")
        vxs("path", "/local")
        vxs("path", "/missing")
        vxs("status", "--history")
        vxs("status")
        self.check_other_host()
        (repository / "shallow").write_text(vxs("show", "HEAD~20")[0]["commit"] + "\n")
        self.assertEqual(vxs("log")[-1]["schema"], "search_note/v1")  # The list of epochs contradicts that.
        lists = {path: path.read_bytes() for path in repository.glob("vxenstored/epochs*")}
        for path in lists:
            path.unlink()
        for query in (["log"], ["blame", "/local"], ["vms"]):
            self.assertEqual(vxs(*query)[-1]["schema"], "missing/v1")
        (repository / "vxenstored/missing").write_text("max-size 1 1000000 0 0 0\n")
        self.assertEqual(vxs("log")[-1]["schema"], "expired/v1")
        self.assertEqual(vxs("fsck")[-1]["problem_count"], 0)
        for path, contents in lists.items():
            path.write_bytes(contents)
        vxs("status", "--history")
        (repository / "shallow").unlink()
        (repository / "vxenstored/pending-watches").write_text("corrupt")
        self.assertEqual(vxs("watches", "--trust-index")[-1]["schema"], "watch_note/v1")
        git = ["git", "--git-dir", repository, "-c", "user.name=a", "-c", "user.email=a@b"]
        unset_clock = subprocess.check_output(
            [*git, "commit-tree", "-p", "main", "-m", "x\n\nSeq: 9999999\nTime: 1970-01-02T00:00:00.000000Z", "main:"])
        subprocess.run([*git, "update-ref", "refs/heads/main", unset_clock.strip()], check=True)
        self.assertLessEqual({"ambiguous_time/v1", "unknown/v1"},
                             {each["schema"] for each in vxs("ls", "/local", "--at", "2099-01-01")})
        # fsck reports a repository without refs as damaged.
        subprocess.run(["git", "--git-dir", repository, "update-ref", "-d", "refs/heads/main"], check=True)
        self.assertNotEqual(vxs("fsck")[-1]["problem_count"], 0)

    def check_daemon(self, client):
        def write(value):
            client.call(Type.WRITE, "/tool/x", value.decode("latin-1"))

        def history_has(value):
            nodes = self.vxs("read", "/tool/x", may_be_empty=True)
            return nodes and nodes[0]["value"] == value and nodes[0]

        write(b"a\xff")
        self.assertEqual(wait_until(lambda: history_has("a\ufffd"), "the value is recorded")["value_base64"], "Yf8=")
        self.vxs("blame", "/tool/x")
        self.assertTrue(self.vxs("wait", "/tool/x")[0]["satisfied"])
        self.assertIsNone(self.vxs("wait", "--timeout", "1s", "/missing")[0]["value"])
        self.assertEqual(self.vxs("pin", "add", "before")[0]["name"], "before")
        wait_until(lambda: self.vxs("pin", "list", may_be_empty=True), "the pin is listed")
        write(b"b")
        wait_until(lambda: history_has("b"), "the value is recorded")
        self.assertFalse(self.vxs("restore", "/tool/x", "--at", "before")[0]["applied"])
        with self.stream("log", "--follow", "-n", 1) as read:
            read()
        with self.stream("web", "--listen", "127.0.0.1:0") as read:
            read()
        client.call(Type.WATCH, "/tool", "token\xff")
        self.vxs("watches", "/tool/x")
        write(b"c")
        self.vxs("watches", "--all")
        self.assertTrue(self.vxs("show", "HEAD")[0]["watches"]["matches"])
        self.vxs("log", "--op", "watch")
        for _ in range(20):
            client.call(Type.WRITE, "/tool/in.valid", "", check=False)
        self.vxs("log", "--op", "refused")
        client.call(Type.WRITE, "/libxl/77/type", "pv")
        orphans = wait_until(lambda: self.vxs("vms", "--orphans", may_be_empty=True), "the orphan is listed")
        self.assertIn("/libxl/77", orphans[0]["orphaned_paths"])
        self.vxs("quota")
        self.assertEqual(self.vxs("top")[0]["schema"], "client/v1")
        client.call(Type.TRANSACTION_START)
        self.assertEqual(self.vxs("top", "transactions")[0]["request_count"], 0)
        self.vxs("status", "--history")
        self.vxs("status", "--all")
        self.vxs("fsck")
        self.assertTrue(self.vxs("report", "-o", self.dir / "report.tar.gz")[0]["placeholders"])
        state = self.dir / "state.stream"
        self.assertTrue(self.vxs("export", "--stream-version", 1, state)[0]["losses"])
        imported = self.dir / "imported"
        self.vxs("import", "--journal-dir", imported / "journal", state, options=["--state-dir", imported])
        for name, text in (("dump", '/a = "1"\n'), ("log", "[20261227T10:00:00.250Z] A7 write /a 1\n")):
            (self.dir / name).write_text(text)
            ingested = self.vxs("ingest", self.dir / name, "-o", self.dir / f"{name}.git")[0]
            for query in (["log", "-p"], ["log", "--graph"], ["blame", "/a"]):
                self.vxs(*query, options=["--repository", ingested["repository"]])

    def check_pool(self, etcd):
        config = self.dir / "pool.toml"
        config.write_text(f"[replication]\netcd = ['{etcd.url}']\nname = 'host-a'\n"
                          f"lock-dir = '{self.dir}/locks'\n")
        options = ["--config", config]
        etcd.etcdctl("put", "/vxs/pool/member/host-a", f"address=127.0.0.1:{free_port() - 1}")
        with Background(REPLICATE, *options, "agent", env=self.env):
            wait_until(lambda: any(line.get("state") == "up" for line in
                                   self.vxs("pool", options=options, may_be_empty=True)), "the agent runs")
            self.check_locks(options)
            self.vxs("status")
            etcd.etcdctl("put", "/vxs/pool/member/host-b", "address=127.0.0.1:1")
            copies = [REPLICATE, *options, "pool", "copies"]
            run(*copies, "--servers", "host-a")
            wait_until(lambda: "absent" in run(*copies, check=False).stdout, "the copy is listed")
            self.vxs("pool", "copies", options=options)
        # This host has no Xen, so add a VM by hand now that the agent has stopped.
        key = "/vxs/vm/host-a/11111111-2222-3333-4444-555555555555"
        vm = {"domid": 7, "name": "web1", "since": "2026-12-19T23:00:01Z"}
        etcd.etcdctl("put", key, json.dumps(vm))
        self.assertEqual(self.vxs("pool", "vms", options=options)[0]["vm"], "web1")
        with self.stream("pool", "watch", options=options) as read:
            self.assertFalse(read()["removed"])
            etcd.etcdctl("del", key)
            wait_until(lambda: read()["removed"], "the removal is reported")

    def check_other_host(self):
        (self.dir / "copies").mkdir()
        (self.dir / "copies/host-b.git").symlink_to(self.dir / "history.git")
        config = self.dir / "copies.toml"
        config.write_text(f"[replication]\netcd = ['http://127.0.0.1:1']\ncopies-dir = '{self.dir}/copies'\n")
        self.assertEqual(self.vxs("why", "web1", options=["--config", config])[1]["host"], "host-b")

    def check_locks(self, options):
        (self.dir / "disks").mkdir()
        (self.dir / "disks/web1").touch()
        subprocess.run([REPLICATE, *options, "lock", "attach", self.dir / "disks/web1",
                        "--device", "vbd/7/51712", "--domid", "7", "--vm", "web1",
                        "--uuid", "11111111-2222-3333-4444-555555555555"], check=True)
        self.assertEqual(self.vxs("pool", "locks", options=options)[0]["disk"], "name-web1")

    def test_every_kind_is_printed_and_valid(self):
        expected = set(KINDS)
        with self.subTest("recorded host"):
            self.check_recorded_host()
        with Daemon(self.dir / "run", env=self.env) as daemon, WireClient(daemon.socket) as client:
            with self.subTest("live daemon"):
                self.check_daemon(client)
            if REPLICATE.exists() and shutil.which("etcd") and shutil.which("etcdctl"):
                with self.subTest("pool"), Etcd(self.dir) as etcd:
                    self.check_pool(etcd)
            else:
                package = "etcd-server, etcd-client" if REPLICATE.exists() else "libgrpc++-dev"
                print(f"\nSKIP: missing package: {package}", flush=True)
                expected -= {"pool_store", "pool_vm", "pool_problem", "pool_copy", "pool_summary", "disk_lock"}
        self.assertEqual(self.seen, expected)


if __name__ == "__main__":
    unittest.main()
