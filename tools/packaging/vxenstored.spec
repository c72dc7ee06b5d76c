# RPM for Qubes OS dom0 and other RPM-based hosts, built by `tools/package rpm`. It packages
# prebuilt binaries: the `staged` directory holds the output of `cmake --install`.
%global debug_package %{nil}
Name: vxenstored
Version: %{project_version}
Release: 1
Summary: Crash-safe Xenstore daemon with Git history
License: Apache-2.0
URL: https://vxenstored.example/
Requires: /usr/bin/xenstore-read
Recommends: git-core

%description
vxenstored is a drop-in replacement for xenstored, with the same socket,
protocol and clients. It records every change as a Git commit, and its vxs
tool uses that history to explain why a virtual machine failed to start.

Installing this package does not affect the running daemon. Run
vxenstored-enable to switch to vxenstored without a reboot, and
vxenstored-disable to switch back.

%install
cp -a %{staged}/. %{buildroot}
strip %{buildroot}/usr/bin/vxs %{buildroot}/usr/sbin/vxenstored %{buildroot}/usr/sbin/vxenstored-supervise
# rpmbuild compresses manual pages.
find %{buildroot} ! -type d \( -path '*/man/*' -printf '/%%P*\n' -o -printf '/%%P\n' \) >files

%preun
# If the daemon cannot be replaced now, it keeps running until the next boot. It holds its binaries
# open, so they can be removed.
if [ "$1" = 0 ]; then
  vxenstored-disable || vxenstored-disable --next-boot || :
fi

%files -f files
