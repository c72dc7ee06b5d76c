# Devices that are attached, detached and reconnected while the guest runs
# daemons: vxenstored oxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# The first six cases share vm50.
attach_disk() {
  start vm50 "$vif"
  pause 60
  run xl block-attach vm50 "$(image vm50),raw,xvdb,rw"
  check_connected vm50 "$xvdb"
  mark attach-disk.attached vm50
  pause 20
  run xl block-detach vm50 xvdb
  mark attach-disk.detached vm50
}

attach_vif() {
  run xl network-attach vm50 bridge=xenbr0
  check_connected vm50 vif/1
  mark attach-vif.attached vm50
  pause 20
  run xl network-detach vm50 1
  mark attach-vif.detached vm50
}

resize() {
  run xl mem-set vm50 150
  pause 5
  mark resize.running vm50
}

reload_frontend() {
  guest vm50 'echo vif-0 >/sys/bus/xen/drivers/vif/unbind && rmmod xen_netfront'
  pause 2
  guest vm50 'load netfront; ip link set eth0 up'
  check_connected vm50 vif/0
  mark reload-frontend.running vm50
}

# Current Linux closes the frontend although the disk is open.
detach_open_disk() {
  run xl block-attach vm50 "$(image vm50),raw,xvdb,rw"
  check_connected vm50 "$xvdb"
  guest vm50 'sleep 1; exec 7</dev/xvdb'
  pause 20
  run xl block-detach vm50 xvdb
  pause 2
  mark detach-open-disk.detached vm50
}

attach_missing_bridge() {
  fails 'Could not find bridge device xenbr7' xl network-attach vm50 bridge=xenbr7
  pause 2
  mark attach-missing-bridge.failed vm50
  run xl network-attach vm50 bridge=xenbr0
  check_connected vm50 vif/2
  check_state vm50 vif/1 4 2
  mark attach-missing-bridge.retried vm50
  dump attach-missing-bridge.retried
  # The script fails again when it takes the interface offline, but xl removes the device.
  run xl network-detach vm50 1 || true
  check 'vif/1 is removed' not store exists "$(frontend vm50 vif/1)"
  pause 2
  mark attach-missing-bridge.detached vm50
  destroy vm50
}

detach_while_paused() {
  start vm51 "$(disk vm51)"
  pause 60
  xl pause vm51
  fails 'unable to remove device' xl block-detach vm51 xvda &
  pause 3
  mark detach-while-paused.waiting vm51
  wait $!
  mark detach-while-paused.failed vm51
  xl unpause vm51
  pause 5
  destroy vm51
}

# The remaining cases share vm52, which has no network driver.
attach_used_disk() {
  boot='load blkfront' start vm52
  pause 60
  losetup /dev/loop6 "$(image vm52)"
  run xl block-attach vm52 phy:/dev/loop6,xvdb,w
  check_connected vm52 "$xvdb"
  mkfs.ext4 -q "$(image vm52b)"
  losetup /dev/loop7 /srv/vm52b.img
  mount /dev/loop7 /mnt
  fails 'is mounted in the privileged domain' xl block-attach vm52 phy:/dev/loop7,xvdc,w
  pause 2
  mark attach-used-disk.failed vm52
}

attach_without_driver() {
  pause 600
  run xl network-attach vm52 bridge=xenbr0
  pause 300
  check_state vm52 vif/0 1 2
  mark attach-without-driver.failed vm52
}

cases attach_disk attach_vif resize reload_frontend detach_open_disk attach_missing_bridge \
  detach_while_paused attach_used_disk attach_without_driver
