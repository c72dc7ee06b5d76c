# Five guests run concurrently. They are started sequentially because the machine has only one CPU.
# checks: created all-listed all-probes-passed all-reply all-gone
# shellcheck shell=dash

guests='g1 g2 g3 g4 g5'
for_each() {
  local guest
  for guest in $guests; do
    "$@" "$guest" || return
  done
}
all_listed() { [ "$(xl list | grep -c '^g[1-5] ')" -eq 5 ]; }
probes_passed() {
  console_contains "$1" '^probe watch-removed ok' && not console_contains "$1" '^probe .*FAILED'
}
responds_to_ping() { expect_reply "$1" "ping $1" pong; }
all_gone() {
  for_each xl destroy && [ "$(xs list /local/domain)" = 0 ]
}

destroy_all
check created for_each create_guest
xl list
check all-listed all_listed
check all-probes-passed for_each probes_passed
check all-reply for_each responds_to_ping
check all-gone all_gone
