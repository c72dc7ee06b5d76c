# Helpers for controlling the daemon, xenconsoled and guests from dom0. Clients run with a timeout,
# so that a dead daemon cannot hang the test.
# shellcheck shell=dash disable=SC2154

xs() {
  local verb=$1
  shift
  timeout -s KILL 20 "xenstore-$verb" -s "$@"
}
xl() { timeout -s KILL 90 /usr/sbin/xl "$@"; }

daemon_pid() { tr -d ' \n' <"$daemon_pid_file"; }
# Prints the pid of vxenstored itself. The pid file holds the pid of its supervisor.
supervised_pid() { grep -lsx xenstored /proc/[0-9]*/comm | cut -d / -f 3; }
# has_expected_users [RUNNER]: only the supervisor of vxenstored runs as root. RUNNER executes a
# shell command in the daemon's domain.
has_expected_users() {
  [ "$("${1:-eval}" 'grep -hE "^(Name|Uid):" /proc/[0-9]*/status 2>&- | grep -A1 -E "xenstored|vxs-"' |
    awk '/^Name/ { name = $2 } /^Uid/ { print name ":" $2 ":" $3 ":" $4 }' | sort | xargs |
    tee /dev/stderr)" = 'vxenstored:0:0:0 vxs-history:902:902:902 xenstored:901:901:901' ]
}
daemon_responds() { xs read / >/dev/null 2>&1; }
start_daemon() {
  $daemon_command >/var/log/daemon.log 2>&1 </dev/null &
  within 40 daemon_responds || {
    cat /var/log/daemon.log
    return 1
  }
}
# Kills vxenstored, and waits until its supervisor has restarted it.
kill_daemon() {
  local pid
  pid=$(supervised_pid)
  kill -9 "$pid" && within 10 not kill -0 "$pid" 2>/dev/null && within 40 daemon_responds
}
# Replaces vxenstored's file with a copy, as a package upgrade does, and live-updates to the copy.
update_daemon() {
  local program=/usr/sbin/vxenstored
  cp -p "$program" "$program.new" && mv "$program.new" "$program" &&
    timeout -s KILL 60 xenstore-control live-update "$program" &&
    within 30 daemon_runs "$program" && daemon_responds
}
daemon_runs() { [ "/proc/$(supervised_pid)/exe" -ef "$1" ] && [ "/proc/$(daemon_pid)/exe" -ef "$1" ]; }

start_consoled() {
  xenconsoled --log=guest --log-dir=/var/log/xen/console --pid-file=/run/xen/xenconsoled.pid
}

console_log() { echo "/var/log/xen/console/guest-$1.log"; }
console_contains() { grep -q "$2" "$(console_log "$1")" 2>/dev/null; }
# wait_for_text LOG PATTERN: prints the end of the log if the pattern does not appear.
wait_for_text() {
  interval=2 within 150 grep -qs "$2" "$1" || {
    tail -n 30 "$1"
    return 1
  }
}
domid() { xl domid "$1" 2>/dev/null; }
domain_path() { echo "/local/domain/$1"; }
exists() { xs exists "$1" 2>/dev/null; }
connected() { [ "$(xs read "$1/state")" = 4 ]; }

# make_disk FILE: creates a disk image that starts with a line for the guest to read.
make_disk() {
  dd if=/dev/zero of="$1" bs=1M count=4 2>/dev/null
  printf 'written by dom0\n' | dd of="$1" conv=notrunc 2>/dev/null
}
disk_contains() { dd if="$1" bs=512 skip=8 count=1 2>/dev/null | grep -q "^$2"; }

guest_arguments='console=hvc0 quiet loglevel=3 rdinit=/init mitigations=off nokaslr'

# write_config NAME [DISK_IMAGE]: writes the guest's xl configuration to /tmp/NAME.cfg. The guest
# has xl's default type: PV on x86 and PVH on Arm.
write_config() {
  {
    echo "name = '$1'"
    echo "kernel = '/vxs/guest/kernel'"
    echo "ramdisk = '/vxs/guest/initramfs'"
    echo "extra = '$guest_arguments'"
    echo "memory = $guest_memory_mb"
    echo "on_reboot = 'destroy'"
    echo "on_crash = 'destroy'"
    [ $# -lt 2 ] || echo "disk = [ 'file:$2,xvda,w' ]"
  } >"/tmp/$1.cfg"
}

# create_guest NAME [DISK_IMAGE]: starts a guest and waits until its probe (guest/probe.c) is done.
create_guest() {
  write_config "$@"
  rm -f "$(console_log "$1")"
  xl create "/tmp/$1.cfg" && wait_for_text "$(console_log "$1")" '^guest ready'
}

# ensure_guest NAME [DISK_IMAGE]: creates the guest unless it already exists.
ensure_guest() {
  domid "$1" >/dev/null && return
  [ $# -lt 2 ] || make_disk "$2"
  create_guest "$@"
}

# guest_request NAME REQUEST: sends a request to the guest's agent (guest/agent) through Xenstore
# and prints the reply. This exercises the guest's ring in both directions.
guest_request() {
  local data
  data=$(domain_path "$(domid "$1")")/data
  xs write "$data/request" "$2" || return
  within 30 has_reply "$data" "$2" || {
    echo "timed out waiting for $1 to reply to '$2'" >&2
    return 1
  }
  xs read "$data/reply" | sed "s|^$2: ||"
}
has_reply() { xs read "$1/reply" 2>/dev/null | grep -q "^$2: "; }
# expect_reply NAME REQUEST REPLY
expect_reply() { [ "$(guest_request "$1" "$2")" = "$3" ]; }

# list_nodes DOMID: lists the nodes of the guest and of dom0, including the backends. Nodes below
# data/ are omitted, because they carry the test's requests and replies.
list_nodes() { xs ls -fp / | grep -E "/($1|0)/" | grep -v '/data/'; }
# nodes_unchanged DOMID FILE: checks that the output of list_nodes still equals FILE.
nodes_unchanged() {
  list_nodes "$1" >/tmp/current-nodes
  [ -s /tmp/current-nodes ] && diff "$2" /tmp/current-nodes
}

# attach_disk NAME NUMBER DEVICE: attaches a disk to a running guest and transfers data in both
# directions. xl creates the initial nodes, and the frontend and backend drivers then negotiate over
# Xenstore. NUMBER makes the request unique.
attach_disk() {
  make_disk "/tmp/$3.img"
  xl block-attach "$1" "file:/tmp/$3.img,$3,w" &&
    expect_reply "$1" "disk $2 $3" 'written by dom0' &&
    within 10 disk_contains "/tmp/$3.img" 'written by the guest'
}

# domain_gone DOMID: checks that the domain no longer exists in the hypervisor or in the store, and
# records its domid for the history scenario.
domain_gone() {
  not xl list "$1" >/dev/null 2>&1 && not exists "$(domain_path "$1")" &&
    echo "$1" >/tmp/last-destroyed
}
destroy_all() {
  local id name
  xl list 2>/dev/null | while read -r name id _; do
    case $id:$name in
      *:Xenstore) ;;
      [1-9]*) xl destroy "$id" || echo "cannot destroy $name ($id)" ;;
    esac
  done
}

# is_same_consoled PID: succeeds if xenconsoled is still running as that process.
is_same_consoled() { kill -0 "$1" && [ "$(cat /run/xen/xenconsoled.pid)" = "$1" ]; }
