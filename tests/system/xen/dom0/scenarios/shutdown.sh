# A guest shuts down at dom0's request, and its nodes are removed.
# checks: guest shut-down gone
# shellcheck shell=dash

check guest ensure_guest alpha /tmp/alpha.img
id=$(domid alpha)
check shut-down xl shutdown -w alpha
check gone within 30 domain_gone "$id"
