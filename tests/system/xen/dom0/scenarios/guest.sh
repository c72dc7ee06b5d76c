# Starts a guest with a disk and reports the results of the tests that the guest runs over its
# ring (guest/probe.c).
# checks: introduce-event created listed read write larger-than-ring list remove
# checks: permissions forbidden transaction-isolated transaction-committed transaction-aborted
# checks: transaction-conflict watch-first-event watch-fires watch-no-unrelated-event
# checks: watch-removed guest-replies dom0-watch
# shellcheck shell=dash

report_probe_results() {
  tr -d '\r' <"$(console_log alpha)" | grep '^probe ' | while read -r _ name result; do
    mark "check $name $result"
  done
}
is_listed() { xl list | tee /dev/stderr | grep -q '^alpha '; }
# Checks that a write by the guest fires a watch in dom0. Two events are expected, because every
# watch also fires once when it is registered.
watch_fires() {
  local data watcher
  data=$(domain_path "$(domid alpha)")/data
  timeout -s KILL 60 xenstore-watch -s -n 2 "$data/reply" >/tmp/events &
  watcher=$!
  sleep 1
  expect_reply alpha 'ping 2' pong
  wait "$watcher"
}

destroy_all
timeout -s KILL 200 xenstore-watch -s -n 2 @introduceDomain >/tmp/introductions &
introduce_watcher=$!
check created ensure_guest alpha /tmp/alpha.img || exit
check introduce-event wait "$introduce_watcher"
check listed is_listed
report_probe_results
check guest-replies expect_reply alpha 'ping 1' pong
check dom0-watch watch_fires
