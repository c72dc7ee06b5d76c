# A deliberate downgrade disturbs no client, and 0.3.0 continues the history
# after: update
# shellcheck shell=bash
# Only vxenstored-replicate rejects share-history.
printf '%s\n' 'share-history = false' '[history]' 'redact = ["/**/user-data"]' >>/etc/vxenstored/vxenstored.toml
run systemctl reload vxenstored
check 'an invalid request fails, which 0.3.0 would not record' not store write '/tests/a b' x
run dpkg --install /test/old.deb
transparently vxenstored-enable
check_version old
store write /tests/vm-data/user-data private
check "the guide's rule redacts cloud-init's data" within 60 is_recorded /tests/vm-data/user-data '<redacted>'
check 'vxs status finds no problems' vxs status
