# vxenstored replaces oxenstored
# after: oxenstored
# shellcheck shell=bash
run dpkg --install /test/vxenstored.deb
run vxenstored-enable
check 'vxs status finds no problems' vxs status
