# create, add and join set up the pool
# after: install
# shellcheck shell=bash
#: on host-a
run vxs pool create "$(address host-a)"
check "Debian's etcd is still running" systemctl is-active etcd
systemctl disable --quiet --now etcd
run vxs pool add host-b "$(address host-b)"
run vxs pool add witness "$(address witness)" --witness
offer host-b.join witness.join

#: on host-b
download host-a host-b.join
run vxs pool join host-b.join
check "the used join file has no key" sh -c '! grep -q PRIVATE host-b.join'

#: on witness
download host-a witness.join
run vxs pool join witness.join
check "the witness runs the service that keeps copies" systemctl is-active vxenstored-replicate

#: on host-a host-b witness
for other in host-a host-b; do
  [ "$other" != "$HOST" ] || continue
  check "$other is copied without further set-up" within 180 test -d "/var/lib/vxenstored-copies/$other.git"
  check 'the copy has its aged history' within 180 has_aged_history "$other"
done
