# `vxs log` shows the changes to the nodes of a destroyed guest, newest first, and attributes each
# change to the right domain.
# checks: guest-destroyed log-printed created written-by-dom0 written-by-guest removed in-order confined
# shellcheck shell=dash

log_contains() { grep -q "^$1\$" /tmp/history; }
# Writes a line "DOMAIN SIGN PATH" to /tmp/history for each node that was created (+), written (~)
# or removed (-). Fails until the guest's removal appears; the history lags by about a second.
log_has_removal() {
  : >/tmp/errors
  for author in 0 "$id"; do
    vxs log --by "dom$author" -p "$path" 2>>/tmp/errors |
      sed -n "s/^    \([-+~]\) \([^ :]*\).*/dom$author \1 \2/p"
  done >/tmp/history
  log_contains "dom0 - $path"
}
wait_for_log() {
  within 20 log_has_removal || {
    cat /tmp/errors
    return 1
  }
}
created_before_removed() {
  [ "$(grep -E "^dom0 [-+] $path\$" /tmp/history | tr '\n' ' ')" = "dom0 - $path dom0 + $path " ]
}

# Needed only if no earlier scenario destroyed a guest. In a full run, the guest from kill9 is used,
# so the log spans a daemon crash.
create_and_destroy() {
  ensure_guest alpha || return
  id=$(domid alpha)
  expect_reply alpha 'ping 9' pong && xl destroy alpha && within 30 domain_gone "$id"
}

check guest-destroyed eval '[ -s /tmp/last-destroyed ] || create_and_destroy'
id=$(cat /tmp/last-destroyed)
path=$(domain_path "$id")
check log-printed wait_for_log
check created log_contains "dom0 + $path/name"
check written-by-dom0 log_contains "dom0 [+~] $path/data/request"
check written-by-guest log_contains "dom$id [+~] $path/data/reply"
check removed log_contains "dom0 - $path"
check in-order created_before_removed
vxs log "$path" | send_text history

both_confined() { [ "$(vxs status | grep -c 'no-capabilities no-new-privs seccomp landlock')" = 2 ]; }
check confined both_confined
