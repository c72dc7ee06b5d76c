# The boot continues with C xenstored and its trace log
# after: early
# shellcheck shell=bash
cat >>/etc/default/xen <<END
XENSTORED=$(echo /usr/lib/xen-*/bin/xenstored)
XENSTORED_ARGS='-T /var/log/xen/xenstored-trace.log'
END
finish_boot
check 'C xenstored is running' matches "$(running_program)" /xenstored$
