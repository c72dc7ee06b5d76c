# A VM starts on one host, and is refused on the other
# after: create
# shellcheck shell=bash
#: on host-a
run create_web1
check 'the guest boots' within 90 is_booted web1
check 'it writes to the shared disk' guest_writes first

#: on host-b
in_use='in use by web1 on host-a since'
check 'a second start is refused' refused "$in_use" create_web1
check 'vxs why shows the holder' matches "$(vxs why web1 || true)" "$in_use"
check 'the lock is unchanged' locks_are 'host-a running'
check 'the pool has no problems' within 60 vxs pool status
run vxs pool status

#: on host-a host-b witness
check 'the HA store is not running' not systemctl is-active vxenstored-ha
check_no_failed_units
