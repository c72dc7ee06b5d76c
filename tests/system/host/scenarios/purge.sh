# Purging the package restores the stock host, which still saves its guests
# after: enable
# shellcheck shell=bash
run systemctl start vxenstored-exporter vxenstored-web
run dpkg --purge vxenstored
check 'the exporter and the web UI have stopped' not pgrep --exact vxs
check 'C xenstored is running' matches "$(running_program)" '^/usr/lib/xen-.*/bin/xenstored$'
run systemctl daemon-reload
run systemctl isolate multi-user.target
check_undisturbed
check 'no diversion remains' lacks "$(dpkg-divert --list)" vxenstored
check 'no unit file remains' equal "$(find /etc/systemd /usr/lib/systemd -name '*vxenstored*')" ''
check "Xen's files are unchanged" equal "$(dpkg --verify "$(dpkg-deb --field /srv/packages/xen-utils-*.deb Package)")" ''
check 'the history is kept' test -d /var/lib/vxenstored/history.git
#: reboot
check_no_failed_units
check 'oxenstored is running' matches "$(running_program)" /oxenstored$
check_guest_restored keep
log=$(journalctl --boot -1 --unit vxenstored --output cat | sed -n '/^Stopping vxenstored/,$p')
check 'the unit stopped C xenstored cleanly' lacks "$log" 'timed out|Failed|restart|Starting'
