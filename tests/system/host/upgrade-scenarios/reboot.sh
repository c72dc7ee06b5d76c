# The upgraded host boots with its guests and its whole history
# after: update
# shellcheck shell=bash
#: reboot
check_version new
check_guest_restored keep
check_guest_restored second
check_history
check 'vxs status finds no problems' vxs status
check 'vxs fsck finds no damage' vxs fsck
