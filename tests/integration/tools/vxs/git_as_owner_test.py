"""Tests `vxs git` and the archive on a hostile repository that another user owns."""

import contextlib
import os
import pty
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from programs import SOURCE, VXS

SYSTEMD = SOURCE / "systemd"
os.environ["PATH"] = f"{VXS.parent}:{os.environ['PATH']}"


class SameOwner(unittest.TestCase):
    """A host on which our users do not exist."""

    OWNER, GROUP = os.geteuid(), os.getegid()

    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        self.history = self.dir / "history.git"
        self.git = f"vxs --repository {self.history} git"
        self.script("exploit", f"echo $0 >>{self.dir}/executed")
        self.script("ssh", 'for last; do :; done; exec sh -c "$last"')
        self.shell(f"""
            printf '%s\\n' '/tool = ""' '/tool/a = "one"' >dump
            vxs ingest -o history.git dump
            git init --bare --object-format=sha1 --initial-branch=main archive.git
            mkdir -p history.git/hooks history.git/vxenstored
            for hook in pre-push reference-transaction; do cp exploit history.git/hooks/$hook; done
            for key in core.sshCommand core.fsmonitor core.pager diff.external; do
              git config --file history.git/config $key $PWD/exploit
            done
            git config --file history.git/config url.ssh://evil/.insteadOf /
            chown -R {self.OWNER}:{self.GROUP} .""")

    def tearDown(self):
        self.assertFalse((self.dir / "executed").exists())
        self.assertEqual(self.shell(f"find history.git archive.git ! -uid {self.OWNER}"), "")

    def script(self, name, text):
        (self.dir / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.dir / name).chmod(0o755)

    def shell(self, command):
        result = subprocess.run(["sh", "-ec", command], cwd=self.dir, stdin=subprocess.DEVNULL,
                                capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout.strip()

    def probe(self, text):
        """Returns a command that makes Git run a shell script."""
        self.script("probe", text)
        return f"{self.git} -c alias.probe=!{self.dir}/probe probe"

    def on_terminal(self, command):
        terminal, inner = pty.openpty()
        output = b""
        with subprocess.Popen(["sh", "-c", command], stdout=inner, stderr=inner) as process:
            os.close(inner)
            with open(terminal, "rb", buffering=0) as screen, contextlib.suppress(OSError):
                while data := screen.read(65536):
                    output += data
        self.assertEqual(process.returncode, 0, output)
        return output.decode()

    def test_escapes_control_sequences_on_a_terminal(self):
        attack = r"printf '\033]0;title\007\033[8m\033[31m\302\233\r→'"
        escaped = r"\x1b]0;title\x07\x1b[8m\x1b[31m\xc2\x9b\x0d→"
        for pager in "", "tee":
            with self.subTest(pager=pager):
                run = f"VXS_PAGER={pager} {self.probe(attack)}"
                self.assertEqual(self.on_terminal(run), escaped)
                self.assertEqual(self.on_terminal(f"{run} --color"),
                                 escaped.replace(r"\x1b[31m", "\x1b[31m"))
                self.assertIn("\x1b]0;title", self.shell(run))
                self.probe(f"{attack} >&2")
                self.assertEqual(self.on_terminal(run), escaped)
                self.assertEqual(self.on_terminal(f"{run} >/dev/null"), escaped)

    def test_keeps_requested_colours(self):
        output = self.on_terminal(f"VXS_PAGER= {self.git} log --color --graph --decorate --stat -p")
        self.assertIn("\x1b[32m", output)
        self.assertNotIn(r"\x1b", output)

    def test_stops_when_the_pager_exits(self):
        self.assertIn("y", self.on_terminal(f"VXS_PAGER=head {self.probe('yes || true')}"))

    def test_passes_arguments_input_and_status(self):
        self.assertEqual(self.shell(f"{self.git} ls-tree --name-only main -- tool/a"), "tool/a")
        self.assertEqual(self.shell(f"{self.git} log --color -n 1 -- missing"), "")
        self.assertIn("one", self.shell(f"echo main:tool/a | {self.git} cat-file --batch"))
        self.assertEqual(self.shell(f"{self.git} show missing || echo $?"), "128")
        self.shell(f"{self.git} log -p --ext-diff; {self.git} fsck --strict")

    def test_does_not_discard_output_files(self):
        self.assertEqual(self.shell(f"{self.git} archive -o b main || echo $?"), "128")
        self.shell(f"{self.git} archive main >b; tar -tf b tool/a")

    def test_clones_and_fetches(self):
        for url in (f"file://{self.history}", f"xen1:{self.history}"):
            self.assertEqual(self.shell(f"""
                export GIT_SSH=$PWD/ssh
                git clone --mirror -u 'vxs git upload-pack' {url} clone
                git --git-dir=clone fetch --upload-pack 'vxs git upload-pack'
                git --git-dir=clone show main:tool/a
                rm -r clone"""), "one")

    def test_archives(self):
        archive = SYSTEMD / "vxenstored-archive"
        head = self.shell(f"{self.git} rev-parse main")
        self.shell(f"ARCHIVE=$PWD/archive.git HISTORY=history.git {archive}")
        self.assertEqual(self.shell("cat archive.git/refs/heads/main"), head)

    def test_socket_file_cannot_redirect_requests_to_a_file(self):
        self.shell(f"""
            touch victim
            printf '%s\\n' $PWD/victim {self.history} >history.git/vxenstored/socket
            chown {self.OWNER} history.git/vxenstored/socket
            vxs --repository {self.history} log""")
        self.assertEqual((self.dir / "victim").read_bytes(), b"")


class OtherOwner(SameOwner):
    OWNER = GROUP = 64123

    def setUp(self):
        probe = ["setpriv", f"--reuid={self.OWNER}", "true"]
        if subprocess.run(probe, capture_output=True, check=False).returncode:
            print("\nSKIP: missing privilege: CAP_SETUID", flush=True)
            self.skipTest("cannot change the user")
        super().setUp()

    def test_inherits_no_privileges(self):
        probe = self.probe("""
            echo $(id -u) $(id -G) $SECRET $(grep -E 'CapPrm|NoNewPrivs' /proc/self/status)
            [ ! -e /proc/self/fd/7 ]""")
        self.assertEqual(self.shell(f"SECRET=1 setpriv --groups 4 {probe} 7<dump"),
                         f"{self.OWNER} {self.OWNER} CapPrm: {0:016} NoNewPrivs: 1")

    def test_cannot_access_terminal(self):
        probe = self.probe("! [ -t 0 -o -t 1 -o -t 2 ] && ! (: </dev/tty) 2>/dev/null")
        self.assertEqual(pty.spawn(["sh", "-c", f"[ -t 0 ] && VXS_PAGER=cat {probe}"]), 0)

    def test_ssh_gets_temporary_copy_of_key(self):
        self.script("ssh", f"""
            for last; do [ "$previous" != -i ] || key=$last; previous=$last; done
            echo $(id -u) $(cat $key) $(realpath $key) >{self.dir}/seen
            exec sh -c "$last" """)
        self.shell(f"""
            umask 077; echo private >archive.key; touch archive.known_hosts
            export VXS_SSH_FILES=$PWD/archive GIT_SSH_COMMAND=$PWD/ssh HISTORY=history.git
            ARCHIVE=git@server:$PWD/archive.git {SYSTEMD}/vxenstored-archive""")
        uid, key, path = (self.dir / "seen").read_text().split()
        self.assertEqual((int(uid), key), (self.OWNER, "private"))
        self.assertFalse(os.path.exists(path))

    def test_ssh_gets_key_from_git_that_lacks_ssh_command(self):
        self.script("git", f'unset GIT_SSH_COMMAND; exec {shutil.which("git")} "$@"')
        with mock.patch.dict(os.environ, PATH=f"{self.dir}:{os.environ['PATH']}"):
            self.test_ssh_gets_temporary_copy_of_key()


if __name__ == "__main__":
    os.umask(0o022)
    unittest.main()
