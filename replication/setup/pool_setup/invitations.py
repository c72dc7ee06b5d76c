"""Keeps the CA's key and etcd's root key out of join files, whose copies `join` cannot reach.

The file has these credentials only *sealed* with a one-time pad. The pad is in etcd, outside the
keys that hosts can read, and the file has the certificate of a user who can read nothing else. Once
that user is deleted, every copy of the file is useless.
"""

import json
import secrets

from . import certificates
from .system import Error

PREFIX = "/vxs-join/"  # followed by MACHINE/USER
STEM = "invitation"  # of the user's credentials
PATHS = [certificates.CA_CERTIFICATE, f"{STEM}.key", f"{STEM}.pem"]


def _xor(data, pad):
    return bytes(a ^ b for a, b in zip(data, pad, strict=True))


def seal(etcd, machine, credentials):
    """Returns the credentials of a new user, and the sealed text that the user can open."""
    user = f"vxs:join:{secrets.token_hex(8)}"
    key, data = f"{PREFIX}{machine.name}/{user}", json.dumps(credentials).encode()
    pad = secrets.token_bytes(len(data))
    # The key comes first and goes last, so that revoke() finds an incomplete invitation.
    etcd.call("put", key, stdin=pad.hex())
    etcd.add_user(user, [("read", key)])
    return certificates.issue_user(credentials, STEM, user), f"{user} {_xor(data, pad).hex()}"


def unseal(etcd, machine, sealed):
    """Returns the credentials, or None if the invitation is revoked. `etcd` connects as its user."""
    user, _, data = sealed.partition(" ")
    pad = etcd.call("get", f"{PREFIX}{machine.name}/{user}", "--print-value-only",
                    ignore="permission denied")
    if not pad:
        return None
    try:
        credentials = json.loads(_xor(bytes.fromhex(data), bytes.fromhex(pad)))
        return {path: credentials[path] for path in certificates.paths(machine)}
    except (ValueError, LookupError) as error:
        raise Error("the join file is damaged", "copy the file that 'vxs pool add' wrote") from error


def revoke(etcd, machine=None):
    """Revokes the invitations of one machine, or of all."""
    prefix = f"{PREFIX}{machine.name}/" if machine else PREFIX
    for key in etcd.call("get", "--prefix", prefix, "--keys-only").split():
        if (user := key.rpartition("/")[2]).startswith("vxs:join:"):
            etcd.call("user", "delete", user, ignore="not found")
            etcd.call("role", "delete", user, ignore="not found")
    etcd.call("del", "--prefix", prefix)
