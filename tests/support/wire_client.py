"""A Xenstore socket client for the Python tests. It shares no code with the product."""

import enum
import socket
import struct

HEADER = struct.Struct("=4I")  # type, request ID, transaction ID, payload length
TIMEOUT = 60  # seconds; generous, for busy machines

# xsd_sockmsg_type, in Xen's io/xs_wire.h.
Type = enum.IntEnum("Type", """CONTROL DIRECTORY READ GET_PERMS WATCH UNWATCH TRANSACTION_START
    TRANSACTION_END INTRODUCE RELEASE GET_DOMAIN_PATH WRITE MKDIR RM SET_PERMS WATCH_EVENT ERROR
    IS_DOMAIN_INTRODUCED RESUME SET_TARGET RESTRICT RESET_WATCHES DIRECTORY_PART""", start=0)


def encode(kind, payload, transaction=0):
    return HEADER.pack(kind, 1, transaction, len(payload)) + payload.encode("latin-1")


class WireClient(socket.socket):
    """Connects to `address`, if one is given. Strings use Latin-1, so that they can hold any byte."""

    def __init__(self, address=None):
        super().__init__(socket.AF_UNIX)
        self.settimeout(TIMEOUT)
        self.events = []  # the path and token of each watch event that has arrived
        if address:
            self.connect(str(address))

    def call(self, kind, *arguments, transaction=0, check=True):
        """Returns the reply without trailing NULs. Without `check`, it may be the name of an error."""
        payload = "\0".join(map(str, arguments)) + ("" if kind == Type.WRITE else "\0")
        self.sendall(encode(kind, payload, transaction))
        reply_kind, reply = self.read_reply()
        reply = reply.rstrip("\0")
        assert reply_kind == kind or not check, f"{kind.name} {arguments} failed: {reply}"
        return reply

    def read_reply(self):
        """Returns the type and the whole payload of the next message that is not a watch event."""
        while (message := self._read_message())[0] == Type.WATCH_EVENT:
            pass
        return message

    def take_events(self, at_least=0):
        """Returns the events that have arrived since the last call."""
        while len(self.events) < at_least:
            kind, text = self._read_message()
            assert kind == Type.WATCH_EVENT, f"unexpected reply: {text}"
        events, self.events = self.events, []
        return events

    def _read_message(self):
        kind, request, _, size = HEADER.unpack(self._read(HEADER.size))
        if (kind, request) == (Type.ERROR, 0):  # oxenstored sends this instead of an oversized event.
            kind = Type.WATCH_EVENT
        text = self._read(size).decode("latin-1")
        if kind == Type.WATCH_EVENT:
            self.events.append(tuple(text.rstrip("\0").split("\0")))
        return kind, text

    def _read(self, size):
        data = b""
        while len(data) < size:
            if not (chunk := self.recv(size - len(data))):
                raise ConnectionError("the daemon closed the connection")
            data += chunk
        return data
