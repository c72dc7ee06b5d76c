# Parallel xl commands and scripts: merges, conflicts, retries and three bugs
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154,SC2016  # ../lib.sh defines the variables; scripts expand theirs

# together COMMAND_LINE...: runs the commands in parallel. The host has one CPU, on which a
# transaction would usually finish within its time slice. Real-time clients outrank the daemon, so
# their requests alternate as they do on several CPUs.
together() {
  printf '$ %s &\n' "$@"
  chrt --fifo 1 bash -ec 'for line; do $line & pids+=($!); done
    for pid in "${pids[@]}"; do wait "$pid"; done' bash "$@"
  pause 1
}
site_script() { printf '#!/bin/sh -e\n%s\n' "$2" | install /dev/stdin "/usr/bin/$1"; } # NAME TEXT
domain_path() { echo "/local/domain/$(<"/srv/$1.domid")"; }                            # VM
# history_has COUNT REGEX: at least COUNT commit messages match.
history_has() { (($(vxs git rev-list --count --all --grep="$2") >= $1)); }

# The cases share three VMs. Only web1 boots, which saves emulation time.
parallel_start() {
  local vm
  define web1 "$(disk web1)" "$vif"
  define web2 "$(disk web2)" "$vif"
  define db1 "$(disk db1)" "$vif" vcpus=2 maxvcpus=8
  together 'xl create --quiet -p /etc/xen/'{web1,web2,db1}.cfg
  for vm in web1 web2 db1; do remember_domid $vm; done
  run xl unpause web1
  await_boot web1
  check_connected web1 "$xvda" vif/0
}

# The script watches the frontend, but vif-bridge writes hotplug-status in the backend.
misplaced_watch() {
  site_script vif-monitor 'xenstore-watch -n 2 "$1/hotplug-status"; echo connected'
  vif-monitor "$(frontend web1 vif/1)" >/run/vif-monitor.log &
  pause 2
  together 'xl network-attach '{web1,web2,db1}' bridge=xenbr0'
  check_connected web1 vif/1
  check 'the script is still waiting' not file_matches /run/vif-monitor.log connected
  check 'transactions were merged' history_has 2 '^merge transaction .* add vif1'
  mark parallel-attach.attached web1
}

# xl writes the availability of every vCPU without reading it. The script's reads delay its write
# until xl's transaction is open.
lost_update() {
  site_script cpu-limit 'for cpu in 0 1 2 3; do xenstore-read "$1/cpu/$cpu/availability"; done
    xenstore-write "$1/cpu/1/availability" offline'
  together 'xl vcpu-set --ignore-host db1 3' "cpu-limit $(domain_path db1)"
  check "the script's write is lost" has_value "$(domain_path db1)/cpu/1/availability" online
  check 'xl overwrote it' history_has 1 '^Overwrote: .*/cpu/1/availability'
}

# xl reads memory/target in its transaction, and retries until the script stops changing it.
retry_storm() {
  site_script balloond 'for step in $(seq 8); do
      limit=$(xenstore-read "$1/memory/static-max")
      target=$(xenstore-read "$1/memory/target")
      [ "$target" -gt "$limit" ] || xenstore-write "$1/memory/target" $((target - 1024))
    done'
  together 'xl mem-set web2 128' "balloond $(domain_path web2)"
  check 'xl retried' history_has 4 '^Conflicts-With: .*/memory/target'
}

# To remove empty directories, xl lists backend/TYPE, from which the other xl removes an entry.
parallel_destroy() {
  together 'xl destroy '{web2,db1}
  check 'the removals conflicted' history_has 1 '^Conflicts-With: .*request=DIRECTORY'
}

cases parallel_start misplaced_watch lost_update retry_storm parallel_destroy
