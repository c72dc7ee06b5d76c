"""The description of a machine in a pool: a Xen host, or a witness that runs no VMs."""

import dataclasses
import ipaddress
import re

from .system import Error

CLIENT_PORT = 2379
PEER_PORT = 2380


def parse_name(text):
    """Accepts the subset of is_valid_name() in pool/members.hh that suits a certificate."""
    if len(text) > 64 or not re.fullmatch(r"(?![\d.]+$)\w[\w-]*(\.\w[\w-]*)*", text, re.ASCII):
        raise Error(f"invalid name {text!r}: expected a host name of at most 64 characters")
    if text in ("root", "ha"):
        raise Error(f"invalid name {text!r}: 'root' and 'ha' are reserved")
    return text


def parse_address(text):
    """Returns the canonical form of an IP address at which other machines can connect."""
    try:
        address = ipaddress.ip_address(text.strip("[]"))
        if not (address.is_loopback or address.is_unspecified or address.is_multicast
                or "%" in text):
            return str(address)
    except ValueError:
        pass
    raise Error(f"invalid address {text!r}: expected an IP address that the other hosts can reach")


@dataclasses.dataclass(frozen=True)
class Machine:
    name: str
    address: str
    runs_etcd: bool = True
    is_witness: bool = False

    def can_become(self, other):
        """Without leaving the pool, a machine can change only by starting to run etcd."""
        return other in (self, dataclasses.replace(self, runs_etcd=True))

    @property
    def url_host(self):
        return f"[{self.address}]" if ":" in self.address else self.address

    def url(self, port=CLIENT_PORT):
        return f"https://{self.url_host}:{port}"

    @property
    def peer_url(self):
        return self.url(PEER_PORT)

    @property
    def role(self):
        if self.is_witness:
            return "a witness"
        return "a host that runs etcd" if self.runs_etcd else "a host without etcd"
