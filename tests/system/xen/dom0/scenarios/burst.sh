# Disks and network interfaces are attached to one guest at once, while another guest floods the
# subtree below its own frontend's state node. dom0's kernel watches that node, so the flood shares
# dom0's ring with the events for the new backends. Every device must connect.
# checks: flooding-guest guest flood-ready watching attached flood-overlapped all-connected
# checks: no-event-lost flood-stopped
# shellcheck shell=dash

numbers='1 2 3'
backends=$(domain_path 0)/backend

flood_ready() { [ "$(xs read "$control" 2>/dev/null)" = ready ]; }
start_flood() {
  expect_reply alpha "flood 1 $flood_path" started && interval=2 within 120 flood_ready
}
stop_flood() { xs write "$control" stop && interval=2 within 90 not exists "$flood_path/commits"; }

# Records the events for the backends twice: through dom0's ring, and through the socket, which the
# flood does not reach. The comparison also detects a lost event that a driver happens to survive.
start_watchers() {
  XENSTORED_PATH=/dev/xen/xenbus xenstore-watch "$backends" >/tmp/ring-events &
  watchers=$!
  xenstore-watch -s "$backends" >/tmp/socket-events &
  watchers="$watchers $!"
  within 20 both_received "$backends"
}
both_received() { grep -q "^$1" /tmp/ring-events && grep -q "^$1" /tmp/socket-events; }
# Identical events may be merged, so only the sets of paths are compared.
same_events() {
  xs write "$backends/end" '' && within 60 both_received "$backends/end" || return
  sort -u /tmp/socket-events >/tmp/socket-paths
  grep -q "/vbd/$id/" /tmp/socket-paths && sort -u /tmp/ring-events | diff -U 0 /tmp/socket-paths -
}

backend_created() { grep -q "/$id/" /tmp/socket-events; }

# Attaches all devices concurrently. Sets `commits` to the number of transactions that the flooding
# guest committed between the creation of the first backend and the exit of the last xl.
#
# With one CPU, the kernel's xenbus thread reads dom0's ring almost as fast as the daemon fills it,
# so no backlog forms. The thread therefore has the lowest priority until 2 s after the first
# backend appears. The delay must stay well below libxl's 10 s backend timeout.
attach_all() {
  local number job jobs='' status=0 reader before
  reader=$(pidof xenbus)
  renice 19 -p "$reader" || return
  xs write "$control" run
  for number in $numbers; do
    xl block-attach beta "vdev=d${number}p0,script=/vxs/hotplug,target=/tmp/loop$number" &
    jobs="$jobs $!"
    xl network-attach beta script=/vxs/hotplug "devid=$number" &
    jobs="$jobs $!"
  done
  interval=0.5 within 60 backend_created || status=1
  sleep 2 &
  before=$(xs read "$flood_path/commits")
  wait $!
  renice 0 -p "$reader"
  for job in $jobs; do
    wait "$job" || status=1
  done
  commits=$(($(xs read "$flood_path/commits") - before))
  return "$status"
}

# Prints the state of both ends of each new device, and fails if a node is missing. The device
# number of disk N is that of xvda (51712) plus 16 * N.
device_states() {
  local number device paths=''
  for number in $numbers; do
    for device in "vbd/$((51712 + 16 * number))" "vif/$number"; do
      paths="$paths $(domain_path "$id")/device/$device/state"
      paths="$paths $backends/${device%/*}/$id/${device#*/}/state"
    done
  done
  # shellcheck disable=SC2086
  xs read $paths
}
all_connected() { device_states >/tmp/states 2>/dev/null && [ "$(sort -u /tmp/states)" = 4 ]; }
wait_until_connected() { interval=3 within 90 all_connected; }

check flooding-guest ensure_guest alpha /tmp/alpha.img || exit
check guest ensure_guest beta /tmp/beta.img || exit
id=$(domid beta)
flooder=$(domid alpha)
flood_path=$(domain_path "$flooder")/device/vbd/51712/state
control=$(domain_path "$flooder")/data/flood
for number in $numbers; do
  make_disk "/tmp/burst$number.img"
  ln -s "$(/usr/sbin/losetup -f --show "/tmp/burst$number.img")" "/tmp/loop$number"
done

check flood-ready start_flood || exit
check watching start_watchers
# With the default weight the flooding guest hardly runs while dom0 is busy.
xl sched-credit2 -d "$flooder" -w 4096
check attached attach_all
xl sched-credit2 -d "$flooder" -w 256
echo "the flooding guest committed $commits transactions during the attachments"
# The counter is written after each commit, so it takes two increments to prove that a commit
# happened during the attachments.
check flood-overlapped [ "$commits" -ge 2 ]
check all-connected wait_until_connected || xs ls -f / | grep "/$id/.*/state = "
check no-event-lost same_events
# shellcheck disable=SC2086
kill $watchers
xs rm "$backends/end"
check flood-stopped stop_flood || tail -n 5 "$(console_log alpha)"
