# The guest and the clients survive kills of the daemon, the supervisor and both
# after: enable
# shellcheck shell=bash
for victims in daemon_pid supervisor_pid 'daemon_pid supervisor_pid'; do
  daemon=$(daemon_pid)
  store write /tool/acknowledged "$victims"
  # shellcheck disable=SC2046
  run kill -9 $(for victim in $victims; do $victim; done)
  check 'the daemon is restarted' within 60 restarted_since "$daemon"
  check 'the last write is intact' has_value /tool/acknowledged "$victims"
  within 30 systemctl is-active vxenstored
  check_unit_owns_daemon
  check_undisturbed
done
run systemctl restart xen
check_unit_owns_daemon
# This needs xl's background process, whose connection predates the switch.
run xl shutdown --wait keep
check 'xl destroys the guest' within 60 not domid keep
