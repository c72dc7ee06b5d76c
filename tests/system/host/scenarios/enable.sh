# vxenstored-enable moves a running host into the unit
# after: install
# shellcheck shell=bash
files() { find /etc /usr/lib/xen-* /var/lib/dpkg/diversions ! -type d -printf '%p %l %T@\n' | sort | md5sum; }
before=$(files)
check 'a dry run prints the plan' matches "$(vxenstored-enable --dry-run)" 'would replace oxenstored'
check 'and changes no file' equal "$(files)" "$before"
check 'nor the daemon' matches "$(running_program)" /oxenstored$

run vxenstored-enable
before=$(files)
check 'the way back can be rehearsed' matches "$(vxenstored-disable --dry-run)" 'would replace vxenstored'
check 'without a change' equal "$(files)" "$before"
run systemctl status vxenstored
check_unit_owns_daemon
check_undisturbed
check 'the unit is enabled' equal "$(unit UnitFileState)" enabled
check 'it would start at boot' starts_at_boot
check 'but not without Xen' not starts_at_boot /proc/xen /sys/hypervisor
check 'vxs status finds no problems' matches "$(vxs status)" '^No problems'

pid=$(daemon_pid)
check 'systemctl start succeeds at once' timeout 10 systemctl start vxenstored
check 'and leaves the daemon alone' equal "$(daemon_pid)" "$pid"

check 'no process is called oxenstored' lacks "$(ps -eo comm,args)" '[o]xenstored'
run journalctl --boot --identifier xenstored --output cat
log=$(journalctl --boot --unit vxenstored --output cat)
check 'log lines have no second timestamp' lacks "$log" '^[0-9]{4}-[0-9]{2}-[0-9]{2}T'
run vxs log --oneline
check 'the history has no gap' lacks "$(vxs log)" 'gap|missing'
run vxs vms
check 'the guest is listed as running' matches "$(vxs vms)" '^keep .* running( \(via .*\))?$'
