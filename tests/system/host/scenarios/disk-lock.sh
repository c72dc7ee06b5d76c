# block-pool keeps a disk writable on one host, with a real HA store and a simulated second host
# after: enable
# needs: replication
# shellcheck shell=bash
install_replication
cat >>/etc/vxenstored/vxenstored.toml <<'EOF'
[replication]
etcd = ["http://127.0.0.1:2379"]
name = "host-a"
[ha-store]
members = ["host-a=127.0.0.1", "host-b=127.0.0.1:2391"]
ttl = "10s"
fence = "echo {host} >/run/fenced"
EOF
run systemctl enable --now vxenstored-ha
check 'the HA store is available' within 120 vxs lock --timeout 2s
check_users "$(</run/vxenstored-ha/pid)"

# host-b has its own name and run directory, and shares the store's socket.
mkdir -p /etc/vxenstored/disks /run/host-b
ln -s /run/vxenstored-ha/socket /run/host-b/socket
sed 's/^name = .*/name = "host-b"/; $a run-dir = "/run/host-b"' /etc/vxenstored/vxenstored.toml \
  >/etc/vxenstored/host-b.toml
uuid=8d3f2a10-0000-4000-8000-000000000001
on_b() { vxs --config /etc/vxenstored/host-b.toml lock "$@"; }
start_on_b() { on_b attach /srv/web1.img --device vbd/9/51712 --domid 9 --vm web1 --uuid $uuid "$@"; }
holders() { vxs lock --json | sed 's/.*"host":"\([^"]*\)".*/\1/' | xargs; }
held_by() { equal "$(holders)" "$1"; }
lock_value() { XENSTORED_PATH=/run/vxenstored-ha/socket store read /disk-locks/name-web1; }
# refused REGEX COMMAND...: the command fails with this message.
refused() {
  local output
  ! output=$("${@:2}" 2>&1) && matches "$output" "$1"
}
disk_is_connected() { has_value "/local/domain/0/backend/vbd/$(domid web1)/51712/state" 4; }
restarted() { [ "$(domid web1)" != "$1" ] && is_booted web1 && disk_is_connected; }

define_guest web1 "uuid='$uuid'" 'vif=[]' "disk=['vdev=xvda,script=block-pool,target=/srv/web1.img']"
create=(xl create --quiet /etc/xen/web1.cfg)
check 'a disk without an identity is refused' refused 'cannot identify disk' "${create[@]}"
ln -s /srv/web1.img /etc/vxenstored/disks/web1

# ---- A double start ----
run start_on_b
in_use='in use by web1 on host-b since [0-9: -]+'
check 'the same name and UUID are refused' refused "$in_use" "${create[@]}"
why=$(vxs why web1 || true)
echo "$why"
check 'vxs why shows the holder' matches "$why" "$in_use"
check "a receiver's name is refused" refused "$in_use" "${create[@]}" "name='web1--incoming'"
check 'the refusals leave the lock alone' held_by host-b
run vxs lock release host-b
check 'the release has fenced host-b' equal "$(</run/fenced)" host-b
rm -r /run/host-b/disk-locks
run "${create[@]}"
check 'the guest starts' within 90 restarted none
run vxs lock
check 'host-b is now refused' refused 'in use by web1 on host-a' start_on_b

# ---- A migration from host-b ----
# Debian's Xen cannot migrate a PV guest live, so a saved image stands in for the sender's stream.
old=$(domid web1)
run xl save web1 /srv/web1.save
check 'saving the guest releases the lock' held_by ''
run start_on_b
check 'xl restore is not a receiver' refused "$in_use" xl restore /srv/web1.save
printf 'domain is yours, you are cleared to unpause\0' >>/srv/web1.save # xl's final message
xl migrate-receive </srv/web1.save >/dev/null
check 'the guest has moved' within 90 restarted "$old"
check 'the receiver shares the lock' held_by 'host-b host-a'
run on_b detach vbd/9/51712
check 'and keeps it when the sender has gone' held_by host-a

# ---- Without a quorum ----
before=$(lock_value)
run systemctl kill --signal STOP test-etcd
old=$(domid web1)
run xl reboot web1
check 'the guest reboots without a quorum' within 120 restarted "$old"
run systemctl kill --signal CONT test-etcd
check 'the store recovers' within 120 lock_value
check 'the guest has kept its lock' equal "$(lock_value)" "$before"

run systemctl kill --signal STOP test-etcd
run xl shutdown --wait web1
check 'the guest shuts down without a quorum' within 30 not domid web1
check 'a new lock is refused' refused 'is unavailable.*VXS_LOCK_OVERRIDE' "${create[@]}"
run systemctl kill --signal CONT test-etcd
check 'the store recovers' within 120 vxs lock --timeout 2s
check 'the timer retries the release' within 120 held_by ''

run systemctl kill --signal STOP test-etcd
VXS_LOCK_OVERRIDE=1 run xl create -p /etc/xen/web1.cfg
run systemctl kill --signal CONT test-etcd
check 'the timer takes the lock after an override' within 120 held_by host-a
run xl destroy web1
check 'xl destroy releases the lock at once' held_by ''
check 'no loop device is left' equal "$(losetup --associated /srv/web1.img)" ''
check_no_failed_units
run xl create -p /etc/xen/web1.cfg
check 'the disk is locked before the power cut' held_by host-a
sync
#: power-cut
is_unlocked() { [ "$(vxs lock --timeout 2s 2>&1)" = 'no disks are locked' ]; }
check 'the lock ends when the host has rebooted' within 180 is_unlocked
history=$(vxs --state-dir /var/lib/vxenstored-ha log -n 1 /disk-locks)
check 'it was released, not lost' matches "$history" 'rm /disk-locks/name-web1'
