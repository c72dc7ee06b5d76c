# xendomains saves a guest when the host reboots, and restores it
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables
start vm90 "$(disk vm90)" "$vif"
check_connected vm90 "$xvda" vif/0
pause 60
mark host-reboot.before vm90
#: reboot
finish_boot
check 'xendomains restored the guest' matches "$(journalctl --boot --unit xendomains)" 'Restoring.*vm90'
guest vm90 true
check_connected vm90 "$xvda" vif/0
pause 60
mark host-reboot.restored vm90
