# A guest's watch on a name that only C xenstored accepts does not prevent the switch
# after: enable
# shellcheck shell=bash
run vxenstored-disable
data=/local/domain/$(domid keep)/data
store write "$data/ping" "!xenstore-watch '@a b' >/watch.log 2>&1 & sleep 5; echo result: \$(cat /watch.log)"
has_result() { [[ $(store read "$data/pong") = result:* ]]; }
check 'the guest has tried the watch' within 60 has_result
result=$(store read "$data/pong")

run vxenstored-enable
check_unit_owns_daemon
# Xen 4.18 and later refuse the watch themselves.
if xl info xen_minor | grep -qx 17; then
  check 'C xenstored had accepted it' equal "$result" 'result: @a b'
  check 'the log names the watch' matches "$(journalctl --boot)" "skipped a watch on '@a b'"
fi
check_undisturbed
start_guest new
