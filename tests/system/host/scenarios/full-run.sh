# Writes succeed and a VM starts while another service has filled /run
# after: enable
# shellcheck shell=bash
is_full() { equal "$(stat --file-system --format %a /run)" 0; }
# Repeated, in case the daemon or another service has freed some space.
fill_run() {
  cat /dev/zero >>/run/filler 2>/dev/null || true
  is_full
}

# 2 MB of writes, which do not grow the store after the first round.
write_rounds() {
  local round key value pairs
  for round in {1..10}; do
    printf -v value %02000d "$round"
    pairs=()
    for key in {1..100}; do pairs+=("/tool/full/$key" "$value"); done
    store write "${pairs[@]}" || return
  done
}

check '/run is full' fill_run
check 'writes succeed' write_rounds
check '/run is full' fill_run
start_guest web
check 'the older guest responds' guest_responds keep

rm /run/filler
check_undisturbed
check 'the history records the start' within 60 eval 'vxs vms | grep -E "^web .* running( .via .*)?$"'
check 'and has no gap' lacks "$(vxs log -n 0)" 'gap|missing'
