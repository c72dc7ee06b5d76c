# Quotas, denied requests and a guest that reads in a loop
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# The emulated guests would take too long to exhaust the default.
xenstore-control quota set nodes 1000

# check_write_failed VM: the guest's kernel has logged that a driver could not write to Xenstore.
check_write_failed() {
  guest "$1" "dmesg | grep -E 'Error writing|(vif|vbd)-[0-9-]+[^:]*: [0-9]+ '"
}

node_quota() {
  boot='exhaust_node_quota; load_drivers' start vm70 "$vif"
  pause 60
  check_write_failed vm70
  mark node-quota.failed vm70
  dump node-quota.failed
  destroy vm70
  mark node-quota.destroyed vm70
}

# The state node stays writable. Otherwise the guest never becomes idle, and waiting is very slow.
wrong_permissions() {
  define vm71 "$vif"
  create vm71 -p
  store chmod "$(frontend vm71 vif/0)" n0 "r$(domid vm71)"
  xl unpause vm71
  await_boot vm71
  pause 60
  check_write_failed vm71
  mark wrong-permissions.failed vm71
  dump wrong-permissions.failed
  destroy vm71
}

# The next three cases share vm72, whose device stays connected.
harmless_refusals() {
  start vm72 "$vif"
  guest vm72 '! xenstore-write name other && ! xenstore-read /local/domain/0/name'
  # shellcheck disable=SC2016  # expanded by the guest
  guest vm72 '! xenstore-write data/large "$(printf %03000d 0)"'
  pause 60
  check_connected vm72 vif/0
  mark harmless-refusals.running vm72
}

read_loop() {
  # shellcheck disable=SC2016  # expanded by the guest
  guest vm72 'for i in $(seq 5); do xenstore-read $(yes name | head -n 200) >/dev/null; done'
  mark read-loop.running vm72
}

late_node_quota() {
  guest vm72 exhaust_node_quota
  pause 60
  check_connected vm72 vif/0
  mark late-node-quota.running vm72
  # The block script fails too if the frontend gives up before the script has finished.
  run xl block-attach vm72 "$(image vm72),raw,xvdb,rw" || true
  pause 60
  check_write_failed vm72
  mark late-node-quota.attach vm72
  destroy vm72
}

backend_node_quota() {
  start_driver_domain vm73
  guest vm73 'xl devd; exhaust_node_quota'
  define vm74 "$(vif_in vm73)"
  create_fails vm74 'unable to add vif devices'
  check_write_failed vm73
  mark backend-node-quota.client vm74
  mark backend-node-quota.driver-domain vm73
}

cases node_quota wrong_permissions harmless_refusals read_loop late_node_quota backend_node_quota
