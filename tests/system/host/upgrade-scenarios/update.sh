# vxenstored-enable updates 0.6.0 without disturbing a client
# after: failed
# shellcheck shell=bash
transparently vxenstored-enable
check_version new
check 'the configured quota applies' matches "$(vxs quota second)" 777
check_guest_reboots second
check 'vxs status finds no problems' vxs status
