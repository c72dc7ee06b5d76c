# A migrated VM loses a device, its host loses power, and the survivors explain it all
# after: lvm
# shellcheck shell=bash
#: on host-b
check 'the guest loses its network interface' \
  guest_prints ok 'echo vif-0 >/sys/bus/xen/drivers/vif/unbind && echo ok'
check 'its own host reports that' within 120 prints 'guest disconnected vif0' vxs why web1
let_copies_catch_up
#: switch-off

#: on host-a witness
check 'the silence is noticed' within 90 prints 'host-b has been silent' vxs why web1
status=0
story=$(vxs why web1) || status=$?
echo "$story"
tells() { prints "$1" echo "$story"; } # REGEX
check 'the verdict is a failure' equal "$status" 1
check 'it names the host and the device' tells '^web1 [^ ]+ on host-b .{0,60}the guest disconnected vif0'
check 'the events are in order' tells \
  'started on host-a .*migrated from host-a to host-b .*disconnected vif0 .*host-b has been silent'
check "silence is not the VM's death" tells 'the VM may still be running there'
check 'the age of the copy is stated' tells 'the copy of host-b is [0-9][^:]* old'
check 'the copy reaches back before the pool' has_aged_history host-b

#: on host-a
run vxs pool release host-b --already-fenced
check 'the release is in the history' within 30 has_release host-a 'host=host-b vm=web1 disk=lvm-'
run create_web1
check_guest web1
check 'it has its data' guest_reads first
check 'vxs why finds the new domain healthy' within 60 vxs why web1

#: on witness
check 'the release reaches the copies' within 30 has_release host-a 'host=host-b vm=web1 disk=lvm-'
