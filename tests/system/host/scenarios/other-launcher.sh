# On a host with Xen's own xenstored.service, such as Fedora, the unit owns the daemon after a boot
# after: install
# Imitate such a host: Debian's init script is only a leftover, and there are two Type=notify units
# whose launcher exits at once if the pid file exists.
# shellcheck shell=bash
xl destroy keep
systemctl reset-failed
systemctl --quiet mask xen xendomains
chmod -x /etc/init.d/xen
mkdir /etc/sysconfig
cat >/usr/local/sbin/launch-xenstore <<'END'
#!/bin/sh
[ ! -f /run/xen/xenstored.pid ] || exit 0
. /etc/sysconfig/xencommons
exec $XENSTORED --pid-file /run/xen/xenstored.pid $XENSTORED_ARGS
END
chmod +x /usr/local/sbin/launch-xenstore
cat >/usr/lib/systemd/system/xenstored.service <<'END'
[Service]
Type=notify
NotifyAccess=all
RemainAfterExit=true
ExecStart=/usr/local/sbin/launch-xenstore
END
cp /usr/lib/systemd/system/{,o}xenstored.service
cat >/etc/systemd/system/xen-init-dom0.service <<END
[Unit]
Requires=xenstored.service oxenstored.service
After=xenstored.service oxenstored.service
[Service]
Type=oneshot
RemainAfterExit=true
ExecStart=$(echo /usr/lib/xen-*/bin/xen-init-dom0)
[Install]
WantedBy=multi-user.target
END
systemctl --quiet enable xen-init-dom0

echo XENSTORETYPE=domain >/etc/sysconfig/xencommons
check 'a host with a Xenstore domain is refused' matches "$(not vxenstored-enable 2>&1)" XENSTORETYPE=daemon
check 'and stays unchanged' equal "$(</etc/sysconfig/xencommons) $(unit UnitFileState)" 'XENSTORETYPE=domain disabled'

# shellcheck disable=SC2016  # expanded by the launcher
echo 'export XENSTORED_ARGS="--quota nodes=$((1000 + 234))"' >/etc/sysconfig/xencommons
mkdir /root/old-systemd
printf '#!/bin/sh\necho systemd 219\n' | install /dev/stdin /root/old-systemd/systemctl
PATH=/root/old-systemd:$PATH run vxenstored-enable --next-boot
check 'with an old systemd, only the launcher is configured' equal "$(unit UnitFileState)" disabled
check 'and it selects vxenstored' grep -qx XENSTORED=/usr/sbin/vxenstored /etc/sysconfig/xencommons
run vxenstored-enable --next-boot
#: reboot
supervisor_pid() { cat /run/xen/xenstored.pid; }
check_no_failed_units
check_unit_owns_daemon
check "Xen's units are active" systemctl is-active xenstored oxenstored xen-init-dom0
check 'dom0 is initialised' has_value /local/domain/0/name Domain-0
check 'XENSTORED_ARGS apply' matches "$(ps -o args= "$(daemon_pid)")" 'quota nodes=1234 '
