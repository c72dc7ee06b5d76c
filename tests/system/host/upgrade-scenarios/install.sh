# The new package leaves 0.6.0 running, and the new vxs works with it
# after: old
# shellcheck shell=bash
# Prepare for the scenario `failed`. The library has no effect until /run/hang exists.
cp /test/libhang_before_ready.so /usr/lib
mkdir -p /run/systemd/system/vxenstored.service.d
printf '%s\n' '[Service]' 'Environment=LD_PRELOAD=/usr/lib/libhang_before_ready.so HANG_BEFORE_READY=/run/hang' \
  >/run/systemd/system/vxenstored.service.d/hang.conf
systemctl daemon-reload
crash "$(supervisor_pid)"
forget_crashes

run dpkg --install /test/vxenstored.deb
remember_programs new
check 'the packages have different programs' not cmp --quiet /srv/{old,new}/usr/sbin/vxenstored
check 'the old version is still running' runs_version old
check_undisturbed

shows() { # REGEX ARGUMENT...
  local output
  output=$(vxs "${@:2}") || { echo "$output" && false; }
  check "vxs ${*:2}" matches "$output" "$1"
}
shows '0\.6\.0\+gc88fb1a4' status
shows max-size status --history
shows 'aged175' vms
shows '^second ' why second
shows 'day 175' log /aged/day
shows 'aborted transaction' log --failed -n 4
shows /tool/client/ show HEAD
shows /tool/client/ diff HEAD~1 HEAD
shows xl blame second:name
shows vif ls second:device
shows xenstore-watch watches /tool/client
shows 777 quota second
shows '_connections [1-9]' metrics
run vxs wait /tests/marker
run vxs report second -o /run/report.tar.gz
shows vm-1 -R /run/report.tar.gz vms
run vxs export /run/store.dump

store write /tests/restored original
within 60 is_recorded /tests/restored original
run vxs pin add before-upgrade
store write /tests/restored overwritten
run vxs restore /tests/restored --at before-upgrade --apply
check 'vxs restore has written the old value' has_value /tests/restored original
