"""The pool's certificate authority (CA).

*Credentials* are a dictionary of PEM texts, indexed by their paths below /etc/vxenstored/pool.
"""

import pathlib
import re
import secrets
import ssl
import tempfile
import time

from .system import Error, run

CA_CERTIFICATE = "ca.pem"
CA_KEY = "admin/ca.key"
# etcd accepts only this common name from a peer. No host can have it, and it is not an etcd user.
PEER_NAME = "vxs:etcd"
DATE_FORMAT = "%Y%m%d%H%M%SZ"
CA_SECONDS = 30 * 365 * 24 * 3600
BACKDATE_SECONDS = 24 * 3600  # tolerates a machine whose clock is behind

# Before OpenSSL 3.4, only `openssl ca` can backdate a certificate.
CONFIG = """
[ca]
default_ca = pool
[pool]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
subjectKeyIdentifier = hash
"""
CA_EXTENSIONS = "basicConstraints = critical, CA:true, pathlen:0\nkeyUsage = critical, keyCertSign"
LEAF_EXTENSIONS = """
authorityKeyIdentifier = keyid
basicConstraints = critical, CA:false
keyUsage = critical, digitalSignature
extendedKeyUsage = clientAuth, serverAuth
"""


def _new_key():
    return run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256")


def _expiry(certificate):
    """Returns the end of a certificate's validity, in UTC."""
    line = run("openssl", "x509", "-noout", "-enddate", stdin=certificate)
    return time.gmtime(ssl.cert_time_to_seconds(line.strip().removeprefix("notAfter=")))


def _sign(name, key, extensions, ca=None):
    """Returns a certificate for `key`, which is self-signed unless `ca` has credentials."""
    files = {"config": CONFIG + extensions, "index": "", "serial": "01" + secrets.token_hex(16),
             "key": key, "ca.key": ca[CA_KEY] if ca else key,
             "ca.pem": ca[CA_CERTIFICATE] if ca else ""}
    start = time.gmtime(time.time() - BACKDATE_SECONDS)
    # A shorter life would stop all machines on the same day. Removing a user revokes its access.
    end = _expiry(ca[CA_CERTIFICATE]) if ca else time.gmtime(time.time() + CA_SECONDS)
    with tempfile.TemporaryDirectory() as directory:
        for file, text in files.items():
            pathlib.Path(directory, file).write_text(text)
        run("openssl", "req", "-new", "-key", "key", "-subj", f"/CN={name}", "-out", "request",
            directory=directory)
        return run("openssl", "ca", "-batch", "-notext", "-config", "config", "-in", "request",
                   "-keyfile", "ca.key", *(["-cert", "ca.pem"] if ca else ["-selfsign"]),
                   "-startdate", time.strftime(DATE_FORMAT, start),
                   "-enddate", time.strftime(DATE_FORMAT, end), directory=directory)


def _issue(credentials, stem, name, alternative_name):
    # Keeping the key makes a renewal atomic for the programs that are reading the files.
    key = credentials.get(f"{stem}.key") or _new_key()
    extensions = f"{LEAF_EXTENSIONS}subjectAltName = {alternative_name}\n"
    return {f"{stem}.key": key, f"{stem}.pem": _sign(name, key, extensions, credentials)}


def lineage(ca):
    """Returns the name of a CA certificate's pool, and a number that each replacement raises."""
    subject = run("openssl", "x509", "-noout", "-subject", stdin=ca)
    match = re.search(r"(vxs pool \w+)(?: (\d+))?", subject)
    return (match[1], int(match[2] or 0)) if match else (subject, 0)


def create_authority(predecessor=None):
    """Returns the CA of a new pool, or the replacement for the CA certificate `predecessor`."""
    key = _new_key()
    name = f"vxs pool {secrets.token_hex(4)}"
    if predecessor:
        # The time also supersedes the replacements that a restored backup predates.
        pool, number = lineage(predecessor)
        name = f"{pool} {max(number + 1, int(time.time()))}"
    return {CA_KEY: key, CA_CERTIFICATE: _sign(name, key, CA_EXTENSIONS)}


def supersedes(ca, other):
    """Returns whether two CA certificates are of the same pool, and the first is the later one."""
    first, second = lineage(ca), lineage(other)
    return first[0] == second[0] and first > second


def authority(credentials):
    """Returns only the CA's key and certificate."""
    return {path: credentials[path] for path in (CA_KEY, CA_CERTIFICATE)}


def issue(machine, credentials):
    """Returns all credentials for `machine`, using the CA and any keys in `credentials`."""
    # A host's certificate has no IP address, so that it cannot impersonate an etcd server.
    host = _issue(credentials, "host", machine.name, f"DNS:{machine.name}")
    if not machine.runs_etcd:
        return {CA_CERTIFICATE: credentials[CA_CERTIFICATE]} | host
    return (authority(credentials) | host | _issue(credentials, "admin/root", "root", "DNS:root")
            | _issue(credentials, "etcd/member", PEER_NAME, f"IP:{machine.address}"))


def issue_user(credentials, stem, user):
    """Returns the credentials of an etcd user that is not a machine."""
    return ({CA_CERTIFICATE: credentials[CA_CERTIFICATE]}
            | _issue(credentials, stem, user, f"URI:{user}"))


def paths(machine):
    """Returns the paths in the result of issue()."""
    stems = ["host", "admin/root", "etcd/member"] if machine.runs_etcd else ["host"]
    return ([CA_KEY] if machine.runs_etcd else []) + [CA_CERTIFICATE] + [
        stem + suffix for stem in stems for suffix in (".key", ".pem")]


def verify(ca, certificate, hint):
    """Checks a certificate file, because etcdctl reports an invalid one only as a timeout."""
    try:
        run("openssl", "verify", "-CAfile", ca, certificate)
    except Error as error:
        raise Error(str(error), hint) from error
