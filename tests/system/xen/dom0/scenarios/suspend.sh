# Suspends a guest and resumes it with the same domid, as after a checkpoint or a failed migration.
# checks: guest suspended-and-resumed same-domid old-watch-fires disk-works
# shellcheck shell=dash

check guest ensure_guest alpha /tmp/alpha.img || exit
id=$(domid alpha)
check suspended-and-resumed xl save -c alpha /tmp/alpha.saved
rm -f /tmp/alpha.saved
check same-domid [ "$(domid alpha)" = "$id" ]
check old-watch-fires expect_reply alpha 'ping 31' pong
check disk-works expect_reply alpha 'disk 31 xvda' 'written by dom0'
