# Shared disks, and domains that outlive their nodes
# daemons: vxenstored
# debian: 13
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# All cases share vm130 and vm131.
read_only_sharing() {
  local vm
  for vm in vm130 vm131; do
    start $vm "disk=['$(image common),raw,xvda,ro']"
    check_connected $vm "$xvda"
  done
  pause 30
  mark read-only-sharing.first vm130
  mark read-only-sharing.second vm131
}

writable_sharing() {
  local vm
  for vm in vm130 vm131; do
    run xl block-attach $vm "$(image data),raw,xvdb,rw"
    check_connected $vm "$xvdb"
    guest $vm "sleep 1; echo $vm | dd of=/dev/xvdb conv=fsync"
    check "$vm has overwritten the image" equal "$(head -c 5 /srv/data.img)" $vm
  done
  pause 30
  mark writable-sharing.first vm130
  mark writable-sharing.second vm131
  run xl block-detach vm131 xvdb
  pause 5
  mark writable-sharing.ended vm130
}

zombie() {
  local id
  id=$(domid vm131)
  hold_page vm131
  destroy vm131
  pause 180
  check 'Xen still lists the domain' is_zombie "$id"
  mark zombie.lingering vm131
  kill "$holder"
  check 'Xen frees the domain' within 30 is_freed "$id"
  pause 5
  mark zombie.freed vm131
}

nodes_removed() {
  local id
  id=$(domid vm130)
  run xenstore-rm "/local/domain/$id"
  pause 120
  check 'the domain runs without a name' matches "$(xl list)" "^\(null\) +$id .* [-r][-b]---- "
  mark nodes-removed.failed vm130
}

cases read_only_sharing writable_sharing zombie nodes_removed
