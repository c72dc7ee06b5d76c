# Saves a guest to a file and restores it with a new domid. Its kernel registers its watches again,
# and its drivers reconnect.
# checks: guest saved gone restored new-domid old-watch-fires disk-connected disk-works
# shellcheck shell=dash

check guest ensure_guest alpha /tmp/alpha.img || exit
old_id=$(domid alpha)
check saved xl save alpha /tmp/alpha.saved || exit
check gone within 30 domain_gone "$old_id"
check restored xl restore /tmp/alpha.saved || exit
rm /tmp/alpha.saved
id=$(domid alpha)
check new-domid [ "$id" -gt "$old_id" ]
check old-watch-fires expect_reply alpha 'ping 32' pong
check disk-connected within 60 connected "$(domain_path "$id")/device/vbd/51712"
check disk-works expect_reply alpha 'disk 32 xvda' 'written by dom0'
