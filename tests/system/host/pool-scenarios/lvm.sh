# A logical volume has one lock under any path, migrates with its VM, and outlasts stuck writes
# after: create
# shellcheck shell=bash
#: on host-a host-b
# The trigger would rebuild an initramfs that QEMU does not load.
run dpkg --install --no-triggers /srv/lvm/*.deb
modprobe dm_mod

#: on host-a
run vgcreate shared "${shared_disk:?}"
run lvcreate --yes --size 4M --name web1 shared
run lvcreate --yes --size 4M --name spare shared
define_web1 /dev/shared/web1 "vif=['bridge=xenbr0']"
run create_web1
check_guest web1
check 'it writes to the volume' guest_writes first
identity=lvm-$(lvs --noheadings --options vg_uuid,lv_uuid shared/web1 | tr -d ' -')
check "the lock is keyed by LVM's UUIDs" matches "$(vxs pool locks)" " $identity\$"

#: on host-b
# This host has not seen the volume group being created.
run pvscan --cache
# In this order, the volume gets another device number than on host-a.
run lvchange --activate y shared/spare
run lvchange --activate y shared/web1
define_web1 /dev/mapper/shared-web1
check 'another path to the volume is refused' refused 'in use by web1 on host-a' create_web1
define_guest spare 'vif=[]' "disk=['vdev=xvda,script=block-pool,target=/dev/shared/spare']"
check 'another volume of the group is available' xl create --quiet -p /etc/xen/spare.cfg
run xl destroy spare

#: on host-a
run migrate_web1 host-b
check 'the lock has moved' within 30 locks_are 'host-b running'

#: on host-b
check_guest web1
check 'it reads what it wrote on the sender' guest_reads first

#: on host-a
# A suspended lower device queues requests, as multipath does when it has lost all paths.
run dmsetup create upper --table '0 8192 linear /dev/shared/spare 0'
mkdir -p /etc/vxenstored/disks
ln -s /dev/mapper/upper /etc/vxenstored/disks/upper
define_guest spare "type='pvh'" "tsc_mode='native'" 'vif=[]' memory=128 \
  "disk=['vdev=xvda,script=block-pool,target=/dev/mapper/upper']"
run xl create --quiet /etc/xen/spare.cfg
check 'a guest boots on a stacked device' within 90 is_booted spare
check 'it responds' guest_responds spare
check 'it has its disk' within 60 has_value "/local/domain/0/backend/vbd/$(domid spare)/51712/state" 4
counters=/sys/dev/block/$(stat -L -c %Hr:%Lr /dev/mapper/upper)/inflight
run dmsetup suspend shared-spare
# The guest would first read a block that it wrote only in part.
store write "/local/domain/$(domid spare)/data/ping" '!dd if=/dev/zero of=/dev/xvda bs=4096 count=1 conv=fsync'
check 'its write is stuck' within 30 grep -qE ' [1-9][0-9]*$' "$counters"
# libxl kills the hotplug script after 40 s, and reports that as an error.
xl destroy spare >/run/destroy.log 2>&1 || true
check 'the lock outlasts the domain' within 30 prints 'spare host-a draining' vxs pool locks
check 'the list says why' prints 'spare on host-a, whose last writes may still be in flight' vxs pool locks

#: on host-b
# This host's configuration uses the volume directly, so the disk has another identity here.
check 'the VM is refused' refused 'same name.*in flight' xl create --quiet -p /etc/xen/spare.cfg

#: on host-a
run dmsetup resume shared-spare
check 'the lock ends when the write has completed' within 60 locks_are 'host-b running'
run dmsetup remove --retry upper
rm /etc/vxenstored/disks/upper
