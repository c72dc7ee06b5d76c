# Guests that boot slowly, crash or lack a driver
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

early_panic() {
  boot='exit 1' define vm30 "$vif"
  create vm30
  await_console vm30 'Attempted to kill init'
  await_removal vm30
  mark early-panic.failed vm30
}

no_root() {
  boot='load_drivers; sleep 2; ls /dev/xvda; exit 1' define vm31 "$(disk vm31)" "on_crash='preserve'"
  create vm31
  await_console vm31 '/dev/xvda.*Attempted to kill init'
  pause 10
  check_connected vm31 "$xvda"
  mark no-root.preserved vm31
  dump no-root.preserved
  destroy vm31
  mark no-root.destroyed vm31
}

no_netfront() {
  boot='load blkfront' start vm32 "$(disk vm32)" "$vif"
  pause 300
  check_connected vm32 "$xvda"
  check_state vm32 vif/0 1 2
  mark no-netfront.running vm32
  dump no-netfront.running
  destroy vm32
  mark no-netfront.destroyed vm32
}

slow_boot() {
  boot='echo waiting; sleep 55; load_drivers' define vm33 "$vif"
  create vm33
  await_console vm33 waiting
  pause 15
  mark slow-boot.waiting vm33
  await_boot vm33
  check_connected vm33 vif/0
  mark slow-boot.running vm33
  destroy vm33
  mark slow-boot.destroyed vm33
}

late_unpause() {
  define vm34 "$(disk vm34)"
  create vm34 -p
  pause 200
  mark late-unpause.waiting vm34
  run xl unpause vm34
  await_boot vm34
  check_connected vm34 "$xvda"
  mark late-unpause.running vm34
}

# Xen's block script does not notice that vm34 uses the same file.
shared_image() {
  start vm35 "$(disk vm34)"
  check_connected vm35 "$xvda"
  mark shared-image.running vm35
  destroy vm35
  destroy vm34
}

crash_loop() {
  boot='exit 1' define vm36 "$vif" "on_crash='restart'"
  create vm36
  await 300 file_matches /var/log/xen/xl-vm36.log '(Done. Rebooting now.*){3}Waiting for domain'
  mark crash-loop.looping vm36
  kill "$(pgrep -f 'xl create .*/vm36.cfg')"
  remember_domid vm36
  destroy vm36
  mark crash-loop.destroyed vm36
}

cases early_panic no_root no_netfront slow_boot late_unpause shared_image crash_loop
