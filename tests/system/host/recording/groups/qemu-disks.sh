# QEMU removes its disks, with and without a request
# daemons: vxenstored
# debian: 13
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

install_qemu
qdisk() { echo "'vdev=$2,backendtype=qdisk,format=raw,target=$(image "$1$2")'"; } # VM VDEV

qdisk_removed() {
  start vm160 "disk=[$(qdisk vm160 xvda), $(qdisk vm160 xvdb)]"
  check_connected vm160 "$xvda" "$xvdb"
  run xl block-detach vm160 xvdb
  pause 30
  mark qdisk-removed.detached vm160
  destroy vm160
  mark qdisk-removed.destroyed vm160
}

qemu_terminated() {
  start vm161 "disk=[$(qdisk vm161 xvda)]"
  check_connected vm161 "$xvda"
  run kill "$(store read "/local/domain/$(domid vm161)/image/device-model-pid")"
  pause 60
  check 'xvda is removed' not store exists "$(frontend vm161 "$xvda")"
  mark qemu-terminated.failed vm161
  destroy vm161
  mark qemu-terminated.destroyed vm161
}

cases qdisk_removed qemu_terminated
