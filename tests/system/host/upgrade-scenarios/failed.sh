# An update that hangs at its last step returns to 0.6.0
# after: install
# shellcheck shell=bash
is_hanging() { journalctl --unit vxenstored --output cat --lines 20 | grep -x /run/hang; }
fail_to_update() {
  local output
  touch /run/hang
  { within 60 is_hanging && rm /run/hang; } &
  output=$(not vxenstored-enable 2>&1)
  echo "$output"
  check 'the error gives the cause' matches "$output" 'rolled back: the new binary was not ready in time'
}
transparently fail_to_update
check_version old
