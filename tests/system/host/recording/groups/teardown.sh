# Teardown with running, paused and crashed guests
# daemons: vxenstored
# debian: 13
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# The first three cases share vm140.
clean_detach() {
  start vm140 "disk=['$(image vm140),raw,xvda,rw', '$(image vm140b),raw,xvdb,rw']" "$vif"
  check_connected vm140 "$xvda" "$xvdb" vif/0
  pause 30
  run xl network-detach vm140 0
  pause 2
  guest vm140 '! test -e /sys/class/net/eth0'
  mark clean-detach.detached vm140
}

# Current Linux closes the frontend although the disk is open.
held_disk() {
  guest vm140 'exec 7<>/dev/xvdb'
  run xl block-detach vm140 xvdb
  pause 2
  check 'xvdb is removed' not store exists "$(frontend vm140 "$xvdb")"
  mark held-disk.detached vm140
}

clean_destroy() {
  destroy vm140
  check 'Xen frees the domain' within 30 is_freed "$(</srv/vm140.domid)"
  mark clean-destroy.destroyed vm140
}

paused_detach() {
  start vm141 "$(disk vm141)"
  check_connected vm141 "$xvda"
  pause 30
  xl pause vm141
  fails 'unable to remove device' xl block-detach vm141 xvda
  pause 60
  check_state vm141 "$xvda" 4 5
  mark paused-detach.failed vm141
  destroy vm141
  mark paused-detach.destroyed vm141
}

# The guest has no drivers, so its devices first change state during the teardown.
crash_teardown() {
  boot=: start vm142 "$(disk vm142)" "$vif" "on_crash='destroy'"
  send vm142 crash
  await_removal vm142
  check 'xl saw a crash' file_matches /var/log/xen/xl-vm142.log 'reason code 3'
  mark crash-teardown.destroyed vm142
}

cases clean_detach held_disk clean_destroy paused_detach crash_teardown
