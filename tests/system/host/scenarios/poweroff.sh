# At poweroff the store stops after its last client, and the guest is saved
# after: reboot
# A service that knows nothing about Xen's units, and uses the store when it starts and stops.
# shellcheck shell=bash
cat >/etc/systemd/system/client.service <<'END'
[Service]
Type=oneshot
RemainAfterExit=true
ExecStart=xenstore-write /tool/service started
ExecStop=sleep 5
ExecStop=xenstore-write /tool/service stopped
[Install]
WantedBy=multi-user.target
END
run systemctl enable --now client
#: poweroff
check_no_failed_units
check_guest_restored keep
stops=$(journalctl --boot -1 --output cat _PID=1 | grep -E '^Stop(ped|ping) (vxenstored|xen|xendomains|client)\.service')
check 'the store was the last to stop' matches "$(tail -n 2 <<<"$stops" | head -n 1)" '^Stopping vxenstored'
check 'no stop timed out' lacks "$(journalctl --boot -1 --output cat _PID=1)" 'timed out|Failed with'
check 'the last write is in the history' matches "$(vxs log /tool/service)" stopped
