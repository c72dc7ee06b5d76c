# dom0 and a guest set up a vchan through Xenstore, first with dom0 and then with the guest as the
# server.
# checks: guest dom0-listening guest-client-receives dom0-server-receives
# checks: dom0-client-receives guest-server-receives
# shellcheck shell=dash

vchan() { timeout -s KILL 60 /vxs/vchan "$@"; }

check guest ensure_guest alpha /tmp/alpha.img || exit
id=$(domid alpha)

path=$(domain_path 0)/data/vchan/$id
vchan server "$id" "$path" from-dom0 >/tmp/received &
check dom0-listening within 20 exists "$path/event-channel"
check guest-client-receives expect_reply alpha "vchan 1 client $path" from-dom0
wait
check dom0-server-receives grep -qx from-guest /tmp/received

path=$(domain_path "$id")/data/vchan
expect_reply alpha "vchan 2 server $path" from-dom0 &
request_pid=$!
within 20 exists "$path/event-channel"
check dom0-client-receives [ "$(vchan client "$id" "$path" from-dom0)" = from-guest ]
check guest-server-receives wait "$request_pid"
