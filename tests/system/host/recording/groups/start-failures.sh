# Starts that fail before the guest runs
# daemons: vxenstored oxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# without_module NAME COMMAND...: runs the command while dom0 cannot load the module.
without_module() {
  local file
  file=$(modinfo --filename "$1")
  modprobe -r "$1"
  mv "$file" /srv/module
  "${@:2}"
  mv /srv/module "$file"
  modprobe "$1"
}

no_netback() {
  define vm10 "$vif"
  without_module xen-netback create_fails vm10 'unable to add (vif devices|device with path .*/vif/)'
  mark no-netback.failed vm10
}

no_blkback() {
  define vm11 "$(disk vm11)" "$vif"
  without_module xen-blkback create_fails vm11 'unable to add disk devices'
  mark no-blkback.failed vm11
}

only_missing_bridge() {
  define vm12 "vif=['bridge=xenbr7']"
  create_fails vm12 'Could not find bridge device xenbr7'
  mark only-missing-bridge.failed vm12
}

second_bridge_missing() {
  define vm13 "vif=['bridge=xenbr0', 'bridge=xenbr8']"
  create_fails vm13 'Could not find bridge device xenbr8'
  mark second-bridge-missing.failed vm13
}

missing_volume() {
  define vm14 "disk=['phy:/dev/vg0/vm14,xvda,w']"
  create_fails vm14 'failed to stat: /dev/vg0/vm14'
  mark missing-volume.failed vm14
}

missing_kernel() {
  define vm15 "kernel='/boot/vm15'" "$vif"
  create_fails vm15 'failed to open file|No such file'
  mark missing-kernel.failed vm15
}

invalid_kernel() {
  head -c 300000 /dev/urandom >/srv/vm16.kernel
  define vm16 "kernel='/srv/vm16.kernel'" "$vif"
  create_fails vm16 'no loader found'
  mark invalid-kernel.failed vm16
}

host_memory() {
  define vm17 memory=8000 "$vif"
  create_fails vm17 'allocate.* memory'
  mark host-memory.failed vm17
}

guest_memory() {
  define vm18 memory=56 "$vif"
  create_fails vm18 'segment .* too large|out of memory'
  mark guest-memory.failed vm18
}

unknown_backend() {
  define vm19 "vif=['bridge=xenbr0,backend=vm99']"
  create_fails vm19 'unable to add vif|Unable to set nic defaults'
  mark unknown-backend.failed vm19
}

empty_boot_disk() {
  define vm20 "bootloader='pygrub'" "$(disk vm20)"
  sed -i '/^kernel\|^ramdisk/d' /etc/xen/vm20.cfg
  create_fails vm20 'bootloader failed'
  mark empty-boot-disk.failed vm20
}

qdisk_without_qemu() {
  define vm21 "disk=['format=raw,vdev=xvda,access=rw,backendtype=qdisk,target=$(image vm21)']"
  create_fails vm21 'device model .* is not executable'
  mark qdisk-without-qemu.failed vm21
}

# The next three cases share vm22, which stays paused.
created_paused() {
  losetup /dev/loop6 "$(image vm22)"
  define vm22 "disk=['phy:/dev/loop6,xvda,w']"
  create vm22 -p
  pause 3
  mark created-paused.waiting vm22
}

disk_in_use() {
  define vm23 "disk=['phy:/dev/loop6,xvda,w']" "$vif"
  create_fails vm23 'is mounted in a guest domain'
  mark disk-in-use.failed vm23
}

name_in_use() {
  fails 'already exists' xl create /etc/xen/vm22.cfg
  pause 300
  mark name-in-use.original vm22
  dump name-in-use.original
  destroy vm22
  mark created-paused.destroyed vm22
}

xl_killed() {
  define vm24 "$(disk vm24)" "$vif"
  # Xen's block script waits for this lock before it attaches the image.
  mkdir -p /var/run/xen-hotplug
  exec 9>>/var/run/xen-hotplug/block
  flock 9
  /usr/sbin/xl create /etc/xen/vm24.cfg 9>&- &
  local xl=$!
  await 60 pgrep -f 'scripts/block add'
  kill -KILL $xl
  flock -u 9
  pause 120
  check 'the domain is left paused' matches "$(xl list vm24)" ' --p--- '
  mark xl-killed.abandoned vm24
  dump xl-killed.abandoned
  destroy vm24
  mark xl-killed.destroyed vm24
}

cases no_netback no_blkback only_missing_bridge second_bridge_missing missing_volume missing_kernel \
  invalid_kernel host_memory guest_memory unknown_backend empty_boot_disk qdisk_without_qemu \
  created_paused disk_in_use name_in_use xl_killed
