# 0.6.0 serves two guests, and continues the history that it wrote for months
# after: boot
# shellcheck shell=bash
run dpkg --install /test/old.deb
remember_programs old
check 'the package is the release' equal "$(vxenstored --version)" 'vxenstored 0.6.0+gc88fb1a44752'
mkdir -p /var/lib/vxenstored /etc/vxenstored
tar -C /var/lib/vxenstored --no-same-owner -xf /test/aged-store.tar
printf '%s\n' '[quota]' 'watches = 777' '[replication]' 'share-history = false' >/etc/vxenstored/vxenstored.toml
run vxenstored-enable
check_version old
start_guest second
check_history_records
remember_history
check 'vxs status finds no problems' vxs status
