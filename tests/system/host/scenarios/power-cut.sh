# After a power cut the host boots, and no sequence number is reused
# after: reboot
# shellcheck shell=bash
sync
store write /tool/last-write lost
vxs status --json | grep -o '"seq": *[0-9]*' | grep -o -m1 '[0-9]*$' | dd of=/root/seq conv=fsync status=none
#: power-cut
check_unit_owns_daemon
seq=$(vxs git log -1 --format='%(trailers:key=Seq,valueonly)' --grep '^reset')
check 'sequence numbers jump over any lost records' test "$seq" -gt $(($(</root/seq) + 1000000))
check 'the history is intact' vxs fsck
