# A deliberate downgrade disturbs no client, and 0.6.0 continues the history
# after: update
# shellcheck shell=bash
check 'an invalid request fails, and leaves a refusal in the journal' not store write '/tests/a b' x
run dpkg --install /test/old.deb
transparently vxenstored-enable
check_version old
store write /tests/vm-data/user-data private
check "cloud-init's data is still redacted" within 60 is_recorded /tests/vm-data/user-data '<redacted>'
check 'vxs status finds no problems' vxs status
