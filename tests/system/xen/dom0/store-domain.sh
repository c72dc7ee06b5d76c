# Helpers for the Xenstore domain. They use its console shell, as an operator does with `xl
# console`.
# shellcheck shell=dash

store_domid() { xs read /tool/xenstored/domid; }
console_since() { tail -c "+$(($1 + 1))" "$(console_log Xenstore)" | tr -d '\r'; }
command_finished() { console_since "$1" | grep -q '^@status [0-9]*$'; }

# in_domain COMMAND: runs a shell command in the Xenstore domain, prints its output and returns its
# status.
in_domain() {
  local offset tty
  tty=$(xs read "$(domain_path "$(store_domid)")/console/tty") || return
  offset=$(wc -c <"$(console_log Xenstore)")
  echo "($1) >/tmp/out 2>&1; s=\$?; echo; echo @output; cat /tmp/out; echo @status \$s" >"$tty"
  within 60 command_finished "$offset" || {
    echo "timed out waiting for '$1' in the Xenstore domain" >&2
    return 1
  }
  console_since "$offset" | sed -n '/^@output$/,/^@status /{/^@/!p}'
  return "$(console_since "$offset" | sed -n 's/^@status //p')"
}

# domain_prints COMMAND PATTERN: checks that the command succeeds and that its output matches.
domain_prints() {
  local status=0
  in_domain "$1" >/tmp/domain-output || status=$?
  cat /tmp/domain-output
  [ "$status" -eq 0 ] && grep -q "$2" /tmp/domain-output
}
