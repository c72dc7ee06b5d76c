"""Clients that interleave random requests on a real daemon, and record what they observe."""

import ctypes
import itertools
import os
import socket

from model import Node, Record, Request, replay
from wire_client import Type, WireClient

TYPES = {"directory": Type.DIRECTORY, "read": Type.READ, "get-perms": Type.GET_PERMS, "watch": Type.WATCH,
         "unwatch": Type.UNWATCH, "start": Type.TRANSACTION_START, "end": Type.TRANSACTION_END,
         "write": Type.WRITE, "mkdir": Type.MKDIR, "rm": Type.RM, "perms": Type.SET_PERMS, "control": Type.CONTROL}
PR_SET_NAME = 15
TOP = "/race"
# Few paths and values, so that collisions, repeated values and reverted changes are common.
PATHS = [f"{TOP}/{name}" for name in "a a/x a/y a/x/deep b b/x c".split()]
DATA = {"write": ["", "0", "1", "2"], "perms": ["n0", "r0"]}
WEIGHTS = {"write": 8, "read": 4, "rm": 2, "directory": 2, "mkdir": 1, "perms": 1, "get-perms": 1}


class Client:
    def __init__(self, address, command):
        self.name = f"{command}[{os.getpid()}]"
        self.transaction, self.transaction_id = None, 0
        self.plan = []  # the remaining requests of the transaction
        self.conflict = None  # the attempt that the next transaction repeats
        self.watches = set()
        ctypes.CDLL(None).prctl(PR_SET_NAME, command.encode(), 0, 0, 0)
        self.wire = WireClient(address)
        self.take_events()  # The daemon identifies the process at its first request.

    def call(self, op, *arguments, transaction_id=0):
        return self.wire.call(TYPES[op], *arguments, transaction=transaction_id, check=False).replace("\0", " ")

    def send(self, request):
        return self.call(*request[:3 if request.op in DATA else 2], transaction_id=self.transaction_id)

    def take_events(self):
        """Returns the watches that have fired since the last call. A watch's token is its path."""
        self.call("read", "/")
        return {token for _, token in self.wire.take_events()}

    def close(self):
        """Returns once the daemon has closed its end."""
        self.wire.shutdown(socket.SHUT_WR)
        while self.wire.recv(4096):
            pass
        self.wire.close()


class Workload:
    """One thread chooses the next client at random, so a seed reproduces the interleaving."""

    def __init__(self, address, random):
        self.random = random
        self.new_clients = (Client(address, f"agent-{number}") for number in itertools.count())
        self.clients = list(itertools.islice(self.new_clients, 4))
        self.records = []
        self.head = Record("daemon", tree={"/": Node("", "n0")})

    def run(self, steps):
        self.send(self.clients[0], Request("mkdir", TOP))
        for _ in range(steps):
            self.step(self.random.choice(self.clients))
        while self.clients:
            self.disconnect(self.clients[0])

    def new_request(self):
        [op] = self.random.choices(list(WEIGHTS), WEIGHTS.values())
        return Request(op, self.random.choice(PATHS), self.random.choice(DATA.get(op, [""])))

    def step(self, client):
        chance = self.random.random()
        if client.plan:
            self.send(client, client.plan.pop(0))
        elif client.transaction and chance < 0.08:
            self.disconnect(client)
            self.clients.append(next(self.new_clients))
        elif client.transaction:
            self.end(client, commit=chance > 0.16)
        elif client.conflict or chance < 0.4:
            self.start(client)
        elif chance < 0.55:
            path = self.random.choice([TOP, *PATHS])
            assert client.call("unwatch" if path in client.watches else "watch", path, path) == "OK"
            client.watches ^= {path}
            client.take_events()
        else:
            self.send(client, self.new_request())

    def start(self, client):
        client.transaction_id = int(client.call("start"))
        client.transaction = Record(client.name, start=self.head, retry_of=client.conflict)
        client.plan = (list(client.conflict.requests) if client.conflict else
                       [self.new_request() for _ in range(self.random.randint(1, 5))])
        client.conflict = None
        self.send(client, client.plan.pop(0))

    def send(self, client, request):
        record = client.transaction or Record(client.name)
        record.requests.append(request)
        record.replies.append(client.send(request))
        tree, replies, wrote = replay((record.start or self.head).tree, record.requests)
        assert record.replies == replies, (record, replies)
        if wrote and not client.transaction:
            self.commit(record, tree)

    def end(self, client, commit):
        record = client.transaction
        reply = client.call("end", "T" if commit else "F", transaction_id=client.transaction_id)
        client.transaction, client.transaction_id = None, 0
        if not commit:
            self.abandon(record, "aborted")
            return
        tree, replies, wrote = replay(self.head.tree, record.requests)
        is_writer = replay(record.start.tree, record.requests)[2]
        assert reply == ("EAGAIN" if is_writer and replies != record.replies else "OK"), (record, replies)
        if reply == "EAGAIN":
            self.add(record, "conflict")
            client.conflict = record
        elif is_writer and wrote:
            self.commit(record, tree)
        elif record.retry_of:
            self.add(record, "unchanged")

    def disconnect(self, client):
        client.close()
        self.clients.remove(client)
        if client.transaction:
            self.abandon(client.transaction, "disconnected")

    def abandon(self, record, outcome):
        if record.retry_of or replay(record.start.tree, record.requests)[2]:
            self.add(record, outcome)

    def add(self, record, outcome):
        record.outcome, record.parent = outcome, self.head
        self.records.append(record)

    def commit(self, record, tree):
        self.add(record, "committed")
        record.tree, self.head = tree, record
        record.fired = {(client.name, path) for client in self.clients for path in client.take_events()}
        record.watches = {(client.name, path) for client in self.clients for path in client.watches}
