# Reboot, save, restore, migration, renaming and shutdown
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

reboots() {
  start vm40 "$vif"
  pause 60
  clear_console vm40
  run xl reboot vm40
  await_boot vm40
  remember_domid vm40
  check_connected vm40 vif/0
  mark reboot.running vm40
}

save_and_restore() {
  pause 60
  run xl save vm40 /srv/vm40.save
  pause 5
  mark save.saved vm40
  run xl restore /srv/vm40.save
  rm /srv/vm40.save
  guest vm40 true
  check_connected vm40 vif/0
  mark save.restored vm40
}

# Debian's Xen has no log-dirty mode for PV guests.
migration_fails() {
  fails 'Failed to enable logdirty' xl migrate -s '' vm40 'xl migrate-receive'
  pause 5
  guest vm40 true
  mark migration-fails.source vm40
  mark migration-fails.target vm40--incoming
}

renamed() {
  run xl rename vm40 vm41
  mark rename.running vm41
  run xl shutdown -w vm41
  await_removal vm40
  mark rename.stopped vm41
}

# The next four cases share vm42.
checkpoint() {
  start vm42 "$(disk vm42)" "$vif"
  pause 60
  run xl save -c vm42 /srv/vm42.save
  rm /srv/vm42.save
  guest vm42 true
  check_connected vm42 "$xvda" vif/0
  mark checkpoint.running vm42
}

save_without_space() {
  mount -t tmpfs -o size=1M tmpfs /mnt
  fails 'No space left on device' xl save vm42 /mnt/vm42.save
  guest vm42 true
  check_connected vm42 "$xvda" vif/0
  mark save-without-space.running vm42
}

# The kernel acknowledges the request, but user space does not act on it.
shutdown_ignored() {
  guest vm42 'echo "#!/bin/sh" >/sbin/poweroff'
  pause 60
  run xl shutdown vm42
  pause 2
  mark shutdown-ignored.waiting vm42
  pause 600
  guest vm42 true
  mark shutdown-ignored.failed vm42
}

# xl's background process exited at the first suspend, so nothing removes the crashed domain.
late_crash() {
  send vm42 crash
  await_console vm42 'Kernel Offset'
  pause 10
  check 'the guest crashed' matches "$(xl list vm42)" ' ---sc- '
  mark late-crash.failed vm42
  destroy vm42
  mark late-crash.destroyed vm42
}

# The next two cases share vm43, which is paused and therefore acknowledges no request.
suspend_unanswered() {
  start vm43
  mark no-devices.running vm43
  xl pause vm43
  fails "guest didn't acknowledge suspend" xl save vm43 /srv/vm43.save &
  pause 10
  mark suspend-unanswered.waiting vm43
  wait $!
  mark suspend-unanswered.failed vm43
}

shutdown_unanswered() {
  fails "guest didn't acknowledge control request" xl shutdown vm43 &
  pause 3
  mark shutdown-unanswered.waiting vm43
  wait $!
  pause 60
  check 'the request is pending' has_value "/local/domain/$(domid vm43)/control/shutdown" poweroff
  mark shutdown-unanswered.failed vm43
  dump shutdown-unanswered.failed
  destroy vm43
  mark shutdown-unanswered.destroyed vm43
}

cases reboots save_and_restore migration_fails renamed checkpoint save_without_space shutdown_ignored \
  late_crash suspend_unanswered shutdown_unanswered
