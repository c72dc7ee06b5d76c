# The exporter announces a failed start and a crash, and vxs names the script that destroyed a VM
# after: enable
# shellcheck shell=bash
run systemctl start vxenstored-exporter
scrape() (
  exec 3<>/dev/tcp/127.0.0.1/9817
  printf 'GET /metrics HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n' >&3
  grep '^vxenstored_problem.* 1$' <&3 || echo none
)
announces() { matches "$(scrape)" "$1"; } # REGEX
check 'a healthy host has no problem' within 60 announces '^none$'

define_guest mail "vif=['bridge=missing0']"
check 'a start fails' not xl create --quiet /etc/xen/mail.cfg
check 'the exporter names the VM' within 90 announces 'vm-failed",name="mail",kind="hotplug_error"'
check 'the status names the command' matches "$(vxs status --json)" 'mail failed to start.*vxs why dom'
start_guest mail
check 'a good start ends the problem' within 90 announces '^none$'

printf '%s\n' '#!/bin/sh' 'xl destroy mail' 'exit' >/root/nightly-cleanup
chmod +x /root/nightly-cleanup
run systemd-run --wait --unit nightly /root/nightly-cleanup
check 'vxs why names the script and its unit' \
  matches "$(vxs why mail --json)" '"destroyed_by":"xl[^"]*nightly-cleanup[^"]*nightly.service'
for name in nightly-cleanup nightly.service; do
  check "--by finds $name" matches "$(vxs log --by $name)" 'xl: remove mail'
done
check 'a deliberate destruction raises nothing' announces '^none$'

start_guest crasher "on_crash='destroy'"
store write "/local/domain/$(domid crasher)/data/ping" crash
check 'a crash is announced' within 90 announces 'vm-failed",name="crasher",kind="guest_crashed"'

run vxenstored-disable --next-boot
check 'so is another daemon for the next boot' announces change-not-applied
