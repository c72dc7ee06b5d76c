"""The promises of the manuals that hold on any simulated host, whatever has happened since."""

import contextlib
import gzip
import os
import re
import shutil
import socket
import stat

from commit_forms import forms_in
from programs import json_lines, run
from wire_client import Type


def history_files(host):
    """Returns the inode and the size of each file."""
    files = {}
    for directory, _, names in os.walk(host.history):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                status = os.stat(f"{directory}/{name}")
                files[directory, name] = status.st_ino, status.st_size
    return files


def consistently(host, *checks):
    """Runs the checks, again if one fails and the daemon has changed the files meanwhile."""
    while True:
        files = history_files(host)
        try:
            for check in checks:
                check()
            return
        except AssertionError:
            if files == history_files(host):
                raise


def objects_of(repository):
    return run("git", "-c", "safe.directory=*", "--git-dir", repository, "cat-file", "--batch-all-objects",
               "--unordered", "--batch", encoding=None, errors=None).stdout.decode("latin-1")


def assert_absent(words, text, where):
    for word in words:
        index = text.find(word)
        assert index < 0, f"{where} contains {word!r}: {text[max(0, index - 200):index + 100]!r}"


class Promises:
    def __init__(self, host, private):
        """`private` lists parts of the caller's names and values, too long to occur in a hash by chance."""
        self.host = host
        self.private = {"PRIVATE", "SECRET", str(host.dir), f"@{socket.gethostname()}>", *private}
        self.secrets = {"SECRET"}
        self.redacted_paths = ["/PRIVATE-probe/root-password"]  # A built-in rule covers this one.
        self.reported_forms = set()
        self.reported_seq = 0

    def redact(self, pattern, path, value):
        """Removes `value`, which `path` had, and returns the output."""
        preview = self.host.vxs("redact", "--yes", pattern).stdout
        self.secrets.add(value)
        self.redacted_paths.append(path)
        return preview

    def probe(self):
        """Uses each redacted path. The values stay in the store, so that later snapshots include them."""
        call = self.host.client.call
        self.private.add((self.host.dir / "boot-id").read_text().strip())
        for path in self.redacted_paths:
            call(Type.WRITE, path, "SECRET-single")
        for end in "FT":
            transaction = int(call(Type.TRANSACTION_START))
            for path in self.redacted_paths:
                call(Type.READ, path, transaction=transaction)
                call(Type.WRITE, path, f"SECRET-{end}", transaction=transaction)
            call(Type.TRANSACTION_END, end, transaction=transaction)

    def check(self):
        """REQUIRES: the history has caught up after probe()."""
        consistently(self.host, self.redacted_values_never_return, self.history_has_the_present_store,
                     self.other_users_cannot_read_the_history, self.report_has_no_private_text,
                     self.export_has_the_present_store, self.status_describes_the_files)
        self.reported_seq = self.host.status()["seq"]

    def redacted_values_never_return(self):
        """vxs-admin(1), redact"""
        assert_absent(self.secrets, objects_of(self.host.history), "a Git object")
        patterns = (f"-e{secret}" for secret in self.secrets)
        files = run("grep", "-rlF", *patterns, self.host.history, statuses=(0, 1)).stdout
        assert not files, f"a redacted value is in {files}"

    def history_has_the_present_store(self):
        """git-format.md, The tree. A guest's history quota may hide the nodes that it can write."""
        def walk(path):
            if not hidden.match(path):
                live[path] = call(Type.READ, path), call(Type.GET_PERMS, path).replace("\0", ",")
                for name in filter(None, call(Type.DIRECTORY, path).split("\0")):
                    walk(os.path.join(path, name))

        call, live, hidden = self.host.client.call, {}, re.compile(r"/local/domain/\d+/(data|PRIVATE-guest)/")
        walk("/")
        result = self.host.vxs("--json", "ls", "/", check=False)
        recorded = {each["path"]: (each["value"], re.sub(r"#\w+", "", each["permissions"]))
                    for each in json_lines(result) if "value" in each and not hidden.match(each["path"])}
        assert recorded.keys() ^ live.keys() <= {"/"}, f"{recorded.keys() ^ live.keys()} differ: {result.stderr}"
        for path, (value, permissions) in recorded.items():
            is_secret = value == "<redacted>" and ("SECRET" in live[path][0] or "/secret/" in path)
            assert (is_secret or value == live[path][0]) and permissions == live[path][1], \
                f"the history has {recorded[path]} for {path}, but the store has {live[path]}"

    def export_has_the_present_store(self):
        """vxs-admin(1), export. It has the values that the history redacts."""
        file = self.host.dir / "export"
        self.host.vxs("export", file)
        stream = file.read_bytes().decode("latin-1")
        assert all(f"{path}\0SECRET-T" in stream for path in self.redacted_paths), "the export lacks a value"
        assert not file.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO), "the export is open to other users"

    def status_describes_the_files(self):
        """vxs-json(5). Superseded packs stay on the disk for a while."""
        status = self.host.status()
        assert status["history_repository"] == str(self.host.history), status
        assert status["history_user"] == self.host.history.owner(), status
        assert 0 < status["history_packs"] <= len(list(self.host.history.glob("objects/pack/*.pack"))), status

    def other_users_cannot_read_the_history(self):
        assert not self.host.history.stat().st_mode & stat.S_IRWXO, "the history is open to all users"

    def report_has_no_private_text(self, *arguments, allowed=None):
        """vxs-admin(1), report. It covers the time since the last check. `allowed` matches what --keep adds."""
        file, directory = self.host.dir / "report.tar.gz", self.host.dir / "vxs-report"
        shutil.rmtree(directory, ignore_errors=True)
        file.unlink(missing_ok=True)
        result = self.host.vxs("report", "--since", f"#{self.reported_seq}", "-o", file, *arguments, check=False)
        assert file.exists(), result
        run("tar", "-xf", file, "-C", self.host.dir)
        objects = objects_of(directory / "history.git")
        text = gzip.decompress(file.read_bytes()).decode("latin-1") + objects
        assert not allowed or re.search(allowed, text), f"the report lacks {allowed}"
        assert_absent(self.private | self.secrets, re.sub(allowed, "", text) if allowed else text, "the report")
        commits = set(self.host.git("rev-list", "--all").split()) & set(re.findall(r"\b[0-9a-f]{40}\b", text))
        assert not commits, f"the report has the commit IDs {commits}"
        self.reported_forms |= forms_in(objects)
