# With an invalid configuration the unit fails once, and the host boots with C xenstored
# after: enable
# shellcheck shell=bash
mkdir -p /etc/vxenstored
echo 'durabilty = "disk"' >/etc/vxenstored/vxenstored.toml
#: reboot
check 'systemd does not retry' equal "$(unit ActiveState) $(unit NRestarts)" 'failed 0'
check 'the journal names the error' matches "$(journalctl --boot --unit vxenstored)" "unknown key 'durabilty'"
check 'C xenstored is running' matches "$(running_program)" '^/usr/lib/xen-.*/bin/xenstored$'
check_guest_restored keep

rm /etc/vxenstored/vxenstored.toml
start_client
run vxenstored-enable
check_unit_owns_daemon
check_undisturbed
