# Recognises how the host starts Xenstore. vxenstored-enable and launch source this file, so that they
# agree on it.
# shellcheck shell=sh disable=SC2034

vxenstored=/usr/sbin/vxenstored
xen_launcher=/etc/xen/scripts/launch-xenstore

is_dom0() { grep -qs control_d /proc/xen/capabilities; }

xen_version() {
  { read -r major </sys/hypervisor/version/major && read -r minor </sys/hypervisor/version/minor; } 2>/dev/null &&
    echo "$major.$minor"
}

# Prints the directory of Debian's programs for the running Xen, or else for the newest one.
find_debian_bin() {
  version=$(xen_version) || for program in /usr/lib/xen-*/bin/xenstored; do
    version=${program#/usr/lib/xen-} version=${version%%/*}
  done
  echo "/usr/lib/xen-$version/bin"
}

# Prints the settings file of Xen's own launcher, whose directory is chosen when Xen is built.
find_xencommons() {
  found=
  for file in /etc/sysconfig/xencommons /etc/default/xencommons; do
    [ -e $file ] || continue
    if [ -z "$found" ] || grep -qsF $file $xen_launcher; then found=$file; fi
  done
  echo "$found"
}

# Debian's init script outlives its package, and does nothing under a Xen that Debian did not package.
does_debian_start_xen() {
  [ -x /etc/init.d/xen ] && [ -e "$debian_bin/xenstored" ] &&
    [ "$(readlink /etc/systemd/system/xen.service)" != /dev/null ] || return
  set -- /etc/rc2.d/S??xen
  [ -e "$1" ] || [ ! -d /etc/rc2.d ]
}

# Sets $host to "debian" if Debian's init script starts Xenstore, and otherwise to "other". Xen's own
# launcher does so in other distributions and in a build from source.
recognise_host() {
  debian_bin=$(find_debian_bin) settings=$(find_xencommons)
  if [ -e /etc/init.d/xen ] && { [ -z "$settings" ] || does_debian_start_xen; }; then
    host=debian pid_file=/run/xenstore.pid settings=/etc/default/xen
  else
    host=other pid_file=/run/xen/xenstored.pid settings=${settings:-/etc/sysconfig/xencommons}
  fi
}

# Uses a subshell, so that the file cannot change the environment of the daemon.
# shellcheck disable=SC1090
setting() { # NAME [FILE]
  (set +u; [ ! -e "${2:-$settings}" ] || . "${2:-$settings}" >/dev/null 2>&1; eval "printf '%s\n' \"\${$1:-}\"")
}

# Prints the directory into which Xen was installed.
xen_directory() { setting "$1" /etc/xen/scripts/hotplugpath.sh; } # bindir|sbindir

# openSUSE leaves XENSTORETYPE empty, and changes the default in the launcher.
boots_with_domain() {
  [ $host = other ] &&
    [ "$(setting XENSTORETYPE | grep . || sed -n 's/.*&& *XENSTORETYPE=//p' $xen_launcher 2>/dev/null)" = domain ]
}

# Debian's /usr/sbin/xenstored and others only run the program of the same name in $debian_bin.
unwrap() { # PROGRAM
  case $(readlink "$1") in */xen-utils-wrapper) echo "$debian_bin/${1##*/}" ;; *) echo "$1" ;; esac
}

is_vxenstored() { [ -n "$1" ] && [ "$(readlink -f "$1")" = "$(readlink -f $vxenstored)" ]; } # PROGRAM

# Prints the daemon that the host's launcher would start, or nothing if that is unknown.
boot_program() {
  program=$(setting XENSTORED)
  case $host,$program in
    debian,) [ -x "$debian_bin/oxenstored" ] && program=$debian_bin/oxenstored || program=$debian_bin/xenstored ;;
    other,) program=$(sed -n '/^XENSTORED=/{s///p;q;}' $xen_launcher 2>/dev/null) ;;
  esac
  unwrap "$program"
}

boots_with_vxenstored() { ! boots_with_domain && is_vxenstored "$(boot_program)"; }

recognise_host
