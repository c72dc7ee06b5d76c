# A guest gets a network card beside its disk, by Xen's own script for bridges, and loses it again.
# checks: guest attached front-end-connected back-end-connected guest-reaches-dom0 detached nodes-gone
# shellcheck shell=dash

check guest ensure alpha /tmp/alpha.img || exit
id=$(domid alpha)
back=$(tree_of 0)/backend/vif/$id/0
# The emulated machine has no card of its own, so that nothing leaves it.
brctl addbr xenbr0
ip address add 192.0.2.1/24 dev xenbr0
ip link set xenbr0 up

check attached xl network-attach alpha bridge=xenbr0 || cat /var/log/xen/xen-hotplug.log
check front-end-connected within 60 connected "$(tree_of "$id")/device/vif/0"
check back-end-connected within 60 connected "$back"
check guest-reaches-dom0 answers alpha 'reach 1 192.0.2.2/24 192.0.2.1' reached
check detached xl network-detach alpha 0
check nodes-gone within 30 not exists "$back"
