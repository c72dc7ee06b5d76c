# Starts vxenstored in a Linux Xenstore domain, as docs/how-to/xenstore-domain.md describes, and
# checks that dom0's tools work. They have no socket, so they all use dom0's ring.
# checks: domain-created toolstack-initialised no-socket console-daemon xl-list shell users
# shellcheck shell=dash disable=SC1091
. /vxs/store-domain.sh

# mitigations=off only speeds up the emulator.
mkdir -p /etc/default
cat >/etc/default/xencommons <<'END'
XENSTORETYPE=domain
XENSTORE_DOMAIN_KERNEL=/vxs/xenstore/kernel
XENSTORE_DOMAIN_SIZE=512
XENSTORE_DOMAIN_ARGS="--ramdisk /vxs/xenstore/ramdisk --param $(printf '%s\f' \
  console=hvc0 loglevel=1 initcall_blacklist=xenbus_init mitigations=off)"
END
is_listed() { xl list | tee /dev/stderr | grep -q "^Xenstore  *$(store_domid) "; }

# This returns once the daemon has replied to its requests.
check domain-created timeout -s KILL 300 /etc/xen/scripts/launch-xenstore || exit
check toolstack-initialised timeout -s KILL 60 xen-init-dom0 || exit
check no-socket not test -e /run/xenstored/socket
check console-daemon start_consoled
# All domains share one CPU. Raise these weights so that booting guests do not starve them.
for id in 0 "$(store_domid)"; do xl sched-credit2 -d "$id" -w 4096; done
check xl-list is_listed
within 60 console_contains Xenstore '# '
check shell domain_prints logread 'serving 1 ring'
check users within 60 has_expected_users in_domain
