# vxenstored replaces oxenstored
# after: oxenstored
run dpkg --install /test/vxenstored.deb
run vxenstored-enable
check 'vxs status finds no problems' vxs status
