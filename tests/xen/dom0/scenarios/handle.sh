# The handle (UUID) of a running guest changes, as xenopsd changes it after an incoming migration. The
# guest must stay introduced and keep its nodes, permissions, ring and watch. With vxenstored, the
# handle also changes immediately before a kill -9 and before a live update.
# checks: guest granted
# checks: scan scan-new-handle scan-set-perms scan-introduced scan-same-nodes scan-guest-reads
# checks with vxs: kill9 kill9-new-handle kill9-set-perms kill9-introduced kill9-same-nodes
# checks with vxs: kill9-guest-reads
# checks with vxs: update update-new-handle update-set-perms update-introduced update-same-nodes
# checks with vxs: update-guest-reads
# checks: shut-down gone released back-end-gone
# shellcheck shell=dash disable=SC2154

domain() { timeout -s KILL 20 /vxs/domain "$@"; }
has_handle() { xl list -v "$id" | grep -q " $1 "; }
# The guest's nodes, except for its questions and answers.
nodes() { xs ls -fp "$(tree_of "$id")" | grep -v '/data/'; }
same_nodes() { nodes >/tmp/nodes && diff /tmp/before /tmp/nodes; }
# grant NAME: creates a node of dom0, with the value NAME, and lets the guest read it.
grant() { xs write "/tool/handle/$1" "$1" && xs chmod "/tool/handle/$1" n0 "r$id"; }

# The three cases. Each takes the new handle. No other command runs between the change and the kill
# or the update, so that the old process has no reason to notice the change.
change_and_destroy_other() {
  configure other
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
restarted() { within 10 not kill -0 "$pid" 2>/dev/null && within 40 daemon_answers; }

# survives PREFIX CASE UUID
survives() {
  check "$1" "$2" "$3"
  check "$1-new-handle" has_handle "$3"
  check "$1-set-perms" grant "$1"
  check "$1-introduced" domain is-introduced "$id" || return
  check "$1-same-nodes" same_nodes
  # The question needs the watch that the guest set when it booted, and the answer needs its ring.
  # One permission was granted before the first change, the other after this one.
  check "$1-guest-reads" answers beta "read $1 /tool/handle/old /tool/handle/$1" "old $1"
}

check guest ensure beta /tmp/beta.img || exit
id=$(domid beta)
check granted grant old
nodes >/tmp/before

if survives scan change_and_destroy_other 11111111-1111-4111-8111-111111111111 &&
  [ "$daemon_name" = vxs ]; then
  survives kill9 change_and_kill 22222222-2222-4222-8222-222222222222 &&
    survives update change_and_update 33333333-3333-4333-8333-333333333333
fi
xs rm /tool/handle

# The xl process that created the guest cleans up when it receives @releaseDomain.
check shut-down xl shutdown -w "$id"
check gone within 60 gone "$id" || xl destroy "$id"
check released not domain is-introduced "$id"
check back-end-gone within 30 not exists "$(tree_of 0)/backend/vbd/$id"
