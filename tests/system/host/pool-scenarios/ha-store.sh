# The HA store needs no configuration, and survives the loss of its leader
# after: create
# shellcheck shell=bash
#: on host-a
run systemctl start vxenstored-ha
XENSTORED_PATH=/run/vxenstored-ha/socket check 'the leader serves' within 90 store write /a 1
check_users "$(</run/vxenstored-ha/pid)"

#: on host-b
run systemctl start vxenstored-ha
XENSTORED_PATH=/run/vxenstored-ha/socket check 'the standby forwards' within 90 store write /a 2

#: on host-a
#: switch-off
#: on host-b
XENSTORED_PATH=/run/vxenstored-ha/socket check 'the standby takes over' within 90 has_value /a 2
check 'its history has the writes of the dead leader' \
  within 60 prints 'write /a 1.{1,3}2 .*create /a 1' vxs --state-dir /var/lib/vxenstored-ha log /a
