# Helpers for reporting results and for polling. harness/markers.py defines the marker format.
# shellcheck shell=dash

# Sets `now` to the uptime in hundredths of a second. Uses only shell built-ins, because starting a
# process is slow under emulation.
read_clock() {
  read -r now _ </proc/uptime
  now=${now%.*}${now#*.}
}

# format_seconds HUNDREDTHS
format_seconds() {
  local fraction=$(($1 % 100 + 100))
  echo "$(($1 / 100)).${fraction#1}"
}

mark() {
  local now
  read_clock
  echo "@vxs $(format_seconds "$now") $*"
}

# check NAME COMMAND...: runs the command and reports its result and duration.
check() {
  local name=$1 now start elapsed status=0
  shift
  read_clock
  start=$now
  "$@" || status=$?
  read_clock
  elapsed=$(format_seconds $((now - start)))
  if [ "$status" -eq 0 ]; then
    mark "check $name ok ($elapsed s)"
  else
    mark "check $name FAILED (status $status after $elapsed s)"
  fi
  return "$status"
}

# send_text NAME: sends standard input to the harness as the text NAME.
send_text() { sed "s|^|@vxs-text $1 |"; }

# within SECONDS COMMAND...: retries the command every $interval seconds (default 1) until it
# succeeds or SECONDS have elapsed.
within() {
  local now deadline=$(($1 * 100))
  shift
  read_clock
  deadline=$((now + deadline))
  until "$@"; do
    read_clock
    [ "$now" -lt "$deadline" ] || return 1
    sleep "${interval:-1}"
  done
}

not() { ! "$@"; }
