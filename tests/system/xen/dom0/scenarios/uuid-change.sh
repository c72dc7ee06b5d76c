# Changes the handle (UUID) of a running guest, as xenopsd does after an incoming migration. The
# guest must stay introduced and keep its nodes, permissions, ring and watch. With vxenstored, the
# handle is also changed immediately before a kill -9 and before a live update.
# checks: guest read-allowed
# checks: scan scan-new-handle scan-set-perms scan-introduced scan-same-nodes scan-guest-reads
# checks with vxs: kill9 kill9-new-handle kill9-set-perms kill9-introduced kill9-same-nodes
# checks with vxs: kill9-guest-reads
# checks with vxs: update update-new-handle update-set-perms update-introduced update-same-nodes
# checks with vxs: update-guest-reads
# checks: shut-down gone released backend-gone
# shellcheck shell=dash disable=SC2154

domain() { timeout -s KILL 20 /vxs/domain "$@"; }
has_handle() { xl list -v "$id" | grep -q " $1 "; }
# Lists the guest's nodes, except those below data/, which carry the test's requests and replies.
guest_nodes() { xs ls -fp "$(domain_path "$id")" | grep -v '/data/'; }
same_nodes() { guest_nodes >/tmp/nodes && diff /tmp/before /tmp/nodes; }
# allow_read NAME: creates a node owned by dom0, with the value NAME, that the guest may read.
allow_read() { xs write "/tool/handle/$1" "$1" && xs chmod "/tool/handle/$1" n0 "r$id"; }

# The three test cases. Each takes the new handle. No other command runs between the change and the
# kill or the update, so that the old process has no reason to detect the change.
change_and_destroy_other() {
  write_config other
  xl create -p /tmp/other.cfg && domain set-handle "$id" "$1" && xl destroy other
}
change_and_kill() {
  pid=$(supervised_pid)
  domain set-handle "$id" "$1" && kill -9 "$pid" && restarted
}
change_and_update() {
  pid=$(supervised_pid)
  domain set-handle "$id" "$1" &&
    timeout -s KILL 60 xenstore-control live-update /usr/sbin/vxenstored && restarted
}
restarted() { within 10 not kill -0 "$pid" 2>/dev/null && within 40 daemon_responds; }

# run_case PREFIX FUNCTION UUID: runs one case and checks that the guest is unaffected.
run_case() {
  check "$1" "$2" "$3"
  check "$1-new-handle" has_handle "$3"
  check "$1-set-perms" allow_read "$1"
  check "$1-introduced" domain is-introduced "$id" || return
  check "$1-same-nodes" same_nodes
  # The request depends on the watch that the guest registered at boot, and the reply on its ring.
  # Access to one node was granted before the first change, and to the other after this change.
  check "$1-guest-reads" expect_reply beta "read $1 /tool/handle/old /tool/handle/$1" "old $1"
}

check guest ensure_guest beta /tmp/beta.img || exit
id=$(domid beta)
check read-allowed allow_read old
guest_nodes >/tmp/before

if run_case scan change_and_destroy_other 11111111-1111-4111-8111-111111111111 &&
  [ "$daemon_name" = vxs ]; then
  run_case kill9 change_and_kill 22222222-2222-4222-8222-222222222222 &&
    run_case update change_and_update 33333333-3333-4333-8333-333333333333
fi
xs rm /tool/handle

# The xl process that created the guest cleans up when it receives @releaseDomain.
check shut-down xl shutdown -w "$id"
check gone within 60 domain_gone "$id" || xl destroy "$id"
check released not domain is-introduced "$id"
check backend-gone within 30 not exists "$(domain_path 0)/backend/vbd/$id"
