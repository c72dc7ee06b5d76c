# A PVH dom0 serves a PVH guest and its own ring across a kill and a live update.
# checks: dom0-is-pvh guest guest-replies killed replies-after-kill updated replies-after-update
# checks: kernel-ring shut-down diagnosed
# shellcheck shell=dash

read_via_ring() {
  [ "$(XENSTORED_PATH=/dev/xen/xenbus timeout -s KILL 20 xenstore-read domid)" = 0 ]
}
create_pvh_guest() {
  write_config alpha
  xl create /tmp/alpha.cfg "type='pvh'" && interval=2 within 150 console_contains alpha '^guest ready'
}
replies() { within 40 daemon_responds && expect_reply alpha "ping $1" pong; }
is_diagnosed() { vxs why alpha | tee /dev/stderr | grep -q '^alpha (dom1) '; }

check dom0-is-pvh grep -x PVH /sys/hypervisor/guest_type
check guest create_pvh_guest || exit
check guest-replies replies 1
check killed kill -9 "$(supervised_pid)"
check replies-after-kill replies 2
check updated timeout -s KILL 60 xenstore-control live-update /usr/sbin/vxenstored
check replies-after-update replies 3
check kernel-ring read_via_ring
check shut-down xl shutdown -w alpha
check diagnosed is_diagnosed
