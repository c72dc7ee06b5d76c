# A logical volume has one lock under any path, and migrates with its VM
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
