# The sample of the quickstart and the guides: failed VMs and races
# daemons: vxenstored
# uses: basic races
# shellcheck shell=bash disable=SC2154,SC2016  # ../lib.sh defines the variables; scripts expand theirs

dump() { :; } # The group `basic` records the dumps.

# Both scripts read the counter before either writes it.
lost_increment() {
  local name
  for name in backup snapshot; do
    site_script $name 'xenstore-write /tool/jobs $(($(xenstore-read /tool/jobs) + 1))'
  done
  site_script jobs-init 'xenstore-write /tool/jobs 0'
  jobs-init
  pause 1
  together backup snapshot
  check 'an increment is lost' has_value /tool/jobs 1
}

# The node appears between the script's check and its watch, whose first event it ignores.
late_watch() {
  site_script nas-wait 'xenstore-exists /tool/nas/ready && exit
    echo waiting; xenstore-watch -n 2 /tool/nas/ready >/run/nas-wait.log; touch /run/nas-seen'
  site_script nas-mount 'read -r line; xenstore-write /tool/nas/ready 1'
  nas-wait | chrt --fifo 1 nas-mount &
  pause 2
  check 'the node exists' has_value /tool/nas/ready 1
  check 'the script is still waiting' test -e /run/nas-wait.log -a ! -e /run/nas-seen
}

# A node's name cannot contain a dot.
rejected_write() {
  site_script vlan-setup 'for link in eth0 eth0.100; do xenstore-write /tool/net/$link/mtu 9000; done'
  fails 'could not write path /tool/net/eth0.100/mtu' vlan-setup
}

cases healthy missing_bridge missing_image script_exits script_hangs
cases parallel_start misplaced_watch lost_update retry_storm parallel_destroy
cases lost_increment late_watch rejected_write
