"""Builds a root file system in memory and writes it as an initramfs (cpio "newc" format)."""

import re
import stat
import subprocess
from pathlib import Path, PurePosixPath

from .errors import SetupError

LIBRARY_DIRECTORIES = ["usr/lib/{triplet}", "lib/{triplet}", "usr/lib", "lib64"]
USR_MERGED_DIRECTORIES = {"bin", "sbin", "lib", "lib64"}
NEEDED = re.compile(r"\(NEEDED\).*\[(.*)\]")
INTERPRETER = re.compile(r"program interpreter: (.*)\]")


def elf_dependencies(data, path):
    """Returns an ELF file's needed libraries and its interpreter, or ([], None) for other files."""
    if not data.startswith(b"\x7fELF"):
        return [], None
    dump = subprocess.run(
        ["readelf", "--wide", "--dynamic", "--program-headers", str(path)],
        capture_output=True,
        text=True,
        check=False,
    ).stdout
    loader = INTERPRETER.search(dump)
    return NEEDED.findall(dump), loader.group(1) if loader else None


def usr_merged(path):
    """Maps /bin, /sbin, /lib and /lib64 to their locations under /usr.

    These directories are symbolic links in the image, and the kernel unpacks members in order, so a
    member cannot be created through a link whose target does not exist yet.
    """
    path = PurePosixPath(path)
    if USR_MERGED_DIRECTORIES.intersection(path.parts[1:2]):
        return PurePosixPath("/usr") / path.relative_to("/")
    return path


class Archive:
    """The contents of an image, keyed by absolute path.

    Shared libraries are taken from the package tree if present, and otherwise from `tree.system`.
    """

    def __init__(self, tree):
        self.roots = [tree.root, tree.system]
        self.triplet = tree.triplet
        self.entries = {}

    def directory(self, path):
        path = usr_merged(path)
        for part in [*reversed(path.parents), path]:
            if part != PurePosixPath("/"):
                self.entries.setdefault(str(part), (stat.S_IFDIR | 0o755, b""))

    def link(self, path, target):
        self.directory(PurePosixPath(path).parent)
        self.entries[str(path)] = (stat.S_IFLNK | 0o777, target.encode())

    def text(self, path, content, mode=0o644):
        self.data(path, content.encode(), mode)

    def data(self, path, content, mode=0o644):
        path = usr_merged(path)
        self.directory(path.parent)
        self.entries[str(path)] = (stat.S_IFREG | mode, content)

    def add(self, source, path, mode=None):
        """Adds a file and, if it is an ELF file, its interpreter and shared libraries."""
        source = Path(source)
        if not source.is_file():
            raise SetupError(f"cannot add {source} to the image: no such file")
        data = source.read_bytes()
        path = usr_merged(path)
        self.directory(path.parent)
        permissions = source.stat().st_mode & 0o755 if mode is None else mode
        self.entries[str(path)] = (stat.S_IFREG | permissions, data)
        libraries, loader = elf_dependencies(data, source)
        if loader and str(usr_merged(loader)) not in self.entries:
            self.add(self.find_file(loader), loader)
        for name in libraries:
            self.library(name)

    def library(self, name):
        path = f"/usr/lib/{self.triplet}/{name}"
        if path not in self.entries:
            self.add(self._find_library(name), path)

    def add_tree(self, source, path):
        """Adds a directory recursively, preserving symbolic links."""
        for entry in sorted(Path(source).rglob("*")):
            destination = f"{path}/{entry.relative_to(source)}"
            if entry.is_symlink():
                self.link(destination, str(entry.readlink()))
            elif entry.is_dir():
                self.directory(destination)
            else:
                self.add(entry, destination)

    def find_file(self, path):
        """Returns the location of `path` in the package tree or, failing that, in its system."""
        for root in self.roots:
            # Some Debian 12 packages still unpack into /bin and /sbin.
            for name in (path, path.removeprefix("/usr")):
                if (candidate := root / name.lstrip("/")).is_file():
                    return candidate
        raise SetupError(f"cannot find {path} in the unpacked packages or on the host")

    def _find_library(self, name):
        for root in self.roots:
            for directory in LIBRARY_DIRECTORIES:
                candidate = root / directory.format(triplet=self.triplet) / name
                if candidate.is_file():
                    return candidate
        raise SetupError(f"cannot find library {name} in the unpacked packages or on the host")

    def write(self, path):
        with open(path, "wb") as out:
            for number, name in enumerate(sorted(self.entries), 1):
                mode, data = self.entries[name]
                self._write_member(out, number, mode, name.lstrip("/"), data)
            self._write_member(out, 0, 0, "TRAILER!!!", b"")

    @staticmethod
    def _write_member(out, inode, mode, name, data):
        """Writes a header of 13 hexadecimal fields, then the name and data, padded to 4 bytes."""
        encoded = name.encode() + b"\0"
        fields = [inode, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(encoded), 0]
        header = b"070701" + b"".join(b"%08X" % field for field in fields) + encoded
        out.write(header + b"\0" * (-len(header) % 4))
        out.write(data + b"\0" * (-len(data) % 4))
