# Configured devices, other than disks and vifs, that never connect
# daemons: vxenstored
# debian: 13
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

unserved_keyboard() {
  start vm150 "$vif" "vkb=['backend-type=linux']"
  check_connected vm150 vif/0
  pause 300
  check_state vm150 vkbd/0 1 1
  mark unserved-keyboard.failed vm150
}

# xl does not start QEMU for a share, so there is no backend either.
no_9pfs_driver() {
  install_qemu
  mkdir /srv/share
  start vm151 "p9=['tag=share,security_model=none,path=/srv/share']"
  pause 300
  guest vm151 'test -e /sys/bus/xen/devices/9pfs-0 && ! test -e /sys/bus/xen/devices/9pfs-0/driver'
  check_state vm151 9pfs/0 1 1
  mark no-9pfs-driver.failed vm151
}

cases unserved_keyboard no_9pfs_driver
