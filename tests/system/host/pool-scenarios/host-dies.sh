# The first host loses power, and the other takes over its VM
# after: start
# shellcheck shell=bash
#: on host-a
check 'the guest leaves a note in Xenstore' guest_prints ok 'xenstore-write data/note farewell; echo ok'
let_copies_catch_up

#: on host-b
check 'a live host is not released' \
  refused 'is sending heartbeats' vxs pool release host-a --already-fenced

#: on host-a
#: switch-off
#: on host-b
is_listed() { matches "$(vxs pool vms --host host-a || true)" '^web1 .*host unreachable'; }
check "the dead host's VM is listed" within 60 is_listed
check 'the status reports the host' refused 'host-a has sent no heartbeat' vxs pool status
check 'its last changes are available' prints 'data/note farewell' vxs --host host-a log -n 20
check 'its lock has not expired' refused 'in use by web1 on host-a' create_web1
run vxs pool release host-a --already-fenced
check 'the release is in the history' within 30 has_release host-b 'host=host-a vm=web1 disk=wwid-'
run create_web1
check 'the guest boots' within 90 is_booted web1
check 'it reads what it wrote on the dead host' guest_reads first
check 'this host holds the lock' locks_are 'host-b running'
