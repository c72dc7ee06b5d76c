# Starts the daemon and xenconsoled, and checks that the socket, dom0's ring and the toolstack work.
# checks: daemon-responds toolstack-initialised kernel-ring console-daemon xl-list users
# shellcheck shell=dash disable=SC2154

is_listed() { xl list | tee /dev/stderr | grep -q '^Domain-0  *0 '; }
# Reads through the kernel's xenbus device, which uses dom0's ring instead of the socket.
read_via_ring() {
  [ "$(XENSTORED_PATH=/dev/xen/xenbus timeout -s KILL 20 xenstore-read domid)" = 0 ]
}

check daemon-responds start_daemon || exit
check toolstack-initialised xen-init-dom0
check kernel-ring read_via_ring
check console-daemon start_consoled
# All domains share one CPU. Raise dom0's weight so that booting guests do not starve it.
xl sched-credit2 -d 0 -w 4096
check xl-list is_listed
# shellcheck disable=SC2016  # expanded by eval
check users eval '[ "$daemon_name" != vxs ] || within 30 has_expected_users'
