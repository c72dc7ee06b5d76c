# Before the update, a crash restarts 0.5.0, and a killed supervisor starts the new version
# after: install
# shellcheck shell=bash
crash "$(daemon_pid)"
check 'the old version is still running' within 60 runs_version old
transparently crash "$(supervisor_pid)"
check_version new
