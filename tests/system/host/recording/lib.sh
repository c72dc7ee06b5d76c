# Helpers for the recorded cases, in addition to ../lib.sh. Runs in dom0.
# Starting a process is slow under emulation, so the polling loops use only shell built-ins.
# shellcheck shell=bash
# shellcheck source=tests/system/host/lib.sh
. /test/host-lib.sh

out=/srv/recording
[ -p /run/idle ] || mkfifo /run/idle

# ---- The recording ----

finish_boot() {
  systemctl start multi-user.target
  modprobe -a loop xen-blkback xen-netback
  check_no_failed_units
}

# cases FUNCTION...: runs each case. A case that fails spoils the recording, but the others still run.
cases() {
  local name
  for name; do
    echo "---- $name"
    : >/run/last-failure
    (
      trap '[ $? = 0 ] || { echo "$name" >>$out/failed; describe_host; }' EXIT
      "$name"
    ) &
    wait $! || true
    pause 5
  done
}

describe_host() {
  xl list
  find /var/log/xen/console -type f -mmin -2 -exec tail -v -n 8 {} +
}

# mark LABEL VM: a user runs `vxs why VM` now. expected.tsv has the truth for each label.
mark() {
  local id=-
  remember_domid "$2"
  [ ! -s "/srv/$2.domid" ] || id=$(<"/srv/$2.domid")
  printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$id" "${EPOCHREALTIME/./}" >>$out/marks
  echo "mark: $1 $2 $id"
  check_reason "$1" "$2"
}
# check_reason LABEL VM: the place that `vxs why` names contains the reason; see reasons.tsv.
check_reason() {
  local label place reason file
  while IFS=$'\t' read -r label place reason; do
    [ "$label" = "$1" ] || continue
    case $place in
      "xl's output") file=/run/last-failure ;;
      'the system log') file=/run/system-log && journalctl --boot --output cat >$file ;;
      /var/log/xen/console) file=$place/guest-$2.log ;;
      *) file=$place ;;
    esac
    check "$place contains '$reason'" file_matches "$file" "$reason"
  done </test/reasons.tsv
}
remember_domid() {
  local id
  if id=$(command xl domid "$1" 2>/dev/null); then echo "$id" >"/srv/$1.domid"; fi
}

# dump LABEL: saves the two listings that a maintainer would ask for.
dump() {
  xenstore-ls -f >"$out/dumps/$1.f"
  xenstore-ls -fp >"$out/dumps/$1.fp"
}

finish_recording() {
  pause 2
  if [ -e /var/lib/vxenstored/history.git ]; then
    vxs log -n 1 >/dev/null # Publishes the latest commits.
    cp -r /var/lib/vxenstored/history.git $out
  elif [ -e /var/log/xen/xenstored-trace.log ]; then
    cp /var/log/xen/xenstored-trace.log $out/log
  else
    # The oldest of the rotated files has the highest number.
    printf '%s\n' /var/log/xen/xenstored-access.log* | sort -rV | xargs cat >$out/log
  fi
  mkdir $out/xen-logs
  cp -r /var/log/xen/{console,x[l]-*,q[e]mu-*,xen-hotplu[g].log} /var/log/libvirt/libxl \
    $out/xen-logs 2>/dev/null || true
  xl dmesg >$out/xen-logs/hypervisor.log
}

# ---- Waiting ----

pause() { read -rt "$1" <>/run/idle || true; } # SECONDS

# await SECONDS COMMAND...: like `within`, at a shorter interval.
await() {
  local deadline=$((SECONDS + $1))
  until "${@:2}"; do
    ((SECONDS < deadline)) || { echo "timed out after $1 s: ${*:2}" && return 1; }
    pause 0.5
  done
}
file_matches() { [ -e "$1" ] && [[ $(<"$1") =~ $2 ]]; } # FILE REGEX

# ---- xl ----

xl() { command xl "$@"; }
store() { "xenstore-$1" "${@:2}"; }

# reports REGEX COMMAND...: the command's output must match REGEX. Sets $output and $status.
reports() {
  local file=/run/output.$BASHPID
  status=0
  echo "\$ ${*:2}"
  "${@:2}" >"$file" 2>&1 || status=$?
  output=$(<"$file")
  echo "$output"
  echo "$output" >/run/last-failure
  check "it reports '$1'" matches "$output" "$1"
}
# fails REGEX COMMAND...: the command must fail, for the reason that REGEX describes.
fails() {
  reports "$@"
  check 'the command fails' test "$status" != 0
}

# initramfs FILE BOOT_SCRIPT [ARCHIVE...]: the guest runs BOOT_SCRIPT; see guest-init.
initramfs() {
  echo "$2" >/test/boot.sh
  [ -e /test/init ] || ln /test/guest-init /test/init
  { cat /srv/guest/initrd "${@:3}" && cpio --quiet -D /test -o -H newc <<<$'init\nboot.sh'; } >"$1"
}

