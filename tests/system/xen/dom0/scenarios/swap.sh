# Hot swap while a guest is running. A live update replaces vxenstored with the packaged C
# xenstored, or vice versa, and a second live update switches back. No client is notified or
# restarted.
# checks: guest
# checks: forward forward-same-process forward-same-store forward-same-ports
# checks: forward-request-completed forward-old-watch forward-guest-replies forward-kernel-ring
# checks: forward-xl-list forward-console-daemon forward-disk-attached forward-new-guest
# checks: forward-new-guest-gone back back-same-process back-same-store back-same-ports
# checks: back-request-completed back-old-watch back-guest-replies back-kernel-ring back-xl-list
# checks: back-console-daemon back-disk-attached back-new-guest back-new-guest-gone
# checks: old-guest-shut-down old-guest-gone users
# shellcheck shell=dash disable=SC2154

daemon_binary() { readlink "/proc/$(daemon_pid)/exe"; }
update_to() {
  timeout -s KILL 60 xenstore-control live-update "$1" && daemon_responds &&
    [ "$(daemon_binary)" = "$1" ]
}
event_channels() { /vxs/domain channels "$1"; }
guest_wrote() { [ "$(xs read "$(domain_path "$id")/data/delayed")" = "$1" ]; }
is_listed() { xl list | tee /dev/stderr | grep -q '^alpha '; }
read_via_ring() {
  [ "$(XENSTORED_PATH=/dev/xen/xenbus timeout -s KILL 20 xenstore-read domid)" = 0 ]
}

# swap PREFIX BINARY NUMBER DEVICE: switches to BINARY and runs the checks. NUMBER makes the
# requests and the name of the new guest unique. DEVICE is the disk to attach.
swap() {
  list_nodes "$id" >/tmp/before
  ports=$(event_channels "$id")
  pid=$(daemon_pid)
  consoled=$(cat /run/xen/xenconsoled.pid)
  timeout -s KILL 120 xenstore-watch -s -n 2 "$(domain_path "$id")/data/old" >/tmp/events &
  watcher=$!
  # The guest writes 4 s later, which is during the swap or shortly after it.
  guest_request alpha "delayed-write $3"
  sleep 3
  check "$1" update_to "$2" || exit
  check "$1-same-process" [ "$(daemon_pid)" = "$pid" ]
  check "$1-same-store" nodes_unchanged "$id" /tmp/before
  event_channels "$id"
  check "$1-same-ports" [ "${ports:-none}" = "$(event_channels "$id")" ]
  check "$1-request-completed" within 30 guest_wrote "$3"
  xs write "$(domain_path "$id")/data/old" "$3"
  check "$1-old-watch" wait "$watcher"
  check "$1-guest-replies" expect_reply alpha "ping $3" pong
  check "$1-kernel-ring" read_via_ring
  [ "$2" != /usr/sbin/vxenstored ] || check users within 30 has_expected_users
  check "$1-xl-list" is_listed
  check "$1-console-daemon" is_same_consoled "$consoled"
  check "$1-disk-attached" attach_disk alpha "$3" "$4"
  check "$1-new-guest" create_guest "guest$3"
  new_id=$(domid "guest$3")
  xl destroy "guest$3"
  check "$1-new-guest-gone" within 30 domain_gone "$new_id"
}

check guest ensure_guest alpha || exit
id=$(domid alpha)
original=$(daemon_binary)
# /usr/sbin/xenstored is a symbolic link. Resolve it, because update_to compares the path with
# /proc/PID/exe.
case $daemon_name in
  vxs) other=$(readlink /usr/sbin/xenstored) ;;
  *) other=/usr/sbin/vxenstored ;;
esac
swap forward "$other" 21 xvde
swap back "$original" 22 xvdf
check old-guest-shut-down xl shutdown -w alpha
# The clean-up is done by the xl process that created the guest. Its socket connection and its watch
# predate both swaps.
check old-guest-gone within 30 domain_gone "$id"
