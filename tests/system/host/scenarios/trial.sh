# The commands of docs/how-to/trial.md give their stated results, and a reboot ends a trial
# after: install
# shellcheck shell=bash

# vxs formats its output differently in a pipe, so give it the reader's terminal.
vxs() { script --quiet --return --command "stty cols 100; vxs ${*@Q}" /dev/null; }

# shows OUTPUT SAMPLE: "..." in the sample matches any text, or any number of lines.
shows() {
  local pattern=${2//$'\n...\n'/$'\n...'}
  pattern=${pattern/#$'...\n'/...}
  pattern=$(sed -e 's/[][\\*?(]/\\&/g' -e 's/\.\.\./*/g' <<<"$pattern")
  # shellcheck disable=SC2053  # the right side is a pattern
  [[ $1 == $pattern ]] || { echo "expected: $2" && false; }
}
has_new_domain() { [ "$(domid test1)" -gt "$guest" ]; }

# enter COMMAND SAMPLE: runs a command, and then checks the VM where the page tells the reader to.
enter() {
  local status=0 output
  echo "# $1"
  eval "$1" >/run/trial.out 2>&1 || status=$?
  output=$(tr -d '\r' </run/trial.out)
  head -n 30 <<<"$output"
  shows "$output" "$2" || echo "$1" >>/root/mismatches # Continue, so that one run finds them all.
  case $2 in
    '! '* | *'error: '* | *'failed to start'*) check 'the command fails' test $status != 0 ;;
    *) check 'the command succeeds' equal $status 0 ;;
  esac
  case $status,$1 in
    '0,xl create '* | '0,xl reboot '* | '0,xl restore '*)
      check 'test1 has a new domain' within 90 has_new_domain
      guest=$(domid test1)
      check 'its devices are connected' within 90 devices_connected test1
      check 'it responds' within 90 guest_responds test1
      ;;
  esac
}

# follow NUMBER: runs the console blocks of that step.
follow() {
  local lines line command='' sample=''
  mapfile -t lines < <(awk -v step="$1." '/^## / { selected = ($2 == step) }
    /^```/ { console = /console/; next } selected && console' /test/trial.md)
  check "step $1 starts with a command" matches "${lines[0]}" '^# '
  for line in "${lines[@]}" '# '; do
    if [[ $line == '# '* ]]; then
      [ -z "$command" ] || enter "$command" "$sample"
      command=${line#'# '} sample=''
    else
      sample+=$line$'\n'
    fi
  done
  check_undisturbed
  check 'vxenstored would not start at boot' not starts_at_boot
}

check 'the page has seven steps' equal "$(grep -c '^## [0-9]' /test/trial.md)" 7
define_guest test1
guest=0
touch /root/mismatches
follow 1
# An unattended upgrade of Xen's tools does this.
socket=$(stat -c '%i %w' /run/xenstored/socket)
run systemctl restart xen
check 'no second daemon has replaced the socket' equal "$(stat -c '%i %w' /run/xenstored/socket)" "$socket"
check_unit_owns_daemon
follow 2
for step in 3 4; do
  daemon=$(daemon_pid)
  follow $step
  check 'the daemon was replaced' restarted_since "$daemon"
  check 'the crash and the next boot are the only problems' equal \
    "$(vxs status --json | grep -o '"problem":"[^"]*' | sed 's/.*"//' | xargs)" 'daemon-crashed change-not-applied'
done
check 'test1 has shut down' within 60 not domid test1
follow 5
follow 6
check 'the report has the diagnosis' matches "$(vxs -R trial.tar.gz why || true)" missing0
follow 7
check 'C xenstored is running' matches "$(running_program)" '^/usr/lib/xen-.*/bin/xenstored$'

# Abandon a second trial after the live update. Step 1 would still report the first trial's crash.
run vxenstored-enable
run vxenstored-disable --next-boot
store write /tool/trial intact
follow 4
check_unit_owns_daemon
#: reboot
check_no_failed_units
check 'oxenstored is running' matches "$(running_program)" /oxenstored$
check 'the unit has not started' equal "$(unit ActiveState)" inactive
check_guest_restored keep
check 'a report can still be written' vxs report --since 3h --keep errors -o trial.tar.gz
check 'and has the diagnosis' matches "$(vxs -R trial.tar.gz why || true)" missing0
check 'every output matched the page' equal "$(</root/mismatches)" ''
