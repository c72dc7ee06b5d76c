# Failures whose reasons are in different places; see tests/recordings/reasons.tsv
# daemons: vxenstored
# shellcheck shell=bash

script_missing() {
  define vm110 "vif=['bridge=xenbr0,script=vif-site3']"
  create_fails vm110 'unable to add vif devices'
  check 'xl has written no log' not test -e /var/log/xen/xl-vm110.log
  mark script-missing.failed vm110
}

# Xen's script library reports only "error detected", and redirects the command's message.
script_command_fails() {
  hotplug_script vif-site4 \
    "exec bash -c '. /etc/xen/scripts/xen-hotplug-common.sh; ip link set site0 up' \$0"
  define vm111 "vif=['bridge=xenbr0,script=vif-site4']"
  create_fails vm111 'error detected'
  mark script-command-fails.failed vm111
}

# xl's background process creates the second domain, and has no terminal.
restart_fails() {
  ln -s /srv/guest/vmlinux /srv/vm112.kernel
  start vm112 "kernel='/srv/vm112.kernel'"
  pause 60
  rm /srv/vm112.kernel /srv/vm112.domid
  run xl reboot vm112
  pause 10
  await 120 not pgrep -f 'xl create .*/vm112.cfg'
  mark restart-fails.failed vm112
}

cases script_missing script_command_fails restart_fails
