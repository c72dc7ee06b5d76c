"""The guests of random_round_trip_test.py."""

from programs import wait_until
from ring_client import (CONNECTION, ERROR, EVTCHN_PORT, FEATURES, REQ_CONS, REQ_PROD, RING_SIZE, RSP_CONS, RSP_PROD,
                         RingClient)
from wire_client import HEADER, Type, encode

MAX_PAYLOAD = 4096
SHARED = "/shared"  # Every guest can create nodes here.
# The requests that are in flight during a switch write only to this node of each guest.
VOLATILE = "volatile"
# A permission entry can name this guest with a number that differs only above the 16 bits of a domid.
ALIASED_DOMID = 1
# The sizes at which a daemon, a quota or a field of a saved state has a limit.
LIMITS = (8, 256, 1024, 2048, 3072, 4096)
ALPHABETS = (b"a", b"aZ09-_@", b"ab/", b"ab ", b" ,\n\r\t\\%\"'.:*", bytes(range(1, 256)))


class Guest(RingClient):
    """A guest that follows the protocol."""

    def __init__(self, machine, domid, port):
        super().__init__(machine, domid, port)
        self.home = f"/local/domain/{domid}"

    def watch_control(self):
        self.call(Type.WATCH, "control", "control")


class HostileGuest(Guest):
    """act() changes the daemon's state with complete requests. disrupt() leaves the connection in an odd state."""

    def __init__(self, machine, domid, port, random):
        super().__init__(machine, domid, port)
        self.random = random
        self.nodes, self.watches = ["data"], [("data", "t")]
        self.broken = False  # A broken ring need not be served.
        self.identifiable = True  # Without its event channel and its page, it looks like a new domain.
        self.disruption, self._finish = None, None

    def __repr__(self):
        return f"dom{self.domid} ({self.disruption})"

    def attempt(self, kind, payload, transaction=0):
        """Returns the reply, or None after an error."""
        try:
            self.sendall(encode(kind, payload[:-1][:MAX_PAYLOAD - 1] + payload[-1:], transaction))
            reply_kind, reply = self.read_reply()
        except TimeoutError as error:
            raise TimeoutError(f"no reply to a request of type {kind}: {payload!r:.200}") from error
        self.events.clear()
        return None if reply_kind == Type.ERROR else reply

    # Random arguments

    def pick(self, *choices):
        return self.random.choice(choices)

    def length(self):
        if self.random.random() < 0.7:
            return self.random.randrange(12)
        return max(0, self.pick(*LIMITS) + self.pick(-1, 0, 1, -len(self.home) - 1, -self.random.randrange(40)))

    def text(self, size=None, nul=False):
        size = self.length() if size is None else size
        alphabet = self.pick(*ALPHABETS) + b"\0" * nul
        return self.random.randbytes(size).translate((alphabet * 256)[:256]).decode("latin-1")

    def name(self):
        return self.pick("a", "b", "A", "@", "@releaseDomain", "-", "_", "0", "007", "x", "n" * self.length(),
                         self.text())

    def path(self):
        parent = self.pick("data", "data", f"{self.home}/data", SHARED, self.pick(*self.nodes), self.pick(*self.nodes))
        if self.random.random() < 0.15:
            return f"{parent}/".ljust(self.length(), "p")
        return self.pick(parent, f"{parent}/{self.name()}", f"{parent}/{self.name()}/{self.name()}", self.name())

    def watch_path(self):
        special = self.pick("@releaseDomain", "@introduceDomain")
        return self.pick(self.path(), self.path(), self.text(), "@" + self.text(), "@" + self.name(), "/" + self.text(),
                         "w" * self.length(), "/".ljust(self.length(), "w"), "@".ljust(self.length(), "w"),
                         self.pick("", "/", "@", "//", "@/", "data/", "data//a", self.home, self.home + "/"),
                         self.pick("", "/") + special + self.pick("", "/", "/x", "//", f"/{self.domid}", "x"),
                         f"/local/domain/{self.pick('+5', '-5', '00005', '000005', '99999', ' 5')}/"
                         + "w" * self.length())

    def permission(self):
        existing = self.random.randrange(self.domid + 2)  # or destroyed, or the next one
        domid = self.pick(existing, existing, self.domid, 0, 30000, self.random.randrange(0x7FEF, 0x7FF6), 0x7FFF,
                          self.pick(0x8000, 0xFFFF, 99999, 2**31 - 1, 2**32 - 1, 2**62 - 1, 2**64 - 1, -1, -2),
                          self.pick(2**16, 2**31, 2**32, -2**16) + ALIASED_DOMID,
                          self.pick("", "+2", " 2", "02", "0x2", "0b10", "0u2", "2_", "2x"))
        return self.pick(*"nrwb") + str(domid)

    # Complete requests

    def act(self):
        actions = {self.write: 30, self.set_permissions: 20, self.watch: 30, self.watch_again: 8, self.unwatch: 3,
                   self.remove: 4, self.transact: 4, self.send_garbage: 6, self.exhaust_quota: 0.6,
                   self.reset_watches: 0.3}
        self.random.choices(list(actions), actions.values())[0]()

    def write(self, transaction=0):
        path = self.path()
        kind, value = self.pick((Type.MKDIR, ""), *[(Type.WRITE, self.text(nul=True))] * 4)
        if self.attempt(kind, f"{path}\0{value}", transaction):
            self.nodes.append(path)

    def set_permissions(self, transaction=0):
        owner = self.pick(self.permission(), *[self.pick(*"nrwb") + str(self.domid)] * 5)
        others = [self.permission() for _ in range(self.pick(0, 1, 1, 2, 3, 4))]
        others *= self.pick(1, 1, 1, 1, 2, 200, 800)
        self.attempt(Type.SET_PERMS, "\0".join([self.pick(*self.nodes), owner, *others, ""]), transaction)

    def remove(self, transaction=0):
        if (path := self.pick(*self.nodes)) not in ("data", f"{self.home}/data", SHARED):
            self.attempt(Type.RM, f"{path}\0", transaction)

    def watch(self, path=None, token=None):
        path, token = path or self.watch_path(), token or self.text()
        depth = self.pick(*[""] * 8, "0\0", self.pick("1\0", "65535\0", "4294967295\0", "-1\0", "\0", "x"))
        if self.attempt(Type.WATCH, f"{path}\0{token}\0{depth}"):
            self.watches.append((path, token))

    def watch_again(self):
        path, token = self.pick(*self.watches)
        self.watch(self.pick(path, f"{self.home}/{path}", path.removeprefix(f"{self.home}/")), self.pick(token, None))

    def unwatch(self):
        self.attempt(Type.UNWATCH, "\0".join([*self.pick(*self.watches), ""]))

    def reset_watches(self):
        if self.attempt(Type.RESET_WATCHES, "\0"):
            self.watch_control()

    def start_transaction(self):
        transaction = int((self.attempt(Type.TRANSACTION_START, "\0") or "0").rstrip("\0"))
        for _ in range(self.random.randrange(4)):
            self.pick(self.write, self.set_permissions, self.remove)(transaction)
        if self.random.random() < 0.3:  # a conflict
            self.attempt(Type.READ, f"{VOLATILE}\0", transaction)
            self.attempt(Type.WRITE, f"{VOLATILE}\0{self.text(4)}")
        return transaction

    def transact(self):
        self.attempt(Type.TRANSACTION_END, self.pick("T\0", "F\0"), self.start_transaction())

    def send_garbage(self):
        kinds = set(range(30)) - {Type.TRANSACTION_START, Type.RESET_WATCHES, Type.RM}
        kinds -= {Type.DIRECTORY, Type.READ, Type.GET_PERMS, Type.SET_PERMS, Type.MKDIR}
        payload = self.pick("", self.text(nul=True), f"{self.path()}\0{self.text(nul=True)}", f"{self.domid}\0")
        self.attempt(self.pick(*sorted(kinds), 0xFFFF, 2**32 - 1), payload, self.pick(0, 0, 1, 2**32 - 1))

    def exhaust_quota(self):
        parent, token = self.pick("data", SHARED) + f"/q{self.random.randrange(100)}", self.text()
        depth = self.pick(100, 100, 500, 990, 1020)
        name = "c" * self.pick(1, 100, 900)
        requests = self.pick([(Type.WATCH, f"{parent}\0{number}{token}\0") for number in range(140)],
                             [(Type.WRITE, f"{parent}/{name}{number}\0") for number in range(150)],
                             [(Type.WRITE, f"{parent}{'/d' * depth}\0")])
        all(self.attempt(*request) for request in requests)

    # Disruptions. Each returns the function that ends it, or None if the guest cannot recover.

    def disrupt(self, daemon):
        self._indices = [REQ_CONS, REQ_PROD] + [RSP_CONS, RSP_PROD] * (daemon != "oxenstored")
        disruption = self.pick(*[self.open_transactions, self.send_partial_request, self.ignore_replies,
                                 self.ignore_events] * 2, self.send_invalid_length, self.corrupt_indices,
                               self.corrupt_fields, self.reset_ring, self.revoke_grant, self.close_port, self.shut_down)
        self.disruption = disruption.__name__
        self._finish = disruption()
        # These can follow any disruption, because they need no reply.
        if self.random.random() < 0.15:
            second = self.pick(self.corrupt_indices, self.corrupt_fields, self.revoke_grant, self.shut_down)
            self.disruption += f", {second.__name__}"
            self._finish = second()
            self.identifiable = disruption != self.close_port
        self.broken = not self._finish

    def recover(self):
        if self._finish:
            self._finish()
            self.disruption = self._finish = None

    def open_transactions(self):
        transactions = [self.start_transaction() for _ in range(self.pick(1, 1, 2, 12))]
        return lambda: [self.attempt(Type.TRANSACTION_END, "F\0", transaction) for transaction in transactions]

    def send_partial_request(self):
        request = encode(Type.WRITE, f"{VOLATILE}\0{self.text(nul=True)}"[:MAX_PAYLOAD])
        cut = self.pick(1, HEADER.size - 1, HEADER.size, len(request) - 1, self.random.randrange(len(request)))
        self.sendall(request[:cut])
        return lambda: self._complete(request[cut:], 1)

    def ignore_replies(self):
        self.attempt(Type.WRITE, f"{VOLATILE}\0{self.text(self.pick(0, 7, 990, 1900))}")
        count = self.pick(1, 3, 30, 200)
        requests = b"".join(encode(self.pick(*[Type.READ] * 9, Type.MKDIR), f"{VOLATILE}\0") for _ in range(count))
        sent = self._send_without_reading(requests)
        return lambda: self._complete(requests[sent:], count)

    def ignore_events(self):
        watches = [f"{VOLATILE}\0{number}{self.text()}"[:MAX_PAYLOAD - 1] + "\0" for number in range(self.pick(1, 20))]
        for watch in watches:
            self.attempt(Type.WATCH, watch)
        count = self.pick(1, 5, 30)
        requests = encode(Type.WRITE, f"{VOLATILE}\0") * count
        sent = self._send_without_reading(requests)

        def finish():
            self._complete(requests[sent:], count)
            for watch in watches:
                self.attempt(Type.UNWATCH, watch)
        return finish

    def send_invalid_length(self):
        size = self.pick(MAX_PAYLOAD + 1, 2**16, 2**31, 2**32 - 1)
        self.send(HEADER.pack(Type.READ, 1, 0, size) + self.random.randbytes(self.pick(0, 100)))

    def corrupt_indices(self):
        # With valid indices, the daemon could execute old requests again at an unknown time.
        index = self.pick(*self._indices)
        self.fields[index] += self.pick(2 * RING_SIZE + 1, 2**31, -2 * RING_SIZE - 1)
        self.send(encode(Type.READ, "data\0") if index > REQ_PROD else b"")
        self.notify()

    def corrupt_fields(self):
        self.fields[self.pick(FEATURES, CONNECTION, ERROR, EVTCHN_PORT)] = self.pick(0, 1, 2, 3, 2**32 - 1)
        self.notify()

    def reset_ring(self):
        supported = self.fields[FEATURES] & 1
        if self.pick(True, False):
            self.pick(self.open_transactions, self.send_partial_request, self.ignore_replies)()
        self.fields[CONNECTION] = 1
        self.notify()
        if not supported or self.pick(True, False):
            return None
        wait_until(lambda: self.fields[CONNECTION] == 0, f"the ring of {self} is reset")
        self.received.clear()
        self.watch_control()
        return lambda: None

    def revoke_grant(self):
        self.machine.set_granted(self.domid, False)

    def close_port(self):
        self.machine.close_port(self.domid, self.port)
        self.notify = lambda: None

    def shut_down(self):
        self.machine.shutdown(self.domid, self.random.randrange(6))

    def _send_without_reading(self, data):
        sent = 0
        for _ in range(10):
            sent += self.send(data[sent:])
            self.machine.wait(self.domid, self.port, 1)
        return sent

    def _complete(self, data, replies):
        self.sendall(data)
        for _ in range(replies):
            kind, reply = self.read_reply()
            assert kind in (Type.READ, Type.WRITE, Type.MKDIR, Type.ERROR), f"{self} received {kind}: {reply!r}"
