# Destroying a guest fires @releaseDomain and removes the guest's nodes and backend nodes.
# checks: guest guest-replies destroyed release-event gone backend-gone
# shellcheck shell=dash

check guest ensure_guest alpha /tmp/alpha.img || exit
id=$(domid alpha)
check guest-replies expect_reply alpha 'ping 8' pong
timeout -s KILL 100 xenstore-watch -s -n 2 @releaseDomain >/tmp/releases &
watcher=$!
sleep 1
check destroyed xl destroy alpha
check release-event wait "$watcher"
check gone within 30 domain_gone "$id"
check backend-gone within 30 not exists "$(domain_path 0)/backend/vbd/$id"
