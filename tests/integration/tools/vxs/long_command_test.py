"""Tests the commands that read a whole history or log: their shortcuts, progress and interruption."""

import contextlib
import lzma
import os
import pathlib
import pty
import re
import signal
import subprocess
import tempfile
import time
import unittest

from programs import (ENVIRONMENT, RECORDINGS, VXS, Background, Daemon, import_recording, json_lines, run, run_vxs,
                      wait_until)
from simulated_host import SimulatedHost
from wire_client import Type, encode


def read_to_end(descriptor):
    data = b""
    with contextlib.suppress(OSError):  # A terminal reports its end with EIO.
        while chunk := os.read(descriptor, 65536):
            data += chunk
    return data.decode()


class LongCommand(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def search(self, history, *options):
        result = run_vxs("--config", "/dev/null", "--json", "-R", history, "log", *options, check=False)
        return [entry["seq"] for entry in json_lines(result) if entry["schema"] == "commit/v1"]

    def test_skipping_commits_by_their_text_loses_no_match(self):
        with SimulatedHost() as host:
            host.boot()
            host.write("/tool/long", "x" * 500 + "31337")
            host.create(("/tool/many", 0, 0, {f"key{number}": 40000 + number for number in range(300)}))
            transaction = int(host.client.call(Type.TRANSACTION_START))
            host.client.call(Type.WRITE, "/tool/merged", 27182, transaction=transaction)
            host.write("/tool/other", 1)
            host.client.call(Type.TRANSACTION_END, "T", transaction=transaction)
            guest = host.start_vm("web")
            writes = [encode(Type.WRITE, f"data/burst\0{50000 + number}") for number in range(500)]
            for _ in range(6):
                guest.sendall(b"".join(writes))
                self.assertEqual({guest.read_reply()[0] for _ in writes}, {Type.WRITE})
            host.sync()
            self.assertIn("Squashed:", host.git("log", "main"))
            for number in "31337", "40000", "40299", "27182", "50499":
                self.assertTrue(self.search(host.history, "--value", number), number)
                self.assertTrue(self.search(host.history, "--grep", number), number)
            # A pattern in parentheses has no required text.
            words = ["dom1: write", "key299", "WEB", "Connected", "introduce", "snapshot", "5049[0-9]|27182"]
            import_recording("vxenstored/races.fast-export.xz", self.dir / "races.git")
            for history in host.history, self.dir / "races.git":
                for word in words:
                    self.assertEqual(self.search(history, "-i", "--grep", word),
                                     self.search(history, "-i", "--grep", f"({word})"), word)

    def test_shows_progress_on_a_terminal_and_erases_it(self):
        with SimulatedHost() as host:
            host.boot()
            host.write_commits("/tool/busy", 3000)
            screen, terminal = pty.openpty()
            self.addCleanup(os.close, screen)
            # The command blocks before it reads the history, until its configuration arrives.
            os.mkfifo(self.dir / "config")
            with Background(VXS, "--config", self.dir / "config", "-R", host.history, "log", "--grep", "busy 0$",
                            stdout=terminal, stderr=terminal, env=ENVIRONMENT | {"TERM": "xterm", "PAGER": ""}):
                os.close(terminal)
                with open(self.dir / "config", "w"):
                    # Delay: progress appears after two seconds.
                    time.sleep(2.1)
                text = read_to_end(screen)
        self.assertRegex(text, r"\rvxs: \[\d+ s\] reading the history at [-\d]+ \d\d:\d\d; \d+ objects so far")
        self.assertIn("/tool/busy", re.split(r"objects so far\x1b\[K\r\x1b\[K", text)[-1])
        self.assertNotIn("objects", text.rsplit("\r\x1b[K")[-1])

    def test_slow_stop_shows_its_wait_and_a_refused_one_its_outcome(self):
        with Daemon(self.dir, stderr=subprocess.DEVNULL) as daemon:
            environment = daemon.environment | {"TERM": "xterm"}
            status = json_lines(run_vxs("--json", "status", env=environment, check=False))[0]["daemon"]
            screen, terminal = pty.openpty()
            self.addCleanup(os.close, screen)
            os.kill(status["pid"], signal.SIGSTOP)
            refused = run_vxs("--state-dir", status["state_dir"], "stop", env=environment, check=False)
            with Background(VXS, "stop", stdout=terminal, stderr=terminal, env=environment) as stop:
                os.close(terminal)
                text = os.read(screen, 4096).decode()
                os.kill(status["pid"], signal.SIGCONT)
                text += read_to_end(screen)
                self.assertEqual(stop.wait(), 0, text)
        self.assertIn("no stop was requested", refused.stderr)
        self.assertRegex(text, r"(?s)\] waiting for the daemon.*\r\x1b\[Kvxenstored has stopped")

    def test_an_interrupted_ingest_leaves_no_partial_history(self):
        log, output = self.dir / "access.log", self.dir / "output.git"
        log.write_bytes(lzma.decompress((RECORDINGS / "oxenstored/basic.log.xz").read_bytes()) * 40)
        with Background(VXS, "--config", "/dev/null", "ingest", "-o", output, log, stdout=subprocess.DEVNULL,
                        stderr=subprocess.DEVNULL, start_new_session=True,
                        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as ingest:
            wait_until(lambda: output.exists() or ingest.poll() is not None, "the conversion has started")
            with contextlib.suppress(ProcessLookupError):
                os.killpg(ingest.pid, signal.SIGINT)
            if ingest.wait() == 0:  # A busy machine has delayed the signal.
                run("git", "--git-dir", output, "fsck")
                return
        self.assertEqual(ingest.returncode, -signal.SIGINT)
        wait_until(lambda: not output.exists(), "the partial history is removed")


if __name__ == "__main__":
    unittest.main()
