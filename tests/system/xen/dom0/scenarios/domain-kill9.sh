# Kills the daemon in the Xenstore domain with SIGKILL, first alone and then with its supervisor.
# The store is unchanged, and the watches of the guest and of dom0 still fire.
# checks: guest daemon-restarted same-store guest-watch-fires both-restarted same-store-again
# checks: guest-watch-fires-again dom0-watch-fires disk-attached
# shellcheck shell=dash disable=SC1091
. /vxs/store-domain.sh

# kill_and_wait PROGRAM...: kills the programs, and checks that a new daemon takes over.
kill_and_wait() {
  local old new
  old=$(in_domain 'pidof vxenstored') && in_domain "kill -9 \$(pidof $*)" &&
    within 60 daemon_responds && new=$(in_domain 'pidof vxenstored') || return
  echo "old daemon pid $old, new daemon pid $new"
  [ "$new" != "$old" ]
}

check guest ensure_guest alpha || exit
id=$(domid alpha)
list_nodes "$id" >/tmp/before
timeout -s KILL 300 xenstore-watch -n 2 /after-kill >/tmp/events &
watcher=$!
within 20 test -s /tmp/events

check daemon-restarted kill_and_wait vxenstored || exit
check same-store nodes_unchanged "$id" /tmp/before
check guest-watch-fires expect_reply alpha 'ping 21' pong

check both-restarted kill_and_wait vxenstored-supervise vxenstored || exit
check same-store-again nodes_unchanged "$id" /tmp/before
check guest-watch-fires-again expect_reply alpha 'ping 22' pong
xs write /after-kill 1
check dom0-watch-fires wait "$watcher"
check disk-attached attach_disk alpha 2 xvdb
in_domain logread
