# Kills the daemon with SIGKILL while a guest with a disk is running. The supervisor restarts it,
# and the guest, xl and xenconsoled must be unaffected. The store, rings, watches and connections
# must be restored without manual intervention.
# checks: guest killed daemon-restarted same-store pending-request-completed old-watch-fires
# checks: xl-list console-daemon disk-attached new-guest-created new-guest-destroyed
# checks: old-guest-shut-down old-guest-gone users
# shellcheck shell=dash disable=SC2154

guest_wrote() { [ "$(xs read "$(domain_path "$id")/data/delayed")" = 1 ]; }
is_listed() { xl list | tee /dev/stderr | grep -q '^alpha '; }

check guest ensure_guest alpha || exit
id=$(domid alpha)
list_nodes "$id" >/tmp/before
/vxs/domain channels "$id"
guest_request alpha 'delayed-write 1'
pid=$(supervised_pid)
consoled=$(cat /run/xen/xenconsoled.pid)
kill -9 "$pid"
check killed within 10 not kill -0 "$pid" 2>/dev/null
check daemon-restarted within 40 daemon_responds || exit
echo "old daemon pid $pid, new daemon pid $(supervised_pid), supervisor pid $(daemon_pid)"
check same-store nodes_unchanged "$id" /tmp/before
check pending-request-completed within 20 guest_wrote
check old-watch-fires expect_reply alpha 'ping 3' pong
/vxs/domain channels "$id"
check users within 30 has_expected_users
check xl-list is_listed
check console-daemon is_same_consoled "$consoled"
check disk-attached attach_disk alpha 2 xvdb
check old-guest-shut-down xl shutdown -w alpha
# The clean-up is done by the xl process that created the guest. Its socket connection and its watch
# predate the crash.
check old-guest-gone within 30 domain_gone "$id"
check new-guest-created ensure_guest delta
check new-guest-destroyed xl destroy delta
