# dom0 and a guest find each other's vchan by the store, whoever is the server.
# checks: guest dom0-serves guest-hears-server dom0-hears-client dom0-hears-server guest-hears-client
# shellcheck shell=dash

vchan() { timeout -s KILL 60 /vxs/vchan "$@"; }

check guest ensure alpha /tmp/alpha.img || exit
id=$(domid alpha)

place=$(tree_of 0)/data/vchan/$id
vchan server "$id" "$place" from-dom0 >/tmp/heard &
check dom0-serves within 20 exists "$place/event-channel"
check guest-hears-server answers alpha "vchan 1 client $place" from-dom0
wait
check dom0-hears-client grep -qx from-the-guest /tmp/heard

place=$(tree_of "$id")/data/vchan
answers alpha "vchan 2 server $place" from-dom0 &
asking=$!
within 20 exists "$place/event-channel"
check dom0-hears-server [ "$(vchan client "$id" "$place" from-dom0)" = from-the-guest ]
check guest-hears-client wait "$asking"
