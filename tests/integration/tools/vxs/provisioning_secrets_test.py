"""Checks the default redaction rules on a Xen host, and on a store that is restored from its history."""

import tempfile
import unittest
from pathlib import Path

from programs import Daemon, run, run_vxs
from simulated_host import SimulatedHost
from wire_client import Type, WireClient

HOME = "/local/domain/1"
SECRET = "Zq7Wv7Kp"
PADDING = " console=hvc0" * 8  # Commit messages truncate long values.
SECRETS = {
    f"{HOME}/vm-data/admin-account": SECRET,
    f"{HOME}/vm-data/cloudstack/init": f" template=domP a={SECRET}",
    f"{HOME}/data/host/5f1c0000": f'{{"name": "injectfile", "value": "{SECRET}"}}',
    f"{HOME}/control/batcmd/script": f"net user Administrator {SECRET}",
    f"{HOME}/bios-strings/oem-1": f"io.systemd.credential:a={SECRET}",
    f"{HOME}/data/vpn-key": SECRET,
    "/vm/1/image/cmdline": f"root=/dev/xvda rootpw={SECRET} quiet",
    "/vm/1/vm-data/boot": SECRET,
    "/tool/app/pem": f"-----BEGIN OPENSSH PRIVATE KEY-----\n{SECRET}\n-----END OPENSSH PRIVATE KEY-----",
    "/tool/app/xml": f"<AdministratorPassword><Value>{SECRET}</Value></AdministratorPassword>",
    "/tool/app/early": f"rootpw={SECRET}{PADDING}",
    "/tool/app/late": f"{PADDING} password={SECRET}",
    "/tool/app/json": f'{{"password":"{SECRET}"}}',
    "/tool/app/url": f"postgres://app:{SECRET}@db/app",
    "/tool/app/yaml": f"user: app\npassword: {SECRET}\nhost: db",
}
ORDINARY = {
    "/tool/app/options": "colour=blue,key=F5",
    "/tool/app/owner": "team:alice@example.org",
    "/tool/app/data/host/name": "db1",
    "/tool/app/source": "https://a-long-name-that-a-commit-message-truncates.example.org/a",
    f"{HOME}/bios-strings/oem-2": "Xen",
}


def objects(history):
    return run("git", "-c", "safe.directory=*", "--git-dir", history, "cat-file", "--batch-all-objects",
               "--batch").stdout


def write_in_failed_transaction(host, values):
    transaction = int(host.client.call(Type.TRANSACTION_START))
    host.client.call(Type.READ, "/conflict", transaction=transaction, check=False)
    for path, value in values.items():
        host.client.call(Type.READ, path, transaction=transaction, check=False)
        host.client.call(Type.WRITE, path, value, transaction=transaction)
    host.write("/conflict", transaction)
    assert host.client.call(Type.TRANSACTION_END, "T", transaction=transaction, check=False) == "EAGAIN"


