# Helpers for pool-scenarios/, in addition to lib.sh. $HOST is the name of this machine.
# shellcheck shell=bash

# shellcheck source=/dev/null
. /test/host-lib.sh

wait_for_boot() {
  within 300 test -S /run/dbus/system_bus_socket
  systemctl is-system-running --wait >/dev/null || true
}
address() { getent hosts "$1" | cut -d' ' -f1; } # HOST

# refused REGEX COMMAND...: the command fails with this message.
refused() {
  local output
  ! output=$("${@:2}" 2>&1) || { echo "unexpected success: $output" && return 1; }
  matches "$output" "$1" && grep -E -m1 -- "$1" <<<"$output"
}

# prints REGEX COMMAND...: ignores the exit status, and where the lines wrap.
prints() { matches "$("${@:2}" 2>&1 | tr -s '[:space:]' ' ')" "$1"; }

# ---- The VM ----

shared_disk=/dev/disk/by-id/wwn-0x5000000000000001

# Debian's Xen cannot migrate a PV guest.
define_web1() { # [DISK [XL_SETTING...]]
  define_guest web1 "type='pvh'" "tsc_mode='native'" 'vif=[]' memory=128 \
    "disk=['vdev=xvda,script=block-pool,target=${1:-$shared_disk}']" "${@:2}"
}
create_web1() { xl create --quiet "$@" /etc/xen/web1.cfg; } # [OPTION...]
# migrate_web1 HOST [FILTER]: plain TCP replaces ssh, whose encryption is slow under emulation. The
# receiver's replies pass through FILTER.
migrate_web1() {
  local transport="exec 3<>/dev/tcp/$1/8002; { ${2:-cat}; } <&3 & exec cat >&3"
  xl migrate -s '' web1 "exec bash -c '$transport'"
}

# guest_prints TEXT COMMAND: runs the shell command in web1.
guest_prints() {
  local data token=$SRANDOM
  data=/local/domain/$(domid web1)/data
  store write "$data/ping" "!echo $token \$($2)" && within 30 has_value "$data/pong" "$token $1"
}
guest_writes() { guest_prints ok "echo $1 | dd of=/dev/xvda conv=fsync status=none && echo ok"; }
guest_reads() { guest_prints "$1" 'dd if=/dev/xvda iflag=direct count=1 status=none | head -1'; }
restarted() { [ "$(domid web1)" != "$1" ] && is_booted web1; } # OLD_DOMID

# ---- The pool ----

# locks_are 'HOST STATE...': these are all the holders of locks.
locks_are() {
  local table
  table=$(vxs pool locks) && equal "$(awk 'NR > 1 { print $2, $3 }' <<<"$table" | xargs)" "$1"
}
# Leaves files for the other machines to download.
offer() { mkdir -p /run/offer && mv "$@" /run/offer && busybox httpd -h /run/offer; } # FILE...
download() { busybox wget -q "http://$(address "$1")/$2"; }                           # HOST FILE

# ---- Pacemaker ----

is_started() { prints "\\* $1 \\([^)]*\\): Started $2 " crm_mon --one-shot; } # RESOURCE HOST

# ---- The histories ----

# A query would fetch the latest changes itself, and so would not test the holders.
# Delay: a copy is at most this far behind.
let_copies_catch_up() { sleep 15; }
# has_aged_history HOST: the changes on both sides of the aged store's busy day are present.
has_aged_history() { prints 'day 175.*day 145' vxs --host "$1" log /aged/day; }
has_release() { prints "$2" vxs --host "$1" log /tool/vxenstored/forced-release; } # HOST REGEX

diagnose() {
  trap - ERR
  set +e
  systemctl --failed --no-legend
  journalctl --boot --lines 40 --output short-monotonic --no-hostname
  tail /var/log/xen/xen-hotplug.log
  xl list
  vxs pool locks
  vxs pool copies
  vxs pool status
  if systemctl is-active --quiet pacemaker; then
    journalctl --boot --unit pacemaker --lines 60 --output short-monotonic --no-hostname
    crm_mon --one-shot --inactive --failcounts --fence-history=3
  fi
}
