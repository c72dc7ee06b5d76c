# Hotplug scripts that fail or hang when they remove a device
# daemons: vxenstored
# debian: 13
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# removal_script NAME STOCK_SCRIPT COMMAND: like the stock script, but runs COMMAND on removal.
removal_script() {
  install /dev/stdin "/etc/xen/scripts/$1" <<END
#!/bin/bash
case \$1 in add | online) exec /etc/xen/scripts/$2 "\$@" ;; esac
. /etc/xen/scripts/xen-hotplug-common.sh
$3
END
}
removal_script block-site1 block 'fatal "Could not deactivate volume vol7"'
removal_script block-site2 block ': >/run/block-site2; exec sleep 600'
removal_script vif-site4 vif-bridge 'fatal "Could not release switch port 12"'

scripted_disk() { echo "disk=['vdev=xvda,script=$2,target=$(image "$1")']"; } # NAME SCRIPT
scripted_vif="vif=['bridge=xenbr0,script=vif-site4']"

# The first two cases share vm120.
vif_removal_fails() {
  start vm120 "$(scripted_disk vm120 block-site1)" "$scripted_vif"
  check_connected vm120 "$xvda" vif/0
  pause 60
  reports 'vif-site4 offline .* exited with error status 1' xl network-detach vm120 0
  pause 2
  mark vif-removal-fails.failed vm120
}

block_removal_fails() {
  reports 'block-site1 remove .* exited with error status 1' xl block-detach vm120 xvda
  pause 2
  mark block-removal-fails.failed vm120
}

destroy_scripts_fail() {
  start vm121 "$(scripted_disk vm121 block-site1)" "$scripted_vif"
  check_connected vm121 "$xvda" vif/0
  pause 60
  reports 'block-site1 remove .* exited with error status 1' xl destroy vm121
  check 'the vif script also fails' matches "$output" 'vif-site4 offline .* exited with error status 1'
  pause 2
  mark destroy-scripts-fail.destroyed vm121
}

removal_hangs() {
  start vm122 "$(scripted_disk vm122 block-site2)"
  check_connected vm122 "$xvda"
  pause 60
  reports 'block-site2 remove because of timeout' xl block-detach vm122 xvda &
  await 30 test -e /run/block-site2
  pause 3
  mark removal-hangs.waiting vm122
  wait $!
  pause 2
  mark removal-hangs.failed vm122
}

cases vif_removal_fails block_removal_fails destroy_scripts_fail removal_hangs
