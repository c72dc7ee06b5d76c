# An HVM guest boots with QEMU in a Linux stub domain (guest/stub-init). After a kill of the daemon
# and after a live update, the stub domain still has its watches and its target's rights.
# checks: created guest-booted target-watch target-rights
# checks: killed killed-own-watch killed-target-watch killed-target-rights killed-kernel-watch
# checks: killed-qemu-responds
# checks: updated updated-own-watch updated-target-watch updated-target-rights updated-kernel-watch
# checks: updated-qemu-responds destroyed guest-gone stub-gone
# shellcheck shell=dash disable=SC2154

stub_console=/var/log/xen/qemu-dm-hvm.log

create() {
  cp /vxs/boot-sector /tmp/hvm.img
  truncate -s 4M /tmp/hvm.img
  loop=$(/usr/sbin/losetup --find --show /tmp/hvm.img) || return
  cat >/tmp/hvm.cfg <<END
name = 'hvm'
type = 'hvm'
memory = 64
tsc_mode = 'native'
vga = 'none'
vnc = 0
disk = [ 'vdev=hda,script=/vxs/hotplug,target=$loop' ]
device_model_version = 'qemu-xen'
device_model_stubdomain_override = 1
stubdomain_kernel = '/vxs/guest/kernel'
stubdomain_ramdisk = '/vxs/guest/stub-initramfs'
stubdomain_cmdline = '$guest_arguments norandmaps'
stubdomain_memory = 320
END
  xl create /tmp/hvm.cfg || {
    tail -n 30 /var/log/xen/qemu-dm-hvm*.log
    return 1
  }
}
# has_target_rights NUMBER: the stub domain can read a node of dom0 only while its target may.
has_target_rights() {
  local node=/tool/stub-test
  xs write "$node" secret &&
    xs chmod "$node" n0 "r$id" && expect_reply hvm-dm "readable $1 $node" yes &&
    xs chmod "$node" n0 && expect_reply hvm-dm "readable $(($1 + 1)) $node" no &&
    xs rm "$node"
}
# Linux watches this node, and clears it in a transaction. The key 'h' only prints a help text.
kernel_acknowledges_sysrq() {
  local node=/local/domain/$stub_id/control/sysrq
  xs write "$node" h && within 30 is_empty "$node"
}
is_empty() { xs read "$1" | grep -qx ''; }
qemu_responds() { xl qemu-monitor-command hvm 'info status' | grep 'status: running'; }

# check_stub PREFIX NUMBER: all watches were registered when the stub domain booted. NUMBER makes
# the requests unique.
check_stub() {
  check "$1-own-watch" expect_reply hvm-dm "ping $2" pong
  check "$1-target-watch" expect_reply hvm "ping $2" pong
  check "$1-target-rights" has_target_rights "$2"
  check "$1-kernel-watch" kernel_acknowledges_sysrq
  check "$1-qemu-responds" qemu_responds
}

destroy_all
check created create || exit
id=$(domid hvm)
stub_id=$(domid hvm-dm)
check guest-booted wait_for_text "$stub_console" 'HVM guest booted'
check target-watch expect_reply hvm 'ping 10' pong
check target-rights has_target_rights 10
check killed kill_daemon || exit
check_stub killed 20
check updated update_daemon || exit
check_stub updated 30
check destroyed xl destroy hvm
check guest-gone within 30 domain_gone "$id"
check stub-gone within 30 domain_gone "$stub_id"
/usr/sbin/losetup --detach "$loop"
