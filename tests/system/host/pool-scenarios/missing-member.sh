# The pool boots without its witness, and waits for one command
# after: start
# shellcheck shell=bash
#: on host-a
ln -s /etc/xen/web1.cfg /etc/xen/auto/

#: on host-a host-b witness
sync
#: switch-off
#: on host-a host-b
#: switch-on
#: on host-a
is_waiting() {
  matches "$(systemctl show --value --property StatusText vxenstored-replicate-wait)" \
    'no reply from etcd on witness.*not restored there.*vxs pool confirm'
}
within 300 test -S /run/dbus/system_bus_socket
check 'the boot waits, and names the check and the command' within 300 is_waiting
check 'xendomains has not started' equal "$(systemctl is-active xendomains || true)" inactive

#: on host-b
wait_for_boot
check 'the status names the command' within 90 refused 'vxs pool confirm' vxs pool status
run vxs pool confirm

#: on host-a
wait_for_boot
check 'xendomains starts the guest' within 90 is_booted web1
check 'the guest has its disk' guest_reads first
check 'only the new domain holds the lock' locks_are 'host-a running'
check_no_failed_units
