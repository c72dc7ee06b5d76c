# A guest's VNC password appears in no Git object
# after: enable
mv /usr/libexec/xen-qemu-system-i386{.disabled,}
password=Zq7xK2wP
start_guest desktop "vfb=['vnc=1,vnclisten=127.0.0.1,vncpasswd=$password']"
id=$(domid desktop)
check 'libxl stores the password for viewers' has_value "/local/domain/$id/console/vnc-pass" $password
check 'and in the backend' has_value "/local/domain/0/backend/vfb/$id/0/vncpasswd" $password

# Searches all commits, trees, blobs and tags, even unreachable ones.
in_git() {
  git -C /var/lib/vxenstored/history.git cat-file --batch-all-objects --batch |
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
