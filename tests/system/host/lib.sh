# Helpers for the scenarios. Runs in dom0, before each step of a scenario.
# shellcheck shell=bash

# ---- Results ----

# Any command that fails ends the scenario.
set -eE
trap 'echo "FAILED: line $LINENO: $BASH_COMMAND"' ERR
export DEBIAN_FRONTEND=noninteractive TERM=dumb NO_COLOR=1 PAGER=cat SYSTEMD_PAGER=cat SYSTEMD_COLORS=0

# run COMMAND...: prints the command and runs it.
run() {
  echo "\$ $*"
  "$@"
}

# check DESCRIPTION COMMAND...: the command must succeed.
check() {
  if "${@:2}"; then
    echo "ok: $1"
  else
    echo "FAILED: $1"
    exit 1
  fi
}

# The following predicates are for use with `check`. They explain a mismatch.
not() { ! "$@"; }
equal() { [ "$1" = "$2" ] || { echo "expected '$2', got '$1'" && false; }; } # ACTUAL EXPECTED
matches() { grep -Eq -- "$2" <<<"$1" || { echo "no match for '$2' in: $1" && false; }; } # TEXT REGEX
# lacks TEXT REGEX: the text must not be empty, so that a failed command cannot satisfy the check.
lacks() { [ -n "$1" ] && ! grep -E -- "$2" <<<"$1"; }
# within SECONDS COMMAND...: retries the command until it succeeds.
within() {
  local deadline=$((SECONDS + $1))
  until "${@:2}" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || { "${@:2}"; return; }
    sleep 1
  done
}

# Describes the host after a failed step.
diagnose() {
  trap - ERR
  set +e
  systemctl --failed --no-legend
  systemctl status --lines 0 vxenstored
  journalctl --boot --lines 25 --output short-monotonic --no-hostname
  timeout -s KILL 20 vxs status
}

# ---- Guests ----

# define_guest NAME [XL_SETTING...]: writes /etc/xen/NAME.cfg, for a guest with a disk and a network
# interface. Later settings override earlier ones.
define_guest() {
  truncate --size 16M "/srv/$1.img"
  printf '%s\n' "name='$1'" "type='pv'" memory=160 \
    "kernel='/srv/guest/vmlinux'" "ramdisk='/srv/guest/initrd'" \
    "extra='console=hvc0 quiet mitigations=off nokaslr cryptomgr.notests panic=1'" \
    "disk=['/srv/$1.img,raw,xvda,rw']" "vif=['bridge=xenbr0']" "${@:2}" >"/etc/xen/$1.cfg"
}
# xl and the Xenstore tools wait indefinitely if there is no daemon.
xl() { timeout -s KILL 120 xl "$@"; }
store() { timeout -s KILL 30 "xenstore-$1" "${@:2}"; } # read|write|exists|... ARGUMENT...
domid() { xl domid "$1" 2>/dev/null; }
is_booted() { store exists "/local/domain/$(domid "$1")/data/pong"; }
has_value() { equal "$(store read "$1")" "$2"; }

# guest_responds NAME: the guest's watch fires, and the guest reads and writes through its ring.
guest_responds() {
  local data token=$SRANDOM
  data=/local/domain/$(domid "$1")/data
  store write "$data/ping" "$token" && within 30 has_value "$data/pong" "$token"
}
# devices_connected NAME: the backends in dom0's kernel are connected, which needs dom0's ring.
devices_connected() {
  local id
  id=$(domid "$1")
  has_value "/local/domain/0/backend/vbd/$id/51712/state" 4 &&
    has_value "/local/domain/0/backend/vif/$id/0/state" 4
}
check_guest() {
  check "$1 is running" within 90 is_booted "$1"
  check "$1 responds" guest_responds "$1"
  check "the devices of $1 are connected" within 60 devices_connected "$1"
}
start_guest() { # NAME [XL_SETTING...]
  define_guest "$@"
  run xl create --quiet "/etc/xen/$1.cfg"
  check_guest "$1"
}