# define VM [XL_SETTING...]: a PV guest without devices. If $boot is set, the guest runs that script
# instead of loading its drivers.
define() {
  local initrd=/srv/initrd
  if [ -n "${boot-}" ]; then
    initrd=/srv/$1.initrd
    initramfs "$initrd" "$boot" ${archive:+"$archive"}
  elif [ ! -e $initrd ]; then
    initramfs $initrd load_drivers
  fi
  printf '%s\n' "name='$1'" "type='pv'" memory=160 "kernel='/srv/guest/vmlinux'" "ramdisk='$initrd'" \
    "extra='console=hvc0 quiet mitigations=off nokaslr cryptomgr.notests'" "${@:2}" >"/etc/xen/$1.cfg"
}
# Values for the settings of `define`.
# shellcheck disable=SC2034  # used in groups/
vif="vif=['bridge=xenbr0']"
image() { truncate --size 16M "/srv/$1.img" && echo "/srv/$1.img"; } # NAME
disk() { echo "disk=['$(image "$1"),raw,xvda,rw']"; }                # NAME

# hotplug_script NAME COMMAND: a vif script that runs COMMAND to bring an interface online.
hotplug_script() {
  # shellcheck disable=SC2016  # expanded by the script
  printf '#!/bin/sh\n[ "$1" = online ] || exit 0\n%s\n' "$2" | install /dev/stdin "/etc/xen/scripts/$1"
}

create() { # VM [XL_OPTION...]
  clear_console "$1"
  run xl create --quiet "${@:2}" "/etc/xen/$1.cfg"
  remember_domid "$1"
}
create_fails() { # VM REGEX
  fails "$2" xl create "/etc/xen/$1.cfg"
  if [[ $output =~ Domain\ ([0-9]+): ]]; then echo "${BASH_REMATCH[1]}" >"/srv/$1.domid"; fi
  pause 1
}
# start VM [XL_SETTING...]: defines and creates the guest, and waits until it has booted.
start() {
  define "$@"
  create "$1"
  await_boot "$1"
}
destroy() {
  run xl destroy "$1"
  pause 1
}
shut_down() {
  run xl shutdown "$1"
  await_removal "$1"
}
# await_removal VM: waits until xl's background process has destroyed the domain and exited.
await_removal() {
  await 120 file_matches "/var/log/xen/xl-$1.log" 'Done. Exiting now'
  pause 1
}

# frontend VM DEVICE, backend VM DEVICE: print the directory of a device such as vif/0.
frontend() { echo "/local/domain/$(<"/srv/$1.domid")/device/$2"; }
backend() { store read "$(frontend "$1" "$2")/backend"; }
# shellcheck disable=SC2034  # used in groups/
xvda=vbd/51712 xvdb=vbd/51728 xvdc=vbd/51744
# check_state VM DEVICE FRONTEND_STATE BACKEND_STATE
check_state() {
  local directories
  directories=("$(frontend "$1" "$2")" "$(backend "$1" "$2")")
  check "$2 of $1 is in states $3 and $4" await 30 has_states "$3"$'\n'"$4" "${directories[@]}"
}
has_states() { [ "$(store read "$2/state" "$3/state")" = "$1" ]; }
check_connected() { # VM DEVICE...
  local device
  for device in "${@:2}"; do check_state "$1" "$device" 4 4; done
}

# ---- The guest's console ----

clear_console() { : >"/var/log/xen/console/guest-$1.log"; }
await_console() { await "${3:-120}" file_matches "/var/log/xen/console/guest-$1.log" "$2"; } # VM REGEX [SECONDS]
await_boot() {
  await_console "$1" @ready
  pause 1
}
# send VM COMMAND: the guest starts the command.
send() {
  echo "$1\$ $2"
  clear_console "$1"
  remember_domid "$1"
  echo "$2" >"$(store read "/local/domain/$(<"/srv/$1.domid")/console/tty")"
}
# guest VM COMMAND: the guest runs the command, which must succeed.
guest() {
  send "$@"
  await_console "$1" '@status [0-9]+'
  output=$(<"/var/log/xen/console/guest-$1.log")
  echo "$output"
  [[ $output == *'@status 0'* ]]
}

# ---- Driver domains and QEMU ----

# start_driver_domain VM: a guest with backend drivers; see load_backends in guest-init.
start_driver_domain() {
  archive=/srv/guest/driver-domain boot=load_backends start "$1" driver_domain=1 memory=256
}
vif_in() { echo "vif=['bridge=${2:-xenbr1},backend=$1']"; } # DRIVER_DOMAIN [BRIDGE]

install_qemu() { mv /usr/libexec/xen-qemu-system-i386{.disabled,}; }
