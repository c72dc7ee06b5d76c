# Runs pairs of xl commands concurrently and reports each outcome. The second command runs just
# before a commit of the first (hold-commit.c), and the pair is repeated for each of those commits.
# tests/system/xen/xl-pairs compares the outcomes under the three daemons.
# checks: create rename attach detach destroy
# shellcheck shell=dash

disk() { echo "vdev=$1,script=/vxs/hotplug,target=/tmp/disk-$2"; }
create() { # NAME [SETTING]
  $xl create -q -p -e /dev/null "name='$1'" "kernel='/vxs/empty-kernel'" memory=16 ${2:+"$2"}
}

run() { # ACTION:VM[:ARGUMENT]
  local IFS=:
  # shellcheck disable=SC2086
  set -- $1
  unset IFS
  case $1 in
    create) create "$2" "disk=['$(disk xvda "$2")']" ;;
    rename) $xl rename "$2" "$3" ;;
    attach) $xl block-attach "$2" "$(disk "$3" "$role")" ;;
    detach) $xl block-detach "$2" "$3" ;;
    destroy) $xl destroy "$2" ;;
  esac
}
run_first() { # COMMAND COMMIT
  local role=first xl="env LD_PRELOAD=/vxs/hold-commit HOLD_COMMIT=$2 $xl"
  run "$1"
}

# The VMs "old" and "other" exist beforehand if the commands refer to them.
set_up() { # COMMANDS
  rm -f /tmp/pair/second-done
  : >/tmp/pair/commits
  : >/tmp/pair/conflict
  case $1 in *:other*) create other || return ;; esac
  case $1 in *:old*) ;; *) return 0 ;; esac
  # Close the frontend for the paused guest, so that a detachment does not wait for its timeout.
  run create:old && xenstore-write "/local/domain/$($xl domid old)/device/vbd/51712/state" 6
}

# Reports the domains and the nodes that identify VMs and disks, and then removes them.
report_and_clean_up() {
  local id
  $xl list | awk 'NR > 2 { print "domain", $2, $1 }' >/tmp/pair/domains
  xenstore-ls -f >/tmp/pair/nodes
  grep -hE '^domain|^/(local/domain|libxl)/[0-9]+ |/name |/vbd/.*/(params|backend|online) ' \
    /tmp/pair/domains /tmp/pair/nodes | send_text xl-pairs
  while read -r _ id _; do $xl destroy "$id"; done </tmp/pair/domains
  # shellcheck disable=SC2046
  xenstore-rm /local/domain/0/backend \
    $(grep -oE '^/((local/domain|libxl)/[1-9][0-9]*|vm/[^/ ]+) ' /tmp/pair/nodes)
}

race() { # FIRST SECOND COMMIT
  local first=ok second=ok conflict=no
  set_up "$1 $2" || return
  (
    trap ': >/tmp/pair/second-done' EXIT
    read -r _ </tmp/pair/start-second
    role=second run "$2"
  ) &
  run_first "$1" "$3" || first=failed
  wait $! || second=failed
  [ ! -s /tmp/pair/conflict ] || conflict=yes
  echo "pair $1 $2 $3 $first $second $conflict" | send_text xl-pairs
  report_and_clean_up
}

race_with_each() { # FIRST SECOND...
  local command=$1 other commits commit
  shift
  set_up "$command" && run_first "$command" 0 || return
  commits=$(wc -l </tmp/pair/commits)
  [ "$commits" -gt 0 ] && report_and_clean_up >/dev/null || return
  for other; do
    for commit in $(seq "$commits"); do race "$command" "$other" "$commit" || return; done
  done
}

xl=/usr/sbin/xl
mkdir /tmp/pair
mkfifo /tmp/pair/start-second
for name in old new unrelated first second; do
  make_disk "/tmp/$name.img"
  ln -s "$(/usr/sbin/losetup -f --show "/tmp/$name.img")" "/tmp/disk-$name"
done

check rename race_with_each rename:old:new create:new rename:other:new rename:old:renamed \
  attach:old:xvdb detach:old:xvda destroy:old
check attach race_with_each attach:old:xvdb create:unrelated rename:old:new attach:old:xvdb \
  attach:old:xvdc detach:old:xvda destroy:old
check detach race_with_each detach:old:xvda create:unrelated rename:old:new attach:old:xvda \
  attach:old:xvdb detach:old:xvda destroy:old
check destroy race_with_each destroy:old create:old rename:old:new attach:old:xvdb \
  detach:old:xvda destroy:old
check create race_with_each create:new create:new create:unrelated rename:other:new \
  attach:new:xvdb detach:new:xvda destroy:new
