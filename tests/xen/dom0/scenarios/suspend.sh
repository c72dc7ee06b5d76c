# A guest is suspended, and resumes as the domain that it was: a checkpoint, or a migration that failed.
# checks: guest suspended-and-resumed same-domain old-watch-fires disk-works
# shellcheck shell=dash

check guest ensure alpha /tmp/alpha.img || exit
id=$(domid alpha)
check suspended-and-resumed xl save -c alpha /tmp/alpha.saved
rm -f /tmp/alpha.saved
check same-domain [ "$(domid alpha)" = "$id" ]
check old-watch-fires answers alpha 'ping 31' pong
check disk-works answers alpha 'disk 31 xvda' 'written by dom0'
