# A plain kill disturbs nothing: xl still creates guests, and the host shuts down cleanly
# after: enable
# shellcheck shell=bash
daemon=$(daemon_pid)
for command in "kill $daemon" "kill $(supervisor_pid)" 'pkill xenstored'; do
  # shellcheck disable=SC2086  # word splitting is intended
  run $command
  check_undisturbed
done
check 'the same daemon is running' equal "$(daemon_pid)" "$daemon"
check 'the log names the command that stops it' matches "$(journalctl --unit vxenstored)" 'vxs stop'
run systemctl kill vxenstored
check 'systemd restarts both processes' within 60 restarted_since "$daemon"
check_undisturbed
start_guest second
run xl destroy second
check 'vxs status finds no problems' vxs status
store write /tool/last before-poweroff
#: poweroff
check_no_failed_units
check_guest_restored keep
log=$(journalctl --boot -1 --unit vxenstored --output cat | sed -n '/^Stopping vxenstored/,$p')
check 'the daemon shut down' matches "$(journalctl --boot -1 --identifier xenstored)" 'stopping: writing a checkpoint'
check 'the unit neither failed nor restarted' lacks "$log" 'timed out|Failed|restart|Starting'
check 'the last write is in the history' matches "$(vxs log /tool/last)" before-poweroff
check 'vxs status finds no problems' vxs status
