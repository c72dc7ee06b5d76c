# Installing the package changes nothing
# after: boot
# shellcheck shell=bash
pid=$(supervisor_pid)
run dpkg --install /test/vxenstored.deb
check 'oxenstored is still running' matches "$(running_program)" /oxenstored$
check 'the directory for the configuration exists' test -d /etc/vxenstored
check 'the users exist' id vxenstored vxenstored-history
check 'the unit is disabled' equal "$(unit UnitFileState)" disabled
check 'at boot it would yield to oxenstored' not starts_at_boot
check 'vxs status explains the next step' matches "$(vxs status || true)" vxenstored-enable

check 'the unit refuses to start next to oxenstored' not systemctl start vxenstored
sleep 3
check 'systemd does not retry' equal "$(unit ActiveState) $(unit NRestarts)" 'failed 0'
check 'the journal explains the next step' matches "$(journalctl --unit vxenstored)" vxenstored-enable
check 'the pid file is unchanged' equal "$(supervisor_pid)" "$pid"
check_undisturbed
