# A guest's virtual disk connects at both ends and transfers data in both directions.
# checks: guest frontend-connected backend-connected guest-reads-dom0 dom0-reads-guest
# shellcheck shell=dash

check guest ensure_guest alpha /tmp/alpha.img
id=$(domid alpha)
check frontend-connected within 60 connected "$(domain_path "$id")/device/vbd/51712"
check backend-connected within 60 connected "$(domain_path 0)/backend/vbd/$id/51712"
check guest-reads-dom0 expect_reply alpha 'disk 1 xvda' 'written by dom0'
check dom0-reads-guest within 10 disk_contains /tmp/alpha.img 'written by the guest'
