# The machines install the packages, and the hosts switch to vxenstored
# after: boot
# shellcheck shell=bash
run dpkg --install /test/vxenstored.deb /test/vxenstored-replicate.deb
# host-a keeps Debian's etcd.service until the pool exists, to show that the two do not conflict.
[ "$HOST" = host-a ] || systemctl disable --quiet --now etcd

#: on host-a host-b
mkdir -p /var/lib/vxenstored
tar -C /var/lib/vxenstored --no-same-owner -xf /test/aged-store.tar
run vxenstored-enable
check 'the aged history continues' within 60 prints 'day 175' vxs log /aged/day
define_web1
