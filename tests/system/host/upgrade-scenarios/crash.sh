# Before the update, a crash restarts 0.6.0, and a killed supervisor starts the new version
# after: install
# shellcheck shell=bash
crash "$(daemon_pid)"
check 'the old version is still running' within 60 runs_version old
# A crash of the supervisor can close a connection that is younger than 100 ms, so the writer first
# makes no new ones for 50 writes, which take at least a second.
has_written() { [ "$(store read /tests/packages)" -ge "$1" ]; } # COUNT
crash_supervisor() {
  touch /run/no-new-clients
  within 60 has_written $(($(store read /tests/packages) + 50))
  crash "$(supervisor_pid)"
  rm /run/no-new-clients
}
transparently crash_supervisor
check_version new
