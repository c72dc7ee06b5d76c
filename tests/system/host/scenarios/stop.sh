# After vxs stop or the supervisor's death, the advice of vxs status repairs the host
# after: enable
# shellcheck shell=bash
follow_advice() { # COMMAND...
  check "vxs status advises '$*'" matches "$(vxs status --json || true)" "'$*'"
  run "$@"
}

run vxs stop
sleep 3
check 'systemd does not restart the unit' equal "$(unit ActiveState) $(unit Result)" 'inactive success'
follow_advice systemctl start vxenstored
check 'the guest responds' guest_responds keep
check 'vxs status reports the disconnected clients' not vxs status
follow_advice systemctl restart xen
run xl shutdown --wait keep
not domid keep || run xl destroy keep
start_guest keep
follow_advice rm /run/vxenstored/reports/socket.disconnects
check 'vxs status finds no problems' vxs status

# Continue under Debian's launcher.
run systemctl disable vxenstored
run vxs stop
run systemctl restart xen
start_client
run kill "$(daemon_pid)"
check_undisturbed
run kill -9 "$(supervisor_pid)"
check_undisturbed
follow_advice vxs stop
follow_advice systemctl start vxenstored
follow_advice systemctl restart xen
check_unit_owns_daemon
start_guest second
