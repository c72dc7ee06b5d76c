# Helpers for the scenarios in upgrade-scenarios/.
# shellcheck shell=bash
# shellcheck source=tests/system/host/lib.sh
. /test/host-lib.sh

# ---- Versions ----

remember_programs() { install -D -t "/srv/$1/usr/sbin" /usr/sbin/vxenstored{,-history}; } # old|new
# runs_version old|new: all three processes run that package's programs.
runs_version() {
  local programs=/srv/$1/usr/sbin supervisor
  supervisor=$(supervisor_pid)
  cmp "/proc/$supervisor/exe" "$programs/vxenstored" &&
    cmp "/proc/$(daemon_pid)/exe" "$programs/vxenstored" &&
    cmp "/proc/$(pgrep --parent "$supervisor" --exact vxs-history)/exe" "$programs/vxenstored-history"
}
check_version() { # old|new
  check "the $1 version is running" within 60 runs_version "$1"
  within 30 systemctl is-active vxenstored
  check_unit_owns_daemon vxenstored
  check_no_failed_units
}
crash() { # PID
  local daemon
  daemon=$(daemon_pid)
  run kill -9 "$1"
  check 'the daemon is restarted' within 60 restarted_since "$daemon"
}
forget_crashes() { rm /run/vxenstored/reports/*crash*; }

# ---- The history ----

history_git() { git --git-dir=/var/lib/vxenstored/history.git "$@"; }
is_recorded() { equal "$(vxs read "$1")" "$2"; } # PATH VALUE
check_history_records() {
  local token=$SRANDOM
  store write /tests/marker "$token"
  check 'the history records changes' within 90 is_recorded /tests/marker "$token"
}
# remember_history: saves the commits that check_history requires.
remember_history() { history_git rev-list --all | sort >/srv/commits; }
check_history() {
  check_history_records
  mv /srv/commits /srv/commits.before
  remember_history
  check "all $(wc -l </srv/commits.before) commits remain" equal "$(comm -23 /srv/commits{.before,})" ''
  check 'there is no new gap' \
    lacks "$(comm -13 /srv/commits{.before,} | history_git log --stdin --no-walk --format=%s)" '^gap'
  check 'the pin resolves' equal "$(vxs read /aged/day --at aged)" 35
}

# ---- Clients with work in progress ----

# Sets $holders to the directories in which hold-transactions runs.
open_transactions() {
  local round=round$SRANDOM name data directory
  holders=("/tests/$round/socket" "/tests/$round/kernel")
  python3 - "${holders[0]}" >/dev/null <<'END' &
import os, socket, sys
connection = socket.socket(socket.AF_UNIX)
connection.connect("/run/xenstored/socket")
os.set_inheritable(os.dup2(connection.fileno(), 3), True)
os.execl("/test/hold-transactions", "hold-transactions", sys.argv[1])
END
  /test/hold-transactions "${holders[1]}" 3<>/dev/xen/xenbus >/dev/null &
  for name in keep second; do
    data=/local/domain/$(domid $name)/data
    holders+=("$data/$round")
    store write "$data/script" "$(base64 -w0 /test/hold-transactions)" "$data/ping" \
      "!xenstore-read data/script | base64 -d >/hold; sh /hold data/$round 3<>/dev/xen/xenbus >/dev/null 2>&1 &"
  done
  for directory in "${holders[@]}"; do within 120 has_value "$directory/state" open; done
  check 'eight transactions are open' matches "$(store control vxs-status)" '"open_transactions":8,'
}
finish_transactions() {
  local directory
  for directory in "${holders[@]}"; do
    check "$directory: nothing is committed early" not store exists "$directory/result"
    store write "$directory/input" changed
    check 'its watch fires, and only the conflicting transaction fails' \
      within 60 has_value "$directory/state" 'EAGAIN OK'
    check 'the other is committed' has_value "$directory/result" merged
  done
}

# Prints each node with its permissions, except for the counter of check_clients.
dump_store() { store ls -f -p / | grep -v '^/tests/packages '; }

# transparently COMMAND...: the command must disturb no client, and lose no node and no commit.
transparently() {
  local holders writer start
  open_transactions
  store write /tests/packages 0
  check_history_records
  start=$(history_git rev-parse main)
  dump_store >/run/nodes
  rm -f /run/stop-writer
  python3 /test/check_clients /run/xenstored/socket /run/stop-writer /run/no-new-clients &
  writer=$!
  within 60 not has_value /tests/packages 0

  run "$@"

  touch /run/stop-writer
  check 'the writer had no error' wait $writer
  check "all $(wc -l </run/nodes) nodes are unchanged" diff /run/nodes <(dump_store)
  finish_transactions
  check_undisturbed
  check_history
  check 'the history has each write once' \
    equal "$(history_git rev-list --count "$start..main" -- tests/packages)" "$(store read /tests/packages)"
}

# The connections of xl's monitor, xenconsoled and the backends still work.
check_guest_reboots() { # NAME
  local previous
  previous=$(domid "$1")
  run xl reboot "$1"
  check "xl's monitor restarts the guest" within 120 has_later_domid "$1" "$previous"
  check_guest "$1"
  check 'xenconsoled serves it' within 30 store exists "/local/domain/$(domid "$1")/console/tty"
}
has_later_domid() { [ "$(domid "$1")" -gt "$2" ]; } # NAME DOMID
