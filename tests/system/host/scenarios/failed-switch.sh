# A takeover that fails at its last step gives the host back to either stock daemon
# after: install
# shellcheck shell=bash

# Each daemon hangs after it has attached the rings and bound VIRQ_DOM_EXC, while /run/hang exists.
# It exits instead if that file is not empty.
break_vxenstored() {
  mv /usr/sbin/vxenstored{,.real}
  printf '%s\n' '#!/bin/sh' 'export HANG_BEFORE_READY=/run/hang LD_PRELOAD=/test/libhang_before_ready.so' \
    'exec /usr/sbin/vxenstored.real "$@"' | install /dev/stdin /usr/sbin/vxenstored
}
repair_vxenstored() { rm /run/hang && mv /usr/sbin/vxenstored{.real,}; }

fails_back_to() { # PROGRAM NEW_GUEST
  local output pid id
  pid=$(supervisor_pid)
  output=$(vxenstored-enable 2>&1) && return 1
  echo "$output"
  check 'the message gives the reason' matches "$output" 'did not become ready'
  check "and names $1" matches "$output" "$1 is running"
  check 'which has its old pid' within 30 equal "$(supervisor_pid)" "$pid"
  check 'and is running' matches "$(running_program)" "/${1#C }\$"
  check 'the unit is disabled' equal "$(unit UnitFileState)" disabled
  check_undisturbed
  start_guest "$2"
  id=$(domid "$2")
  run xl shutdown "$2"
  check 'the daemon reports the end of a guest' within 90 not store exists "/local/domain/$id"
}

break_vxenstored
echo exit >/run/hang
fails_back_to oxenstored first

repair_vxenstored
run vxenstored-enable
run vxenstored-disable
break_vxenstored
: >/run/hang
fails_back_to 'C xenstored' second
check 'systemd stores no connection' equal "$(unit NFileDescriptorStore)" 0
sleep 40 # longer than WatchdogSec=
check 'the watchdog leaves C xenstored alone' equal "$(unit NRestarts)" 0

repair_vxenstored
run vxenstored-enable
check_unit_owns_daemon
check_undisturbed
