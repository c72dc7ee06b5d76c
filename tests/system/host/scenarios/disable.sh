# vxenstored-disable switches to C xenstored, and vxenstored-enable switches back
# after: enable
# shellcheck shell=bash
run vxenstored-disable
check 'C xenstored is running' matches "$(running_program)" '^/usr/lib/xen-.*/bin/xenstored$'
check 'the unit is disabled' equal "$(unit UnitFileState)" disabled
check 'its status names the new daemon' matches "$(unit StatusText)" /bin/xenstored
sleep 40 # longer than WatchdogSec=
check 'the watchdog leaves C xenstored alone' equal "$(unit NRestarts)" 0
check_undisturbed

run vxenstored-enable
check_unit_owns_daemon
check_undisturbed
daemon=$(daemon_pid) socket=$(stat -c %i /run/xenstored/socket)
run kill -9 "$daemon" "$(supervisor_pid)"
check 'systemd restarts both processes' within 60 restarted_since "$daemon"
check 'systemd kept the listening socket' equal "$(stat -c %i /run/xenstored/socket)" "$socket"
check_undisturbed
check 'the history marks the time under C xenstored' matches "$(vxs log)" 'another Xenstore daemon'

run vxenstored-disable
check 'vxs stop refuses to stop C xenstored' not vxs stop
check_undisturbed
run kill "$(supervisor_pid)"
sleep 3
check 'a kill of C xenstored does not start vxenstored' equal "$(unit ActiveState)" inactive
