# The static vxs diagnoses VMs beside both stock daemons, and after a rollback
# after: boot
# shellcheck shell=bash disable=SC2154  # stock-lib.sh sets the variables
check 'vxs is not installed' not command -v vxs
install /test/vxs-static /usr/local/sbin/vxs-static
cat >/root/stock-lib.sh <<'END'
# ask ARGUMENT...: runs the static vxs without other programs. Sets $answer, $notes and $status.
ask() {
  echo "\$ vxs $*"
  status=0
  answer=$(env -i /usr/local/sbin/vxs-static "$@" 2>/root/notes) || status=$?
  notes=$(</root/notes)
  printf '%s\n' "$notes" "$answer"
}
check_source() { # REGEX
  check 'the only note names the source' equal "$(wc -l <<<"$notes")" 1
  check "it is: $1" matches "$notes" "^vxs: note: $1"
}
check_diagnosis() {
  check 'the verdict is a failure' equal "$status" 1
  check 'the cause is the bridge' matches "$answer" xenbr7
}
fail_to_start() {
  define_guest broken "vif=['bridge=xenbr7']"
  check 'a VM fails to start' not xl create --quiet /etc/xen/broken.cfg
}
check_report() { # VM
  ask report "$1" --keep errors -o /root/report.tar.gz
  check 'vxs writes a report' equal "$status" 0
  ask -R /root/report.tar.gz why vm-1
  check_diagnosis
}
check_no_file_is_left() {
  check 'no file is left' equal "$(find /tmp /run /var/lib -name 'vxs-*' -o -name 'vxenstored*')" ''
}
END
# shellcheck source=/dev/null
. /root/stock-lib.sh

fail_to_start
ask why broken
check_source 'using /var/log/xen/xenstored-access.log, an oxenstored access log'
check_diagnosis
ask why keep
check 'the other VM is healthy' equal "$status" 0
check_report broken
check_no_file_is_left
check_undisturbed

xl destroy keep
cat >>/etc/default/xen <<END
XENSTORED=$(echo /usr/lib/xen-*/bin/xenstored)
XENSTORED_ARGS='-T /var/log/xen/xenstored-trace.log'
END
#: reboot
# shellcheck source=/dev/null
. /root/stock-lib.sh
check 'C xenstored is running' matches "$(running_program)" /xenstored$
start_guest web
ask why web
check_source "using the daemon's present tree"
check 'the VM is healthy' equal "$status" 0
check 'a device fails to attach' not xl network-attach web bridge=xenbr7
ask why web
check_diagnosis
check_report web

fail_to_start
ask why broken
check 'neither the trace nor the old access log is used' equal "$status" 5
ask -R /var/log/xen/xenstored-trace.log why broken
check_source 'using .* a C xenstored trace log.*guests can forge'
check_diagnosis
check_no_file_is_left

run dpkg --install /test/vxenstored.deb
ask vms
check_source "using the daemon's present tree"
sed -i '/^XENSTORED/d' /etc/default/xen
run vxenstored-enable
ask vms
check 'vxenstored needs no note' equal "$status $notes" '0 '
run vxenstored-disable
store write /tool/present 1
ask read /tool/present
check 'the history is still used, so the answer is unknown' equal "$status" 5
check 'a note says when it ends' matches "$notes" 'the history ends at .*another daemon is serving'
read -ra present < <(sed -n "s/.*run 'vxs \(.*\) why'$/\1/p" <<<"$notes")
ask "${present[@]}" read /tool/present
check 'the suggested source shows the present' equal "$answer" 1
