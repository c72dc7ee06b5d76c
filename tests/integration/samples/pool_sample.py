"""Makes a release write the sample of a pool. The constants are facts that the tests expect."""

import shutil
import sys

from programs import SOURCE

sys.path.append(str(SOURCE / "tests/system/etcd"))
from machines import Machine, create_network, isolate  # noqa: E402, F401
from pool_guide_test import ADDRESSES, HA_SOCKET, lock  # noqa: E402

HA_PATH, HA_VALUE = "/service/web/primary", "host-a"
COPIED_PATH, COPIED_VALUE = "/tool/copied", "from-host-b"


def boot(stack, name, network, **options):
    """Returns a newly installed machine, which `stack` powers off."""
    machine = Machine(name, ADDRESSES[name], network, **options)
    stack.callback(machine.power_off)
    (machine.home / ".lib/vxenstored").mkdir()  # instead of the aged store
    machine.start_xenstore()
    return machine


def save_pool(stack, build, directory):
    """host-a runs etcd and the HA store. host-b runs vm1, and has saved vm2. Call isolate() first."""
    network = create_network()
    a, b = (boot(stack, name, network, build=build) for name in ("host-a", "host-b"))
    a.check(f"vxs pool create {a.address}; vxs pool add host-b {b.address} --no-etcd; scp host-b.join host-b:")
    b.check("vxs pool join host-b.join")
    b.wait_for(lock(1), "^disk=")
    b.check(f"{lock(2)}; vxenstored-replicate lock detach --saved vbd/2/51712")
    b.check(f"xenstore-write {COPIED_PATH} {COPIED_VALUE}")
    a.check("systemctl enable --now vxenstored-ha")
    a.wait_for(f"{HA_SOCKET} xenstore-write {HA_PATH} {HA_VALUE}; echo done", "^done")
    a.wait_for(f"vxs -R /var/lib/vxenstored-copies/host-b.git log {COPIED_PATH}", COPIED_VALUE)
    a.check(f"vxs pool backup {directory}/pool.backup; systemctl stop vxenstored-replicate")
    shutil.copytree(a.home / ".lib/vxenstored-copies/host-b.git", directory / "copy.git")
