# The machines install Debian's Pacemaker and a fence agent
# after: create
# shellcheck shell=bash
mkdir -p /etc/corosync
{
  # The long timeout allows for a machine that is slow to emulate.
  printf '%s\n' 'totem {' 'version: 2' 'cluster_name: pool' 'token: 10000' '}' \
    'logging {' 'to_syslog: yes' '}' 'quorum {' 'provider: corosync_votequorum' '}' 'nodelist {'
  for name in host-a host-b witness; do
    printf '%s\n' 'node {' "name: $name" "nodeid: $((++id))" "ring0_addr: $(address "$name")" '}'
  done
  echo '}'
} >/etc/corosync/corosync.conf

# ocf:heartbeat:Xen has no option for the transport of `xl migrate`. See migrate_web1.
install /dev/stdin /usr/local/bin/ssh <<'END'
#!/bin/bash
exec 3<>"/dev/tcp/$1/8002"
cat <&3 &
exec cat >&3
END

# A request succeeds only when the scenario removes it, which it does after "#: switch-off".
install /dev/stdin /usr/sbin/fence_scenario <<'END'
#!/bin/sh
while IFS== read -r key value; do
  case $key in action) action=$value ;; nodename) request=/run/cut-power-of-$value ;; esac
done
case $action in
  metadata) echo '<resource-agent name="fence_scenario"><parameters/><actions>
    <action name="off"/><action name="reboot"/><action name="monitor"/></actions></resource-agent>' ;;
  monitor) ;;
  off | reboot) touch "$request" && while [ -e "$request" ]; do sleep 0.5; done ;;
  *) exit 1 ;;
esac
END

# gawk pre-depends on these libraries.
run dpkg --install /srv/pacemaker/lib{mpfr,sigsegv}*.deb
run dpkg --install /srv/pacemaker/*.deb
run systemctl start pacemaker
