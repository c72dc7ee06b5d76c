# A healthy VM and the most common failures, with every daemon
# daemons: vxenstored oxenstored xenstored-4.17 xenstored-4.20
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

healthy() {
  define vm01 "$(disk vm01)" "$vif"
  create vm01
  mark healthy.booting vm01
  await_boot vm01
  check_connected vm01 "$xvda" vif/0
  mark healthy.running vm01
  dump healthy.running
}

missing_bridge() {
  define vm02 "$(disk vm02)" "vif=['bridge=xenbr7']"
  create_fails vm02 'Could not find bridge device xenbr7'
  mark missing-bridge.failed vm02
}

missing_image() {
  define vm03 "disk=['/srv/vm03.img,raw,xvda,rw']" "$vif"
  create_fails vm03 'failed to stat: /srv/vm03.img'
  mark missing-image.failed vm03
}

script_exits() {
  hotplug_script vif-site1 'exit 1'
  define vm04 "vif=['bridge=xenbr0,script=vif-site1']"
  create_fails vm04 'vif-site1 online .* exited with error status 1'
  mark script-exits.failed vm04
}

script_hangs() {
  hotplug_script vif-site2 'touch /run/script-started; exec sleep 600'
  define vm05 "vif=['bridge=xenbr0,script=vif-site2']"
  create_fails vm05 'killing execution of .*vif-site2 online because of timeout' &
  await 60 test -e /run/script-started
  pause 3
  mark script-hangs.waiting vm05
  dump script-hangs.waiting
  wait $!
  mark script-hangs.failed vm05
}

clean_shutdown() {
  mark healthy.later vm01
  shut_down vm01
  mark healthy.stopped vm01
}

cases healthy missing_bridge missing_image script_exits script_hangs clean_shutdown
