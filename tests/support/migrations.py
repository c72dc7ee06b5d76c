"""Starts and migrates VMs between simulated hosts, with the marks that xl and xenopsd leave.

xl renames both domains, as in the recording `hvm`. xenopsd gives them temporary UUIDs (toolstack/README.md).
"""

import uuid

from wire_client import Type


class Vm:
    def __init__(self, host, name, toolstack="xl", connects=True):
        self.name, self.uuid, self.is_xl = name, str(uuid.uuid4()), toolstack == "xl"
        self.host, self.guest = host, host.start_vm(name, connects, self.uuid)

    def _temporary_uuid(self, host, digit, node):
        temporary = self.uuid[:-12] + f"{digit:012}"
        host.write(f"/vm/{temporary}/{node}", self.uuid)
        return temporary

    def _receive(self, host):
        if self.is_xl:
            return host.start_vm(f"{self.name}--incoming", False, self.uuid)
        return host.start_vm(self.name, False, self._temporary_uuid(host, 1, "final-uuid"))

    def migrate(self, host):
        guest = self._receive(host)
        if self.is_xl:
            self.host.write(f"{self.guest.home}/name", f"{self.name}--migratedaway")
            host.write(f"{guest.home}/name", self.name)
        else:
            self.host.write(f"{self.guest.home}/vm", "/vm/" + self._temporary_uuid(self.host, 0, "origin-uuid"))
            host.write(f"{guest.home}/vm", f"/vm/{self.uuid}")
        host.connect_vif(guest)
        self.destroy()
        self.host, self.guest = host, guest

    def fail_to_migrate(self, host):
        host.destroy_vm(self._receive(host))

    def lose_device(self):
        backend = f"backend/vif/{self.guest.domid}/0"
        self.host.write(f"/local/domain/0/error/{backend}/error", "22 mapping shared frames")
        self.host.write(f"/local/domain/0/{backend}/state", 6)
        self.guest.call(Type.WRITE, "device/vif/0/state", 6)

    def destroy(self):
        self.host.destroy_vm(self.guest)
