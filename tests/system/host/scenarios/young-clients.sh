# Short connections bypass systemd; a restart closes none, and a kill leaves the host working
# after: enable
# shellcheck shell=bash

# systemd logs each descriptor that it stores, at the debug level.
count_stored() {
  journalctl --sync
  journalctl --unit vxenstored --output cat | grep -c 'Added fd.*client-' || true
}
has_stored() { (($(count_stored) >= $1)); }

run systemctl log-level debug
for _ in {1..50}; do store exists /; done
sleep 2
short=$(count_stored)
# Other work on dom0's only CPU can delay a client.
check "short connections do not reach systemd ($short of 50 did)" test "$short" -le 5
watchers=()
for _ in {1..3}; do
  xenstore-watch /tool/older >/dev/null &
  watchers+=($!)
done
check 'older connections do' within 60 has_stored $((short + 3))
run systemctl log-level info
kill "${watchers[@]}"

# Keeps connecting until the supervisor has exited, so that the last clients are young. The unit
# refuses `systemctl restart`.
restart_while_connecting() {
  timeout 300 python3 - "$(supervisor_pid)" <<'END'
import os, socket, struct, subprocess, sys, time
clients = []
kill = subprocess.Popen(["systemctl", "kill", "vxenstored"])
while os.path.exists(f"/proc/{sys.argv[1]}"):
    clients.append(socket.socket(socket.AF_UNIX))
    clients[-1].connect("/run/xenstored/socket")
    time.sleep(0.02)
assert kill.wait() == 0 and clients
READ = 2
for client in clients:
    client.sendall(struct.pack("4I", READ, 0, 0, 2) + b"/\0")
    assert client.recv(4) == struct.pack("I", READ), "a connection was closed"
print(len(clients), "connections survived")
END
}
check 'a restart of the unit closes no connection' restart_while_connecting
within 60 systemctl is-active vxenstored
check_undisturbed
check 'vxs status finds no problems' within 60 vxs status

# kill_during_start NAME REGEX: kills the supervisor once the guest's start has changed a matching path.
kill_during_start() {
  local supervisor daemon events watcher creator id
  supervisor=$(supervisor_pid) daemon=$(daemon_pid)
  define_guest "$1"
  exec {events}< <(exec timeout 120 stdbuf -oL xenstore-watch /)
  watcher=$!
  read -r -u "$events" # The initial event.
  timeout -s KILL 120 xl create --quiet "/etc/xen/$1.cfg" &
  creator=$!
  check "the start of $1 reaches $2" grep -q "$2" <&"$events"
  check 'xl is still running' kill -0 "$creator"
  run kill -9 "$supervisor"
  check 'systemd restarts both processes' within 60 restarted_since "$daemon"
  kill "$watcher" 2>/dev/null || true
  exec {events}<&-
  within 60 systemctl is-active vxenstored
  if wait "$creator"; then
    check_guest "$1"
  else
    echo "the start of $1 failed, as it may if the kill closes a young connection"
  fi
  check_undisturbed
  # A failed start can leave a domain without a name, which xl destroys with an error.
  for id in $(xl list | awk 'NR > 1 && $2 != 0 && $1 != "keep" { print $2 }'); do
    run xl destroy "$id" || true
    check "domain $id is freed" within 60 is_freed "$id"
  done
}
kill_during_start early '^/vm/'
kill_during_start disk /physical-device # The hotplug script writes this node.
kill_during_start network /backend/vif/

check_unit_owns_daemon
start_guest second
check 'vxs status reports the kills' matches "$(vxs status --json || true)" 'its supervisor exited unexpectedly'
rm /run/vxenstored/reports/socket.crashes
check 'and no other problem' within 60 vxs status
check_no_failed_units
