# Quotas, denied requests and a guest that reads in a loop
# daemons: vxenstored oxenstored

node_quota() {
  boot='exhaust_node_quota; load_drivers' define vm70 "$vif"
  create vm70
  await_boot vm70
  check 'netfront reports an error' await_console vm70 'vif vif-0: [0-9]+ '
  cat /var/log/xen/console/guest-vm70.log
  pause 60
  mark node-quota.failed vm70
  dump node-quota.failed
  destroy vm70
  mark node-quota.destroyed vm70
}

wrong_permissions() {
  define vm71 "$vif"
  create vm71 -p
  store chmod -r "$(frontend vm71 vif/0)" n0 "r$(domid vm71)"
  xl unpause vm71
  await_boot vm71
  check 'netfront reports EACCES' await_console vm71 'vif vif-0: 13 '
  pause 60
  mark wrong-permissions.failed vm71
  dump wrong-permissions.failed
  destroy vm71
}

# The next three cases share vm72, whose device stays connected.
harmless_refusals() {
  start vm72 "$vif"
  guest vm72 '! xenstore-write name other && ! xenstore-read /local/domain/0/name'
  guest vm72 '! xenstore-write data/large "$(printf %03000d 0)"'
  pause 60
  check_connected vm72 vif/0
  mark harmless-refusals.running vm72
}

read_loop() {
  guest vm72 'for i in $(seq 10); do xenstore-read $(yes name | head -n 200) >/dev/null; done'
  mark read-loop.running vm72
}

late_node_quota() {
  guest vm72 exhaust_node_quota
  pause 60
  check_connected vm72 vif/0
  mark late-node-quota.running vm72
  run xl block-attach vm72 "$(image vm72),raw,xvdb,rw"
  check 'blkfront reports an error' await_console vm72 'vbd vbd-51728: [0-9]+ '
  pause 60
  mark late-node-quota.attach vm72
  destroy vm72
}

backend_node_quota() {
  start_driver_domain vm73
  guest vm73 'xl devd; exhaust_node_quota'
  define vm74 "$(vif_in vm73)"
  create_fails vm74 'unable to add (vif devices|device with path .*/vif/)'
  check 'netback reports an error' await_console vm73 'vif vif-[0-9]+-0.*: [0-9]+ '
  mark backend-node-quota.client vm74
  mark backend-node-quota.driver-domain vm73
}

cases node_quota wrong_permissions harmless_refusals read_loop late_node_quota backend_node_quota
