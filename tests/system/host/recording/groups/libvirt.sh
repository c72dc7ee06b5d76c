# VMs that libvirt manages
# daemons: vxenstored
# shellcheck shell=bash disable=SC2154  # ../lib.sh defines the variables

# libvirt needs a CPU model that matches the emulated CPU.
sed -i '/<feature /d' /usr/share/libvirt/cpu_map/x86_486.xml
echo 'autoballoon = 0' >/etc/libvirt/libxl.conf
echo 'LIBVIRTD_ARGS=' >>/etc/default/libvirtd # No exit when idle.
systemctl start libvirtd
initramfs /srv/initrd load_drivers

virsh() { command virsh --connect xen:///system --keepalive-interval 0 "$@"; }

# define_xml VM DEVICE...: writes /srv/VM.xml, for the same PV guest as `define`.
define_xml() {
  echo "<domain type='xen'><name>$1</name><memory unit='MiB'>160</memory>
    <os><type>linux</type><kernel>/srv/guest/vmlinux</kernel><initrd>/srv/initrd</initrd>
      <cmdline>console=hvc0 quiet mitigations=off nokaslr cryptomgr.notests</cmdline></os>
    <devices>${*:2}</devices></domain>" >"/srv/$1.xml"
}
disk_xml() { # FILE
  echo "<disk type='file'><driver name='phy' type='raw'/><source file='$1'/>
    <target dev='xvda' bus='xen'/></disk>"
}
vif_xml() { echo "<interface type='bridge'><source bridge='$1'/></interface>"; } # BRIDGE

healthy() {
  define_xml vm100 "$(disk_xml "$(image vm100)")" "$(vif_xml xenbr0)"
  run virsh create /srv/vm100.xml
  remember_domid vm100
  await_boot vm100
  check_connected vm100 "$xvda" vif/0
  mark libvirt.running vm100
  dump libvirt.running
}

attach_vif() {
  pause 60
  run virsh attach-interface vm100 bridge xenbr0 --mac 00:16:3e:00:00:01
  check_connected vm100 vif/1
  mark libvirt.attached vm100
  pause 20
  run virsh detach-interface vm100 bridge --mac 00:16:3e:00:00:01
  mark libvirt.detached vm100
}

clean_shutdown() {
  run virsh shutdown vm100
  pause 10
  await 120 not store exists "/local/domain/$(</srv/vm100.domid)"
  pause 5
  mark libvirt.stopped vm100
}

# virsh does not report why a start failed.
missing_bridge() {
  define_xml vm101 "$(vif_xml xenbr7)"
  fails 'failed to create new domain' virsh create /srv/vm101.xml
  check 'libvirt logs the bridge' \
    file_matches /var/log/libvirt/libxl/libxl-driver.log 'Could not find bridge device xenbr7'
  mark libvirt-missing-bridge.failed vm101
}

missing_image() {
  define_xml vm102 "$(disk_xml /srv/vm102.img)"
  fails 'failed to create new domain' virsh create /srv/vm102.xml
  mark libvirt-missing-image.failed vm102
}

attach_script_exits() {
  define_xml vm103
  run virsh create /srv/vm103.xml
  await_boot vm103
  pause 60
  hotplug_script vif-site1 'exit 1'
  fails 'failed to attach' virsh attach-interface vm103 bridge xenbr0 --script vif-site1
  pause 60
  mark libvirt-script-exits.failed vm103
  run virsh destroy vm103
  pause 1
  mark libvirt-script-exits.destroyed vm103
}

cases healthy attach_vif clean_shutdown missing_bridge missing_image attach_script_exits
