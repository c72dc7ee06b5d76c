# vxs works in the Xenstore domain, and in dom0 it reports where the daemon runs. The daemon does
# not try to attach a ring for its own domain.
# checks: guest status no-retries log why uuid watches own-domain dom0-status dom0-vms
# shellcheck shell=dash disable=SC1091
. /vxs/store-domain.sh

# points_to_domain COMMAND: checks the error of a vxs command in dom0.
points_to_domain() {
  not vxs --no-pager "$1" 2>/tmp/error && cat /tmp/error &&
    grep -q "Xenstore runs in domain $(store_domid)\$" /tmp/error
}
shows_present_tree() {
  vxs --no-pager vms 2>/tmp/error | grep alpha && grep "present tree.*xl console $(store_domid)" /tmp/error
}
log_is_clean() { domain_prints logread 'serving 1 ring' && not grep cannot /tmp/domain-output; }

check guest eval 'ensure_guest alpha /tmp/alpha.img && expect_reply alpha "ping 20" pong' || exit
id=$(domid alpha)
uuid=$(xs read "$(domain_path "$id")/vm")
check status domain_prints 'vxs status --json' '"problems": *\[\]'
check no-retries log_is_clean
check log domain_prints "vxs log --by dom$id -p alpha:data/reply" 'ping 20: pong'
check why domain_prints 'vxs why alpha' 'all devices connected'
check uuid domain_prints "vxs vms ${uuid#/vm/}" "alpha (dom$id)"
check watches domain_prints 'vxs watches alpha:data/request' "dom$id"
check own-domain domain_prints 'vxs why Xenstore && vxs vms' '^Xenstore .* running$'
check dom0-status points_to_domain status
check dom0-vms shows_present_tree
