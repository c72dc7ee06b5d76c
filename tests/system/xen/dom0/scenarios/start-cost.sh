# Measures the CPU time that all of the daemon's processes spend on starting a VM with a disk and a
# network interface. tests/system/xen/start-cost runs this scenario with each daemon.
# checks: warm-up measured
# shellcheck shell=dash

# process_tree PID: prints the pid and those of all its descendants.
process_tree() {
  local child
  echo "$1"
  # shellcheck disable=SC2013
  for child in $(cat "/proc/$1"/task/*/children); do process_tree "$child"; done
}

# start NAME: starts a guest without its Xenstore tests. Then waits for longer than the history's
# publication interval, so that deferred work is counted.
start() {
  make_disk "/tmp/$1.img"
  write_config "$1" "/tmp/$1.img"
  sed -i 's/nokaslr/& probe=off/' "/tmp/$1.cfg"
  echo "vif = [ 'bridge=xenbr0' ]" >>"/tmp/$1.cfg"
  xl create "/tmp/$1.cfg" && interval=2 within 150 console_contains "$1" '^guest ready' && sleep 13
}
devices_connected() {
  local backends
  backends=$(domain_path 0)/backend
  connected "$backends/vbd/$1/51712" && connected "$backends/vif/$1/0"
}

# shellcheck disable=SC2086
measure() {
  local pids before after
  pids=$(process_tree "$(daemon_pid)")
  before=$(/vxs/cpu-time $pids) && start measured && after=$(/vxs/cpu-time $pids) &&
    devices_connected "$(domid measured)" || return
  echo "$((after - before)) $(echo $pids | wc -w)" | send_text start-cost
}

brctl addbr xenbr0
ip link set xenbr0 up
# The first start also pays for page faults in the daemon's code and heap.
check warm-up start warm-up || exit
check measured measure