# hold_page NAME: a process maps the guest's console page, as a stuck backend would. Xen cannot free
# the domain until that process, $holder, exits.
hold_page() {
  local id
  id=$(domid "$1")
  python3 - "$id" "$(store read "/local/domain/$id/console/ring-ref")" >"/run/holder.$id" 2>&1 <<'END' &
import ctypes, mmap, signal, sys
xen = ctypes.CDLL("libxenforeignmemory.so.1")
xen.xenforeignmemory_open.restype = xen.xenforeignmemory_map.restype = ctypes.c_void_p
handle = ctypes.c_void_p(xen.xenforeignmemory_open(None, 0))
frame = ctypes.c_ulong(int(sys.argv[2]))
if xen.xenforeignmemory_map(handle, int(sys.argv[1]), mmap.PROT_READ, ctypes.c_size_t(1),
                            ctypes.byref(frame), None):
    print("mapped", flush=True)
    signal.pause()
END
  # shellcheck disable=SC2034  # used by the caller
  holder=$!
  check "a page of $1 is mapped" within 60 grep -qx mapped "/run/holder.$id"
}
is_zombie() { matches "$(xl list)" "^\(null\) +$1 .* [-a-z]{5}d "; } # DOMID
is_freed() { lacks "$(xl list)" "^[^ ]+ +$1 "; }                     # DOMID

# ---- A long-lived socket client, like xenconsoled or libvirtd ----

start_client() {
  store write /tool/client started
  stdbuf -oL xenstore-watch /tool/client >/run/client.log 2>&1 &
  within 30 test -s /run/client.log
}
# The client still receives events on its original connection.
client_is_connected() {
  local path=/tool/client/$SRANDOM
  store write "$path" x && within 20 grep -q "^$path" /run/client.log
}
# Checks everything that must survive a change of daemon.
check_undisturbed() {
  check 'the guest responds' guest_responds keep
  check 'the socket client is still connected' client_is_connected
}

# ---- The daemon ----

unit() { systemctl show --value --property "$1" vxenstored; } # PROPERTY
supervisor_pid() { cat /run/xenstore.pid; }
daemon_pid() { pgrep --parent "$(supervisor_pid)" --exact xenstored; }
running_program() { readlink "/proc/$(supervisor_pid)/exe"; }
# restarted_since PID: a daemon other than PID is serving requests.
restarted_since() { [ "$(daemon_pid)" != "$1" ] && store exists /; }

# runs_as SUPERVISOR_PID NAME USER: the supervisor's child NAME has only that user's IDs.
runs_as() {
  local uid gid
  uid=$(id -u "$3") gid=$(id -g "$3")
  equal "$(ps -o ruid=,euid=,suid=,rgid=,egid=,sgid= "$(pgrep --parent "$1" --exact "$2")" | xargs)" \
    "$uid $uid $uid $gid $gid $gid"
}
check_users() { # SUPERVISOR_PID [DAEMON_USER]
  check 'the supervisor runs as root' equal "$(ps -o user= "$1")" root
  check "the daemon runs as ${2:-vxenstored}" within 30 runs_as "$1" xenstored "${2:-vxenstored}"
  check 'the history process has its own user' within 30 runs_as "$1" vxs-history vxenstored-history
}

check_unit_owns_daemon() { # [DAEMON_USER]
  check 'the unit is active' equal "$(unit ActiveState)" active
  check 'the pid file names its main process' equal "$(supervisor_pid)" "$(unit MainPID)"
  check 'the daemon runs in the unit' matches "$(<"/proc/$(daemon_pid)/cgroup")" /vxenstored.service
  check 'no other daemon is running' equal "$(pgrep --count --exact 'o?xenstored')" 1
  check 'systemd stores the connections' test "$(unit NFileDescriptorStore)" -gt 5
  check_users "$(supervisor_pid)" "$@"
}
# starts_at_boot [DIRECTORY]: the unit's condition holds when /run/xenstored and DIRECTORY are empty.
starts_at_boot() {
  # shellcheck disable=SC2016
  unshare --mount sh -c 'for d; do mount -t tmpfs tmpfs "$d"; done; /usr/lib/vxenstored/launch --check' \
    sh /run/xenstored "$@"
}
check_no_failed_units() { check 'no unit has failed' equal "$(systemctl --failed --no-legend)" ''; }
# check_guest_restored NAME: xendomains saved the guest at shutdown and restored it at boot.
check_guest_restored() {
  check "xendomains restored $1" matches "$(journalctl --boot --unit xendomains)" "Restoring.*$1"
  check "$1 responds" within 60 guest_responds "$1"
  check "the devices of $1 are connected" within 60 devices_connected "$1"
}
