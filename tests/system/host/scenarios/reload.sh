# A reload changes a setting, and VMs still start and reboot
# after: enable
# This guest's xl monitor, which performs the reboot, connects before the reload.
# shellcheck shell=bash
start_guest early
old_domid=$(domid early) consoled=$(pgrep --exact xenconsoled)

mkdir -p /etc/vxenstored
printf '%s\n' '[history]' 'max-size = "777M"' >/etc/vxenstored/vxenstored.toml
run systemctl reload vxenstored
logged() { journalctl --boot --identifier xenstored --output cat | grep -E -- "$1"; }
check 'the daemon reports the change' within 60 logged 'history\.max-size.*777'
check 'and does not postpone it' lacks "$(logged max-size)" 'requires a restart|next boot'
check 'the daemon responds' within 60 store exists /
check_unit_owns_daemon
check_undisturbed

start_guest late
check 'xenconsoled is the same process' equal "$(pgrep --exact xenconsoled)" "$consoled"
check 'and serves the new guest' within 30 store exists "/local/domain/$(domid late)/console/tty"

run xl reboot early
has_rebooted() { [ "$(domid early)" -gt "$old_domid" ]; }
check "xl's monitor restarts the guest" within 120 has_rebooted
check_guest early
check 'vxs status finds no problems' vxs status
check 'the history has no gap' lacks "$(vxs log -n 0)" 'gap|missing'

rm /etc/vxenstored/vxenstored.toml
check 'a reload fails without the file' not systemctl reload vxenstored
check 'vxs status says to empty it' matches "$(vxs status --json)" 'empty the file'
touch /etc/vxenstored/vxenstored.toml
run systemctl reload vxenstored
is_in_force() { lacks "$(vxs status --json)" change-not-applied; }
check 'an empty file restores the defaults' within 30 is_in_force
