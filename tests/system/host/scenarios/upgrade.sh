# Upgrades of vxenstored and of Xen's tools disturb no client
# after: reboot
# shellcheck shell=bash
run systemctl start vxenstored-exporter
run dpkg --install /test/vxenstored-upgrade.deb /srv/packages/xen-utils-*.deb
exporter=$(systemctl show --value --property MainPID vxenstored-exporter)
check 'the exporter runs the new program' equal "$(readlink "/proc/$exporter/exe")" /usr/bin/vxs
check 'vxs status says that the daemon does not' matches "$(vxs status)" 'vxenstored was replaced'
check_no_failed_units
check_unit_owns_daemon
check_undisturbed
check 'the old version is still running' matches "$(readlink "/proc/$(daemon_pid)/exe")" deleted

run vxenstored-enable
check 'the daemon is the new version' equal "$(readlink "/proc/$(daemon_pid)/exe")" /usr/sbin/vxenstored
is_supervisor_updated() { equal "$(running_program)" /usr/sbin/vxenstored; }
check 'and so is the supervisor' within 20 is_supervisor_updated
check_unit_owns_daemon
check 'the unit is still enabled' equal "$(unit UnitFileState)" enabled
check_undisturbed
check 'vxs status finds no problems' vxs status
