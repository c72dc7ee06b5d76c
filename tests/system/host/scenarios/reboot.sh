# The unit starts the store at boot, and xendomains saves and restores the guest
# after: enable
# shellcheck shell=bash
#: reboot
check_no_failed_units
check_unit_owns_daemon
check_guest_restored keep
check 'the launcher initialised dom0' has_value /local/domain/0/name Domain-0
check 'vxs status finds no problems' vxs status
check 'and counts no restart' matches "$(vxs status)" ' 0 restarts'
run journalctl --boot --identifier xenstored --output cat
check 'the log has no warnings' equal "$(journalctl -q --boot --identifier xenstored --priority warning)" ''

reset=$(vxs log -n 0 | grep -i 'host rebooted')
echo "$reset"
check 'no changes are missing' lacks "$(vxs log -n 0)" 'gap|missing'
seq=$(vxs git log -1 --format='%(trailers:key=Seq,valueonly)' --grep '^reset')
check 'sequence numbers continue without a jump' test "$seq" -lt 100000
run vxs vms
check 'dom0 is not listed as destroyed' lacks "$(vxs vms)" '(dom0|Domain-0).*(destroyed|removed|orphaned)'
check 'no VM has orphaned nodes' lacks "$(vxs vms)" orphaned
start_client
