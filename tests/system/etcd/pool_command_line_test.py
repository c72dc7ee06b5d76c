"""Tests that the programs agree on the pool's settings and commands. No etcd runs."""

import os
import pathlib
import re
import shutil
import socket
import tempfile
import unittest

from programs import BUILD, ENVIRONMENT, SOURCE, VXS, Daemon, free_port, run

# A lock command rejects the file at once. Every documented key must be here or in DAEMON_KEYS.
INVALID = {
    "replication.etcd": "[[]]",
    "replication.insecure": "'perhaps'",
    "replication.ca": "['/a', '/b']",
    "replication.cert": "['/a', '/b']",
    "replication.key": "['/a', '/b']",
    "replication.name": "'a/b'",
    "replication.vms": "'some'",
    "replication.interval": "'6s'",
    "replication.allow-duplicates": "2027-01-01",
    "replication.fence": "['off', '{host}']",
    "replication.fence-timeout": "60",
    "replication.lock-dir": "['/a', '/b']",
    "ha-store.name": "''",
    "ha-store.listen": "['a', 'b']",
    "ha-store.request-timeout": "'100ms'",
    "ha-store.run-dir": "['/a', '/b']",
    "ha-store.state-dir": "['/a', '/b']",
    "ha-store.ttl": "3",
}
DAEMON_KEYS = {"replication.share-history": "1", "replication.copies-dir": "1", "replication.copies-max-size": "1"}


class PoolTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = ENVIRONMENT | {"PATH": f"{BUILD}/replication:{os.defpath}",
                                          "XENSTORED_RUNDIR": str(self.dir)}

    def run_program(self, program, *arguments):
        """Returns the exit status and both outputs."""
        result = run(BUILD / program, *arguments, check=False, env=self.environment)
        return result.returncode, result.stdout + result.stderr


class Settings(PoolTest):
    def setUp(self):
        super().setUp()
        self.port = free_port()
        self.enterContext(socket.socket()).bind(("127.0.0.1", self.port))  # It refuses connections.
        self.config = self.dir / "pool.toml"
        self.config.write_text(f"[replication]\nname = 'host-a'\nlock-dir = '{self.dir}/locks'\n"
                               f"etcd = ['http://127.0.0.1:{self.port}']\n")
        (self.dir / "pool.d").mkdir()
        self.drop_in = self.dir / "pool.d/site.toml"

    def check_config(self):
        return self.run_program("daemon/vxenstored", "--config", self.config, "--check-config")

    def replicate(self, *arguments):
        return self.run_program("replication/vxenstored-replicate", "--config", self.config, *arguments)

    def lock(self, *options):
        return self.replicate(*options, "lock", "--timeout", "1ms", "ready")

    def status(self):
        return self.run_program(VXS, "--config", self.config, "status", "--json")[1]

    def expect_reported(self, text):
        self.drop_in.write_text(text)
        status, output = self.check_config()
        self.assertEqual(status, 1, output)
        self.assertIn(f"{self.drop_in}:1: ", output)
        self.assertRegex(self.status(), "config-invalid.*site.toml:1: ")

    def test_every_documented_key_has_a_case(self):
        example = (SOURCE / "docs/vxenstored.toml.example").read_text()
        keys = {f"{table}.{key}" for table, body in re.findall(r"(?ms)^\[(replication|ha-store)\](.*?)(?=^\[)", example)
                for key in re.findall(r"(?m)^#([a-z-]+) = ", body)}
        self.assertEqual(keys, INVALID.keys() | DAEMON_KEYS.keys())

    def test_a_file_that_stops_the_locks_is_reported(self):
        self.enterContext(Daemon(self.dir))
        for key, value in (INVALID | {"replication.intervall": "'2s'", "ha-store.table.key": "1"}).items():
            with self.subTest(key):
                self.expect_reported(f"{key} = {value}")
                status, output = self.lock()
                self.assertEqual(status, 2, output)
                self.assertIn(f"'{key}'", output)

    def test_unusable_endpoints_are_reported_but_let_vms_stop(self):
        for text, message in ((f"replication.etcd = ['127.0.0.1:{self.port}']", "invalid etcd URL"),
                              (f"replication.etcd = ['http://[::ffff:127.0.0.1]:{self.port}']", "unencrypted"),
                              (f"replication.cert = '{self.dir}/cert'", "set together")):
            with self.subTest(text):
                self.expect_reported(text)
                self.assertIn(message, self.lock()[1])
                self.assertEqual(self.replicate("lock", "detach", "vbd/1/51712")[0], 0)

    def test_settings_that_locks_do_not_need_are_reported_but_do_not_stop_them(self):
        for key, value in (DAEMON_KEYS | {"ha-store.listen": "'a:b'"}).items():
            with self.subTest(key):
                self.expect_reported(f"{key} = {value}")
                self.assertIn("cannot connect", self.lock()[1])

    def test_a_valid_file_passes_everywhere(self):
        self.drop_in.write_text("ha-store.ttl = '3s'\nreplication.vms = 'no'\nreplication.budget = 1\n")
        status, output = self.check_config()
        self.assertEqual(status, 0, output)
        self.assertIn("'replication.budget' has been removed", output)
        self.assertNotIn("config-invalid", self.status())
        self.assertIn("cannot connect", self.lock()[1])

    def test_an_invalid_setting_stops_neither_xenstore_nor_a_query(self):
        self.drop_in.write_text("".join(f"{key} = {value}\n" for key, value in INVALID.items()))
        self.enterContext(Daemon(self.dir, "--config", self.config))
        self.drop_in.write_text("ha-store.ttl = 3")
        self.assertRegex(self.replicate("pool", "locks")[1], "(?s)ignoring invalid configuration.*cannot connect")
        self.assertIn('"problem":"config-invalid"', self.replicate("pool", "status", "--json")[1])
        self.assertEqual(self.replicate("pool", "copies", "--enable")[0], 2)

    def test_an_option_replaces_an_invalid_setting(self):
        self.drop_in.write_text("replication.name = 'a/b'")
        self.assertIn("cannot connect", self.lock("--name", "host-a")[1])
        self.assertIn("invalid value 'a/c' for --name", self.lock("--name", "a/c")[1])

    def test_lists_and_flags_on_the_command_line(self):
        url = f"http://127.0.0.1:{self.port}"
        for options in ["--etcd", url, "--etcd", url], ["--etcd", url, url]:
            self.assertIn("cannot connect", self.lock(*options)[1])
            self.assertIn("invalid etcd URL 'last'", self.lock(*options[:-1], "last")[1])
        for command in "release a b --already-fenced", "copies --servers a,b c":
            self.assertIn("cannot connect", self.replicate("pool", *command.split())[1])
        self.drop_in.write_text(f"[replication]\ninsecure = true\netcd = ['http://[::ffff:127.0.0.1]:{self.port}']")
        self.assertIn("cannot connect", self.lock()[1])
        self.assertIn("unencrypted", self.lock("--insecure=false")[1])