class XenHost(unittest.TestCase):
    def start(self, **settings):
        host = self.enterContext(SimulatedHost(**settings))
        host.boot()
        host.start_vm("web1")
        for path, value in (SECRETS | ORDINARY).items():
            host.write(path, value)
        write_in_failed_transaction(host, SECRETS)
        host.sync()
        return host

    def assert_clean(self, host):
        self.assertNotIn(SECRET, objects(host.history))
        for file in (host.history / "vxenstored").rglob("*"):
            self.assertFalse(file.is_file() and SECRET.encode() in file.read_bytes(), file)
        for path, value in ORDINARY.items():
            self.assertEqual(host.vxs("read", path).stdout, value + "\n")
        self.assertRegex(host.vxs("redact", "--dry-run").stdout, r"(?s)No epoch holds.*nothing was changed")

    def test_secrets_stay_out_by_default(self):
        host = self.start()
        for path in SECRETS:
            host.write(path, "")  # The commit message shows the old value.
        host.sync()
        self.assert_clean(host)

    def test_redact_cleans_an_existing_history(self):
        host = self.start(redact_secrets=False)
        self.assertIn(SECRET, objects(host.history))
        host.vxs("redact", "--yes")
        self.assert_clean(host)
        self.assertEqual(host.client.call(Type.READ, "/tool/app/url"), SECRETS["/tool/app/url"])

    def test_rules_outlast_the_restore_of_an_older_backup(self):
        host = self.start()
        run("cp", "-a", host.history, host.dir / "backup.git")
        host.vxs("redact", "--yes", "/tool/licence")
        run("mv", "-T", "--backup=numbered", host.dir / "backup.git", host.history)
        host.write("/tool/licence", SECRET)
        host.wait_for(lambda _: host.vxs("read", "/tool/licence", check=False).stdout, "the history continues")
        self.assertNotIn(SECRET, objects(host.history))
        self.assertIn("/tool/licence\n", (host.history / "vxenstored/redact-rules").read_text())

    def test_restore_keeps_hidden_values(self):
        host = self.enterContext(SimulatedHost())
        host.boot()

        def restore(path, *options):
            host.sync()
            return host.vxs("restore", path, "--at", revision, "--apply", *options, check=False)

        for name in "filled", "rotated", "untouched", "extended":
            host.write(f"/tool/{name}/server", "mon1")
            host.write(f"/tool/{name}/password", "" if name == "filled" else "first")
        host.sync()
        revision = host.status()["seq"]
        for name in "filled", "rotated", "untouched":
            host.write(f"/tool/{name}/server", "wrong")
        for path in "filled/password", "rotated/password", "extended/new/password", "extended/note":
            host.write(f"/tool/{path}", "second")

        result = restore("/tool/filled")
        self.assertEqual(result.returncode, 1)
        self.assertIn("refused: the current value is not in the history", result.stdout)
        self.assertEqual(host.client.call(Type.READ, "/tool/filled/password"), "second")
        self.assertEqual(restore("/tool/filled", "--force").returncode, 0)
        self.assertEqual(host.client.call(Type.READ, "/tool/filled/password"), "")

        self.assertEqual(restore("/tool/rotated").returncode, 1)
        self.assertEqual(host.client.call(Type.READ, "/tool/rotated/password"), "second")
        self.assertEqual(host.client.call(Type.READ, "/tool/rotated/server"), "mon1")

        self.assertEqual(restore("/tool/untouched").returncode, 0)
        self.assertEqual(host.client.call(Type.READ, "/tool/untouched/server"), "mon1")

        advice = restore("/tool/extended").stderr
        self.assertIn("xenstore-rm /tool/extended/note", advice)
        self.assertNotIn("xenstore-rm /tool/extended/new", advice)
        self.assertIn("xenstore-rm /tool/extended/new", restore("/tool/extended", "--force").stderr)


class StoreWithoutXen(unittest.TestCase):
    def test_loses_only_named_credentials_and_disk_targets(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        directory.chmod(0o755)
        options = "--config", "/dev/null", "--state-dir", directory / "state"
        kept = SECRETS | ORDINARY
        lost = {"/tool/app/password": "hunter2", "/tool/app/params": "rbd:a:key=hunter2"}
        for boot in "first", "second":
            (directory / boot).mkdir()
            with Daemon(directory / boot, *options, "--journal-dir", directory / boot / "journal") as daemon, \
                    WireClient(daemon.socket) as client:
                if boot == "first":
                    for path, value in (kept | lost).items():
                        client.call(Type.WRITE, path, value)
                    run_vxs(*options, "redact", "--yes", env=daemon.environment)
                else:
                    self.assertEqual({path: client.call(Type.READ, path) for path in kept | lost},
                                     kept | dict.fromkeys(lost, ""))
        self.assertNotIn("hunter2", objects(directory / "state/history.git"))


if __name__ == "__main__":
    unittest.main()
