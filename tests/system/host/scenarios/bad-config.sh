# With an invalid configuration the host boots with vxenstored, and the history resumes after a repair
# after: enable
# shellcheck shell=bash
mkdir -p /etc/vxenstored
printf '[history]\nmax_age = "30d"\n[quota]\nwatches = 777\n' >/etc/vxenstored/vxenstored.toml
#: reboot
history_files() { find /var/lib/vxenstored/history.git -type f -exec md5sum {} + | sort | md5sum; }
history_is_written() { matches "$(vxs status --json || true)" '"history_state":"ok"'; }
history_has_value() { matches "$(vxs log /tool/repaired)" recorded; }

files=$(history_files)
check 'the unit runs the supervisor' equal "$(supervisor_pid)" "$(unit MainPID)"
check 'the daemon has dropped root' within 30 runs_as "$(supervisor_pid)" xenstored vxenstored
check 'no history process runs' not pgrep --exact vxs-history
check 'systemd did not retry' equal "$(unit NRestarts)" 0
check_guest_restored keep
check 'the journal names the error' matches "$(journalctl --boot --unit vxenstored)" "unknown key 'history.max_age'"
check 'vxs status names the error' matches "$(vxs status || true)" 'history.max_age'
check 'the valid setting applies' matches "$(vxs --config /dev/null quota "$(domid keep)")" 777
check 'a reload fails' not systemctl reload vxenstored

start_client
for victim in daemon_pid supervisor_pid; do
  daemon=$(daemon_pid)
  run kill -9 "$($victim)"
  check 'the daemon is restarted' within 60 restarted_since "$daemon"
  within 30 systemctl is-active vxenstored
  check_undisturbed
done
check 'the history is untouched' equal "$(history_files)" "$files"

rm /etc/vxenstored/vxenstored.toml
run systemctl reload vxenstored
check 'the history resumes' within 60 history_is_written
store write /tool/repaired recorded
check 'it records new changes' within 60 history_has_value
check 'vxs status no longer reports the fault' lacks "$(vxs status --json || true)" config-invalid
check_unit_owns_daemon
check_undisturbed
