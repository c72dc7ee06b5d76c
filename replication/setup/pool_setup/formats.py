"""The two files that administrators copy between machines. Both contain private keys."""

import dataclasses
import io
import json
import shutil
import tarfile

from . import certificates, invitations
from .machine import Machine, parse_address, parse_name
from .system import Error, create_file, write_file

MALFORMED = (ValueError, LookupError, TypeError, AttributeError)


def _encode(kind, contents):
    return json.dumps({"format": kind} | dataclasses.asdict(contents), indent=2) + "\n"


def _decode(file, *kinds):
    fields = json.loads(file.read(1 << 20))
    if fields["format"] not in kinds:
        raise Error(f"unsupported format {fields['format']!r}: expected {kinds[0]!r}",
                    "install the version of vxenstored-replicate that wrote the file")
    return fields


def _machine(fields):
    return Machine(parse_name(fields["name"]), parse_address(fields["address"]),
                   bool(fields["runs_etcd"]), bool(fields["is_witness"]))


@dataclasses.dataclass
class JoinFile:
    """A JSON object with everything that one machine needs to join one etcd cluster."""

    FORMAT = "vxs-pool-join-2"
    PLAIN_FORMAT = "vxs-pool-join-1"  # without `sealed`
    machine: Machine
    cluster_id: str
    endpoints: list
    credentials: dict  # the machine's or the invitation's; after use, only the CA's certificate
    sealed: str = ""  # see invitations.py

    def write(self, path):
        write_file(path, _encode(self.FORMAT if self.sealed else self.PLAIN_FORMAT, self))

    def without_keys(self):
        ca = certificates.CA_CERTIFICATE
        return dataclasses.replace(self, credentials={ca: self.credentials[ca]}, sealed="")

    @classmethod
    def read(cls, path):
        try:
            with path.open("rb") as file:
                fields = _decode(file, cls.FORMAT, cls.PLAIN_FORMAT)
            if certificates.CA_KEY in fields["credentials"]:
                raise Error(f"{path} is from an unsupported release, and exposes the CA's key",
                            "delete all its copies, upgrade the pool, and repeat 'vxs pool add'")
            machine = _machine(fields["machine"])
            first, *others = map(str, fields["endpoints"])
            sealed = str(fields.get("sealed", ""))
            paths = invitations.PATHS if sealed else certificates.paths(machine)
            if len(fields["credentials"]) == 1:
                paths = [certificates.CA_CERTIFICATE]
            return cls(machine, fields["cluster_id"], [first, *others],
                       {name: str(fields["credentials"][name]) for name in paths}, sealed)
        except MALFORMED as error:
            raise Error(f"{path} is not a complete join file",
                        "copy the file that 'vxs pool add' wrote") from error


@dataclasses.dataclass
class Backup:
    """A tar file with this object as pool.json, and etcd's snapshot as etcd.db."""

    FORMAT = "vxs-pool-backup-1"
    machines: list
    authority: dict

    def write(self, path, snapshot):
        def fill(file):
            text = _encode(self.FORMAT, self).encode()
            entry = tarfile.TarInfo("pool.json")
            entry.size, entry.mode = len(text), 0o600
            with tarfile.open(fileobj=file, mode="w") as archive:
                archive.addfile(entry, io.BytesIO(text))
                archive.add(snapshot, "etcd.db")
        create_file(path, fill)

    @classmethod
    def read(cls, path):
        try:
            with tarfile.open(path) as archive:
                archive.getmember("etcd.db")
                fields = _decode(archive.extractfile("pool.json"), cls.FORMAT)
            return cls([Machine(**entry) for entry in fields["machines"]],
                       certificates.authority(fields["authority"]))
        except (tarfile.TarError, EOFError, *MALFORMED) as error:
            raise Error(f"{path} is not a complete backup",
                        "use a file that 'vxs pool backup' wrote") from error

    @staticmethod
    def extract_snapshot(path, target):
        with tarfile.open(path) as archive:
            source = archive.extractfile("etcd.db")
            create_file(target, lambda file: shutil.copyfileobj(source, file))
