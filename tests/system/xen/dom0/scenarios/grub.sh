# PV GRUB, which has its own Xenstore client, reads a new value after a kill of the daemon and after
# a live update. It then closes its disk through Xenstore, and hands the ring and the disk to Linux.
# checks: created reads killed killed-reads updated updated-reads
# checks: linux-booted linux-replies linux-disk-connected gone
# shellcheck shell=dash disable=SC2154

# The disk is a tar archive, which GRUB reads as a file system.
make_boot_disk() {
  mkdir -p /tmp/grub/boot/grub
  ln /vxs/guest/kernel /vxs/guest/initramfs /tmp/grub/boot
  cat >/tmp/grub/boot/grub/grub.cfg <<END
echo GRUB is ready
read action
while [ "\$action" != boot ]; do
  xen_cat data/message
  read action
done
linux /boot/kernel $guest_arguments probe=off
initrd /boot/initramfs
boot
END
  tar -c -f /tmp/grub.img -C /tmp/grub boot
}
console_shows() { wait_for_text "$(console_log grub)" "$1"; }
create() {
  make_boot_disk
  cat >/tmp/grub.cfg <<END
name = 'grub'
kernel = '/vxs/guest/grub'
memory = 256
disk = [ 'file:/tmp/grub.img,xvda,r' ]
END
  xl create /tmp/grub.cfg && console_shows 'GRUB is ready'
}
type_line() { printf '%s\r' "$1" >"$(xs read "$path/console/tty")"; }
# grub_reads VALUE: the value can reach the console only through GRUB's ring.
grub_reads() { xs write "$path/data/message" "$1" && type_line print && console_shows "$1"; }

destroy_all
# GRUB polls, so the scheduler's rate limit would delay each of its disk requests.
xl sched-credit2 --schedparam --ratelimit_us 0
check created create || exit
id=$(domid grub)
path=$(domain_path "$id")
check reads grub_reads value-at-start || exit
check killed kill_daemon || exit
check killed-reads grub_reads value-after-kill
check updated update_daemon || exit
check updated-reads grub_reads value-after-update

type_line boot
check linux-booted console_shows 'guest ready'
check linux-replies expect_reply grub 'ping 1' pong
# GRUB's frontend never advances beyond Initialised.
check linux-disk-connected within 30 connected "$path/device/vbd/51712"
xl destroy grub
check gone within 30 domain_gone "$id"
rm -r /tmp/grub /tmp/grub.img
xl sched-credit2 --schedparam --ratelimit_us 1000
