# Kills the daemon in the Xenstore domain with SIGKILL, first alone and then with its supervisor.
# The store is unchanged, and the watches of the guest and of dom0 still fire.
# checks: guest daemon-restarted same-store guest-watch-fires both-restarted same-store-again
# checks: guest-watch-fires-again dom0-watch-fires disk-attached users
# shellcheck shell=dash disable=SC1091
. /vxs/store-domain.sh

# pids_of REGEX: matches process names. BusyBox's pidof would also match the shared executable.
pids_of() { in_domain "grep -lsxE '$1' /proc/[0-9]*/comm" | cut -d / -f 3 | xargs | grep .; }

# kill_and_wait REGEX: kills the matching processes, and checks that a new daemon takes over.
kill_and_wait() {
  local old new
  old=$(pids_of xenstored) && in_domain "kill -9 $(pids_of "$1")" &&
    within 60 daemon_responds && new=$(pids_of xenstored) || return
  echo "old daemon pid $old, new daemon pid $new"
  [ "$new" != "$old" ]
}

check guest ensure_guest alpha || exit
id=$(domid alpha)
list_nodes "$id" >/tmp/before
timeout -s KILL 300 xenstore-watch -n 2 /after-kill >/tmp/events &
watcher=$!
within 20 test -s /tmp/events

check daemon-restarted kill_and_wait xenstored || exit
check same-store nodes_unchanged "$id" /tmp/before
check guest-watch-fires expect_reply alpha 'ping 21' pong

check both-restarted kill_and_wait 'v?xenstored' || exit
check same-store-again nodes_unchanged "$id" /tmp/before
check guest-watch-fires-again expect_reply alpha 'ping 22' pong
xs write /after-kill 1
check dom0-watch-fires wait "$watcher"
check disk-attached attach_disk alpha 2 xvdb
check users within 60 has_expected_users in_domain
in_domain logread
