# The changes of xl's background process are attributed to xl
# after: sandbox
# shellcheck shell=bash
is_replaced() { [ "$(domid "$1")" != "$2" ] && is_booted "$1"; }
is_gone() { ! store exists "/local/domain/$1" && ! store exists "/libxl/$1"; }
# The kernel's backend drivers write only below their own directories. vxs log calls them dom0.
check_kernel_changes() {
  local changes
  changes=$(vxs log --oneline -n 0 /libxl; vxs log --oneline -n 0 /vm)
  check 'the kernel is not the author of any toolstack node' lacks "$changes" '^#[0-9]+ dom0:|kernel|unknown'
}

# The background process of keep connected to oxenstored, and that of web to vxenstored.
old=$(domid keep)
run xl reboot keep
check 'keep reboots' within 180 is_replaced keep "$old"
check 'xl removed the old domain' matches "$(vxs log --oneline -n 1 "/libxl/$old")" '\bxl\b'

old=$(domid web)
store write "/local/domain/$old/data/ping" crash
check 'xl cleans up after web crashes' within 120 is_gone "$old"
check 'xl is the author' matches "$(vxs log --oneline -n 1 "/libxl/$old")" '\bxl\b'
check_kernel_changes
run vxs vms
