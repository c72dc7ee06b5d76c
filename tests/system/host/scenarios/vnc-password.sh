# A guest's VNC password appears in no Git object
# after: enable
# shellcheck shell=bash
mv /usr/libexec/xen-qemu-system-i386{.disabled,}
password=Zq7xK2wP
# Debian's QEMU for Xen lacks DES, and refuses to start a VNC server that has a password. The server
# therefore stays off, and the scenario writes the nodes that libxl adds once the server is running.
start_guest desktop "vfb=['vnc=0,vncpasswd=$password']"
id=$(domid desktop)
check 'libxl stores the password' has_value "/local/domain/0/backend/vfb/$id/0/vncpasswd" $password
console=/local/domain/$id/console
store write "$console/vnc-listen" 127.0.0.1 "$console/vnc-port" 5900 "$console/vnc-pass" $password

# Searches all commits, trees, blobs and tags, even unreachable ones.
in_git() {
  vxs git cat-file --batch-all-objects --batch |
    grep --text --count --fixed-strings -- "$1"
}
check_history() { # MARKER
  store write /tool/marker "$1"
  vxs log -n 1 >/dev/null
  check 'the search finds a later value' within 60 in_git "$1"
  check "and the password's node" in_git vnc-pass
  check 'but not the password' equal "$(in_git $password || true)" 0
}
check_history marker-running
run xl destroy desktop
check_history marker-destroyed
check 'the log lacks it too' lacks "$(journalctl --boot --identifier xenstored)" $password
