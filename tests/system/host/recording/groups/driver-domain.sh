# Backends in a driver domain
# daemons: vxenstored oxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# vm60 is the driver domain of all cases but the last.
no_devd() {
  start_driver_domain vm60
  define vm61 "$(vif_in vm60)"
  create vm61
  await_boot vm61
  pause 300
  mark no-devd.failed vm61
  dump no-devd.failed
  destroy vm61
}

served() {
  guest vm60 'xl devd'
  start vm62 "$(vif_in vm60)" "disk=['backend=vm60,vdev=xvda,format=raw,target=/dev/loop0']"
  check_connected vm62 "$xvda" vif/0
  mark served.client vm62
  mark served.driver-domain vm60
  dump served.client
}

bridge_missing_inside() {
  start vm63 "$(vif_in vm60 xenbr7)"
  pause 60
  check 'the script reports the bridge' \
    matches "$(store read "$(backend vm63 vif/0)/hotplug-error")" 'Could not find bridge device xenbr7'
  mark bridge-missing-inside.failed vm63
  dump bridge-missing-inside.failed
  destroy vm63
}

backend_paused() {
  xl pause vm60
  define vm64 "$(vif_in vm60)"
  create_fails vm64 'unable to add (vif devices|device with path .*/vif/)'
  mark backend-paused.failed vm64
  xl unpause vm60
  pause 10
  check_connected vm62 "$xvda" vif/0
  mark backend-paused.other-client vm62
}

backend_destroyed() {
  destroy vm60
  pause 30
  guest vm62 true
  mark backend-destroyed.client vm62
  dump backend-destroyed.client
  destroy vm62
  mark backend-destroyed.client-destroyed vm62
}

backend_crashed() {
  start_driver_domain vm65
  guest vm65 'xl devd'
  start vm66 "$(vif_in vm65)"
  check_connected vm66 vif/0
  pause 120
  send vm65 crash
  await_removal vm65
  pause 30
  mark backend-crashed.client vm66
  mark backend-crashed.driver-domain vm65
}

cases no_devd served bridge_missing_inside backend_paused backend_destroyed backend_crashed
