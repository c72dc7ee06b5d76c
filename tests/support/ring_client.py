"""The fake Xen machine, and guests that access their ring pages directly. List `machine_api` under RUNS."""

import ctypes
import os
import time

from programs import BUILD
from wire_client import TIMEOUT, WireClient

RING_SIZE = 1024
DOM0_PORT = 1  # kDom0StorePort in fakexen/machine.hh
REQ_CONS, REQ_PROD, RSP_CONS, RSP_PROD, FEATURES, CONNECTION, ERROR, EVTCHN_PORT = range(8)  # io/xs_wire.h


class Machine:
    """Calls the functions of fakexen/machine_api.cc, as in machine.destroy(domid)."""

    def __init__(self, directory):
        self._library = ctypes.CDLL(BUILD / "tests/bin/libmachine_api.so")
        self._library.machine_open.restype = self._library.machine_map_page.restype = ctypes.c_void_p
        self._library.machine_close.restype = self._library.machine_unmap_page.restype = None
        self._machine = ctypes.c_void_p(self._library.machine_open(os.fsencode(directory)))

    def __getattr__(self, name):
        def call(*arguments):
            result = getattr(self._library, f"machine_{name}")(self._machine, *arguments)
            assert result is None or result >= 0, f"{name}{arguments} failed: {os.strerror(-result)}"
            return result
        return call


class RingClient(WireClient):
    """The ring of an existing domain. It reads only during a call, and `fields` are the words after the rings."""

    def __init__(self, machine, domid, port):
        super().__init__()
        self.machine, self.domid, self.port = machine, domid, port
        self._page = (ctypes.c_char * 4096).from_address(machine.map_page(domid))
        self.fields = (ctypes.c_uint32 * 8).from_buffer(self._page, 2 * RING_SIZE)
        self.received = bytearray()

    def close(self):
        self.machine.unmap_page(self._page)
        super().close()

    def notify(self):
        self.machine.send(self.domid, self.port)

    def send(self, data):
        """Writes the bytes that fit in the ring, and returns their number."""
        producer = self.fields[REQ_PROD]
        data = data[:RING_SIZE - (producer - self.fields[REQ_CONS]) % 2**32]
        start = producer % RING_SIZE
        first, second = data[:RING_SIZE - start], data[RING_SIZE - start:]
        self._page[start:start + len(first)], self._page[:len(second)] = first, second
        if data:
            self.fields[REQ_PROD] = producer + len(data)
            self.notify()
        return len(data)

    def sendall(self, data):
        while data := data[self.send(data):]:
            self._receive_or_wait()  # A daemon may stop reading until its output has been read.

    def recv(self, size):
        while not self.received:
            self._receive_or_wait()
        data = bytes(self.received[:size])
        del self.received[:size]
        return data

    def _receive_or_wait(self):
        consumer = self.fields[RSP_CONS]
        if size := (self.fields[RSP_PROD] - consumer) % 2**32:
            assert size <= RING_SIZE, f"the ring of dom{self.domid} has invalid indices"
            self.received += (self._page[RING_SIZE:2 * RING_SIZE] * 2)[consumer % RING_SIZE:][:size]
            self.fields[RSP_CONS] = consumer + size
            self.notify()
            return
        deadline = time.monotonic() + TIMEOUT
        while not self.machine.wait(self.domid, self.port, 1000):
            if time.monotonic() > deadline:
                raise TimeoutError(f"dom{self.domid} received no notification; its ring's fields are {self.fields[:]}")
