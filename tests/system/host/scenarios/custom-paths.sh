# vxenstored-enable opens the sandbox for directories that the configuration moves
# after: install
# shellcheck shell=bash
mkdir -p /etc/vxenstored
printf '%s\n' 'state-dir = "/home/xenstore"' 'journal-dir = "/root/journal"' >/etc/vxenstored/vxenstored.toml
run vxenstored-enable
check_unit_owns_daemon root # other users cannot reach /root/journal
check_undisturbed
check 'vxs status finds no problems' vxs status
check 'the history is written' matches "$(vxs log /tool/client)" create
