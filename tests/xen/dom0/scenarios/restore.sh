# A guest is saved to a file and comes back as another domain. Its kernel sets its watches anew, and
# its drivers connect again.
# checks: guest saved gone restored another-domain old-watch-fires disk-connected disk-works
# shellcheck shell=dash

check guest ensure alpha /tmp/alpha.img || exit
old=$(domid alpha)
check saved xl save alpha /tmp/alpha.saved || exit
check gone within 30 gone "$old"
check restored xl restore /tmp/alpha.saved || exit
rm /tmp/alpha.saved
id=$(domid alpha)
check another-domain [ "$id" -gt "$old" ]
check old-watch-fires answers alpha 'ping 32' pong
check disk-connected within 60 connected "$(tree_of "$id")/device/vbd/51712"
check disk-works answers alpha 'disk 32 xvda' 'written by dom0'
