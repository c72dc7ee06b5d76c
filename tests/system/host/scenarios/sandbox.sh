# The daemon serves dom0 and new guests from inside its sandbox
# after: enable
# shellcheck shell=bash
status=$(<"/proc/$(daemon_pid)/status")
check 'the daemon has no capabilities' matches "$status" '^CapEff:\s0+$'
check 'its system calls are filtered' matches "$status" '^Seccomp:\s2$'
check 'it has confined itself' matches "$(vxs status)" 'daemon: no-capabilities no-new-privs seccomp landlock'
check "dom0's ring is served" timeout 30 env XENSTORED_PATH=/dev/xen/xenbus xenstore-exists /
start_guest web
