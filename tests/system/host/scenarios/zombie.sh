# vxs status reports a destroyed domain for as long as Xen cannot free it
# after: enable
# shellcheck shell=bash disable=SC2154  # hold_page sets $holder
id=$(domid keep)
is_reported() { matches "$(vxs status || true)" "Xen still lists 1 released domain \((dom)?$id\)"; }
is_unreported() { lacks "$(vxs status || true)" 'Xen still lists|zombie'; }

hold_page keep
run xl destroy keep
check 'Xen still lists the domain' is_zombie "$id"
check 'a recent release is not a problem' is_unreported
sleep 60
check 'vxs status names the domain after a minute' within 30 is_reported
check 'it is only a warning' vxs status

pid=$(daemon_pid)
kill -KILL "$pid"
check 'the daemon restarts' within 60 restarted_since "$pid"
sleep 60
check 'a daemon that did not see the release also finds it' within 30 is_reported

kill "$holder"
check 'Xen frees the domain' within 30 is_freed "$id"
check 'the problem ends' is_unreported
