# Xen starts a guest at boot, before any Xenstore daemon exists. The guest waits until
# init-dom0less has introduced it and the daemon has signalled its event channel.
# checks: guest-waiting not-introduced initialised introduce-event introduced guest-ready
# checks: probes-passed guest-replies disk-attached
# checks with vxs: daemon-restarted
# checks: initialised-again same-nodes old-watch-fires destroyed release-event gone
# shellcheck shell=dash disable=SC2154

id=1
name=dom0less-$id

# The guest's console is a UART that Xen emulates and copies to its own log.
guest_printed() { xl dmesg | grep -q "DOM$id: $1"; }
probes_passed() { guest_printed 'probe watch-removed ok' && not guest_printed 'probe .*FAILED'; }
is_introduced() { timeout -s KILL 20 /vxs/domain is-introduced "$id"; }
initialise() { timeout -s KILL 60 init-dom0less; }
# watch_once PATH: starts a process, `watcher`, that succeeds on the next event for PATH.
watch_once() {
  : >/tmp/events
  timeout -s KILL 100 xenstore-watch -s -n 2 "$1" >/tmp/events &
  watcher=$!
  within 20 [ -s /tmp/events ]
}
restart_daemon() {
  local pid
  pid=$(supervised_pid)
  kill -9 "$pid" && within 10 not kill -0 "$pid" 2>/dev/null && within 40 daemon_responds
}

interval=2 check guest-waiting within 150 guest_printed 'guest: waiting for Xenstore' || exit
check not-introduced not is_introduced
watch_once @introduceDomain
check initialised initialise || exit
check introduce-event wait "$watcher"
check introduced is_introduced
interval=2 check guest-ready within 150 guest_printed 'guest ready' || exit
check probes-passed probes_passed
check guest-replies expect_reply "$name" 'ping 41' pong
check disk-attached attach_disk "$name" 41 xvdd

list_nodes "$id" >/tmp/before
[ "$daemon_name" != vxs ] || check daemon-restarted restart_daemon
# init-dom0less skips a guest only if the daemon reports it as introduced.
check initialised-again initialise
check same-nodes nodes_unchanged "$id" /tmp/before
check old-watch-fires expect_reply "$name" 'ping 42' pong

watch_once @releaseDomain
check destroyed xl destroy "$id"
check release-event wait "$watcher"
check gone within 30 domain_gone "$id"
