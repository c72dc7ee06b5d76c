# Attaches a network interface to a guest with Xen's vif-bridge script, pings dom0 through it, and
# detaches it.
# checks: guest attached frontend-connected backend-connected guest-reaches-dom0 detached nodes-gone
# shellcheck shell=dash

check guest ensure_guest alpha /tmp/alpha.img || exit
id=$(domid alpha)
backend=$(domain_path 0)/backend/vif/$id/0
# The emulated machine has no physical NIC, so no traffic can leave it.
brctl addbr xenbr0
ip address add 192.0.2.1/24 dev xenbr0
ip link set xenbr0 up

check attached xl network-attach alpha bridge=xenbr0 || cat /var/log/xen/xen-hotplug.log
check frontend-connected within 60 connected "$(domain_path "$id")/device/vif/0"
check backend-connected within 60 connected "$backend"
check guest-reaches-dom0 expect_reply alpha 'ping-host 1 192.0.2.2/24 192.0.2.1' reachable
check detached xl network-detach alpha 0
check nodes-gone within 30 not exists "$backend"