class Commands(PoolTest):
    def pool(self, *arguments):
        return self.run_program(VXS, "pool", *arguments)

    def test_every_listed_command_is_implemented_and_suggested(self):
        text = self.pool("--help")[1]
        self.assertEqual(self.pool("help"), (0, text))
        names = re.findall(r"(?m)^  ([a-z][a-z-]*) ", text.split("Examples:")[0])
        self.assertIn("create", names)
        self.assertIn("expected one of " + ", ".join(names) + "\n", self.pool("frobnicate")[1])
        for name in names:
            with self.subTest(name):
                self.assertRegex(self.pool(name, "--help")[1], f"[Uu]sage: vxs pool {name} ")
                for options in [], ["--insecure"]:  # An option makes vxs execute the replicator.
                    status, output = self.pool(*options, name + "x")
                    self.assertEqual(status, 2)
                    self.assertIn(f"did you mean 'vxs pool {name}'?", output)

    def test_the_set_up_commands_accept_durations(self):
        (self.dir / "tools").mkdir()
        (self.dir / "replication").mkdir()
        vxs = shutil.copy(VXS, self.dir / "tools")
        (self.dir / "replication/pool-setup").symlink_to(shutil.which("echo"))
        for given, passed in (("--timeout 2m", "--timeout 120"), ("--timeout=1m30s", "--timeout=90"),
                              ("--timeout 5", "--timeout 5"), ("--timeout 60s", "--timeout 60"),
                              ("--timeout 500ms", "--timeout 1")):
            self.assertEqual(self.run_program(vxs, "pool", "backup", "file", *given.split()),
                             (0, f"backup file {passed}\n"))
        for command in "backup", "transfer":
            self.assertEqual(self.pool(command, "--timeout", "2m", "--help")[0], 0)
            for value in "soon", "0":
                status, output = self.pool(command, "--timeout", value, "--help")
                self.assertEqual(status, 2)
                self.assertIn(f"invalid value '{value}' for --timeout: expected a duration", output)


if __name__ == "__main__":
    unittest.main()
