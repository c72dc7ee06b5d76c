# HVM and PVH guests, the device model and live migration
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables
install_qemu

# The emulator reports an intercepted RDTSCP as RDTSC, so Xen must not intercept either.
native_tsc="tsc_mode='native'"

# define_hvm VM [XL_SETTING...]
define_hvm() { define "$1" "type='hvm'" vnc=0 "vga='none'" "$native_tsc" "${@:2}"; }
# define_legacy VM [XL_SETTING...]: the guest boots from a disk whose boot sector prints "!" on the
# serial port and idles. It stands for an operating system without PV drivers.
define_legacy() {
  printf '\xba\xf8\x03\xb0!\xee\xfb\xf4\xeb\xfd%500s\x55\xaa' '' >"/srv/$1.img"
  define_hvm "$1" "disk=['$(image "$1"),raw,hda,rw']" "serial='file:/srv/$1.serial'" "${@:2}"
  sed -i '/^kernel\|^ramdisk\|^extra/d' "/etc/xen/$1.cfg"
}

pvh() {
  start vm80 "type='pvh'" "$native_tsc" "$vif"
  check_connected vm80 vif/0
  mark pvh.running vm80
}

migration() {
  pause 60
  run xl migrate -s '' vm80 'xl migrate-receive'
  pause 5
  remember_domid vm80
  check_connected vm80 vif/0
  mark migration.running vm80
  destroy vm80
}

qdisk() {
  start vm81 "disk=['format=raw,vdev=xvda,access=rw,backendtype=qdisk,target=$(image vm81)']"
  check_connected vm81 "$xvda"
  mark qdisk.running vm81
  shut_down vm81
  mark qdisk.stopped vm81
}

no_pv_drivers() {
  define_legacy vm82 "$vif"
  create vm82
  await 60 file_matches /srv/vm82.serial '!$'
  pause 420
  check_state vm82 vif/0 1 2
  mark no-pv-drivers.running vm82
  dump no-pv-drivers.running
  destroy vm82
  mark no-pv-drivers.destroyed vm82
}

qemu_exits() {
  define_legacy vm83 "device_model_args=['-device', 'site-device']"
  create_fails vm83 'device model: spawn failed'
  check 'QEMU rejected the option' file_matches /var/log/xen/qemu-dm-vm83.log 'not a valid device model'
  mark qemu-exits.failed vm83
}

qemu_hangs() {
  printf '#!/bin/sh\nexec sleep 600\n' | install /dev/stdin /usr/local/bin/qemu-site
  define_legacy vm84 "device_model_override='/usr/local/bin/qemu-site'" "device_model_version='qemu-xen'"
  create_fails vm84 'startup timed out' &
  await 60 test -e /var/log/xen/qemu-dm-vm84.log
  pause 3
  mark qemu-hangs.waiting vm84
  wait $!
  mark qemu-hangs.failed vm84
}

missing_bios() {
  define_legacy vm85 "bios_path_override='/usr/share/site/bios.bin'"
  create_fails vm85 'failed to read BIOS file'
  mark missing-bios.failed vm85
}

hvm_missing_bridge() {
  define_legacy vm86 "vif=['bridge=xenbr7']"
  create_fails vm86 'Could not find bridge device xenbr7'
  mark hvm-missing-bridge.failed vm86
}

hvm_linux() {
  define_hvm vm87 memory=256 "kernel='/srv/guest/vmlinuz'" "$vif" \
    "disk=['$(image vm87),raw,xvda,rw', '$(image vm87-cd),raw,hdc,cdrom']"
  create vm87
  await_boot vm87
  pause 150
  check_connected vm87 "$xvda" vif/0
  mark hvm-linux.running vm87
  dump hvm-linux.running
  run xl cd-eject vm87 hdc
  pause 150
  mark hvm-linux.ejected vm87
  shut_down vm87
  mark hvm-linux.stopped vm87
}

cases pvh migration qdisk no_pv_drivers qemu_exits qemu_hangs missing_bios hvm_missing_bridge hvm_linux
