# Debian boots until just before Xen's daemons start
# shellcheck shell=bash
mkdir -p /var/log/xen/console /srv/recording/dumps
echo XENCONSOLED_ARGS=--log=guest >>/etc/default/xen
