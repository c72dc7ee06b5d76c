# Builds vxenstored from the source tarball, with the system's shared libraries. See
# docs/how-to/package.md. It is tested with rpmbuild on Debian only, so it uses no macros that are
# specific to a distribution.
#
# If the macro `built` is defined, the binaries in that build directory are packaged without
# rebuilding them (`tools/package rpm --built`).
Name: vxenstored
Version: 0.7.0
Release: 1%{?dist}
Summary: Crash-safe Xenstore daemon with Git history
# The web UI contains Preact (MIT) and htm (Apache-2.0). See tools/packaging/debian/copyright.
License: Apache-2.0 AND MIT
URL: https://vxenstored.example/
Source: %{url}%{name}-%{version}.tar.gz
ExclusiveArch: x86_64 aarch64

BuildRequires: cmake >= 3.25
BuildRequires: gcc-c++ >= 12
BuildRequires: /usr/bin/grpc_cpp_plugin
BuildRequires: /usr/bin/ninja
BuildRequires: /usr/bin/protoc
BuildRequires: /usr/bin/python3
BuildRequires: cmake(CLI11)
BuildRequires: cmake(fmt)
BuildRequires: cmake(gRPC)
BuildRequires: pkgconfig(openssl)
BuildRequires: cmake(nlohmann_json)
BuildRequires: cmake(spdlog)
BuildRequires: cmake(tl-expected)
BuildRequires: cmake(tomlplusplus)
BuildRequires: pkgconfig(libcrypto)
BuildRequires: pkgconfig(libcurl)
BuildRequires: pkgconfig(libevent_core)
BuildRequires: pkgconfig(libevent_extra)
BuildRequires: pkgconfig(libgit2)
BuildRequires: pkgconfig(libseccomp) >= 2.5.2
BuildRequires: pkgconfig(protobuf)
BuildRequires: pkgconfig(protobuf-lite)
BuildRequires: pkgconfig(xencall)
BuildRequires: pkgconfig(xenevtchn)
BuildRequires: pkgconfig(xengnttab)
BuildRequires: pkgconfig(xenstore)
BuildRequires: pkgconfig(zlib)

Requires: /usr/bin/xenstore-read
Requires(post): /usr/sbin/useradd
Recommends: git-core
Recommends: /usr/bin/setpriv
Provides: bundled(npm(htm)) = 3.1.1
Provides: bundled(npm(preact)) = 10.5.14

%description
vxenstored is a drop-in replacement for xenstored, with the same socket,
protocol and clients. It records every change as a Git commit, and its vxs
tool uses that history to explain why a virtual machine failed to start.

Installing this package does not affect the running daemon. Run
vxenstored-enable to switch to vxenstored without a reboot, and
vxenstored-disable to switch back.

%package replicate
Summary: etcd replication and high availability for vxenstored
License: Apache-2.0
Requires: %{name}%{?_isa} = %{version}-%{release}
Requires: git-core >= 2.18
Requires: /usr/bin/openssl
Requires: python3 >= 3.11
Recommends: etcd
Suggests: pacemaker
Suggests: resource-agents

%description replicate
Publishes each host's VM list in etcd and copies its history to other hosts,
so that the last changes on a failed host can be inspected from any machine.
It can also serve a highly available store with automatic failover between
hosts, and keep each disk writable on one host only. A resource agent lets
Pacemaker restart the VMs of a failed host.

%prep
%autosetup

%build
%if %{undefined built}
%set_build_flags
# The build type None selects no flags, so disable the assertions here, as the release preset does.
CXXFLAGS="$CXXFLAGS -DNDEBUG"
cmake -S . -B build -G Ninja -DCMAKE_BUILD_TYPE=None -DBUILD_TESTING=OFF \
  -DCMAKE_INSTALL_PREFIX=%{_prefix} \
  -DCMAKE_INSTALL_LIBDIR=%{_lib} -DCMAKE_INSTALL_SBINDIR=%{_sbindir}
cmake --build build --verbose %{?_smp_mflags}
%endif

%install
DESTDIR=%{buildroot} cmake --install %{?built}%{!?built:build} --prefix %{_prefix}
%if %{defined built}
# That build was configured for Debian's multiarch library directory.
mkdir -p %{buildroot}%{_libdir}
mv %{buildroot}%{_prefix}/lib/*/wireshark %{buildroot}%{_libdir}
tools/packaging/linked-in %{built} %{buildroot}%{_datadir}/doc/vxenstored/linked-in-libraries \
  daemon/vxenstored daemon/vxenstored-history \
  tools/vxs replication/vxenstored-replicate replication/vxenstored-copy
%endif

%post
%{_prefix}/lib/vxenstored/create-users || :
mkdir -p /etc/vxenstored
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload && systemctl try-restart vxenstored-exporter.service vxenstored-web.service || :
fi

%preun
# If the daemon cannot be replaced now, it keeps running until the next boot. It holds its binaries
# open, so they can be removed.
if [ "$1" = 0 ]; then
  vxenstored-disable || vxenstored-disable --next-boot || :
  [ ! -d /run/systemd/system ] ||
    systemctl stop vxenstored-exporter.service vxenstored-web.service vxenstored-archive.timer || :
fi

%postun
if [ "$1" = 0 ]; then
  rm -f /etc/vxenstored/vxenstored.d/00-enable.toml
  rmdir /etc/vxenstored/vxenstored.d /etc/vxenstored 2>/dev/null || :
fi

%post replicate
# vxenstored-etcd runs the distribution's etcd, which this package does not replace. It keeps running,
# so that upgrades on several hosts at once cannot cost the pool its quorum.
if [ "$1" -gt 1 ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  # A service that is restarted with an invalid configuration stays down.
  if vxenstored --check-config >/dev/null; then
    systemctl try-restart vxenstored-replicate.service vxenstored-ha.service || :
  else
    echo "The pool's services still run the previous version. Correct the configuration, and run 'systemctl try-restart vxenstored-replicate vxenstored-ha'."
  fi
fi

%preun replicate
# Running VMs keep their disk locks, which do not expire. systemd stops etcd after its clients.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl stop vxenstored-replicate-wait.service vxenstored-replicate.service \
    vxenstored-ha.service vxenstored-etcd.service || :
fi

%files
%license LICENSE tools/packaging/debian/copyright
# Messages refer to the documents by this path, which is not every distribution's default.
%doc %{_datadir}/doc/vxenstored/
%{_bindir}/vxs
%{_sbindir}/vxenstored
%{_sbindir}/vxenstored-{archive,disable,enable,history}
%{_prefix}/lib/systemd/*/*
%{_prefix}/lib/sysusers.d/vxenstored.conf
%{_prefix}/lib/tmpfiles.d/vxenstored.conf
%{_prefix}/lib/vxenstored/
%{_libdir}/wireshark/
%{_datadir}/bash-completion/
%{_datadir}/fish/
%{_datadir}/zsh/
%{_datadir}/vxenstored/
%{_mandir}/man[158]/*
%exclude %{_prefix}/lib/systemd/system/vxenstored-ha*
%exclude %{_prefix}/lib/systemd/system/vxenstored-replicate*
%exclude %{_prefix}/lib/vxenstored/vxenstored-replicate-wait
%exclude %{_mandir}/man8/vxenstored-replicate.8*
%exclude %{_prefix}/lib/systemd/system/vxenstored-etcd.service
%exclude %{_prefix}/lib/vxenstored/pool?setup
%exclude %{_mandir}/man8/vxs-pool-setup.8*

%files replicate
%{_prefix}/lib/systemd/system/vxenstored-etcd.service
%{_prefix}/lib/vxenstored/pool?setup
%{_mandir}/man8/vxs-pool-setup.8*
%{_sbindir}/vxenstored-{copy,replicate}
%config(noreplace) %{_sysconfdir}/xen/scripts/block-pool
%{_prefix}/lib/ocf/resource.d/vxenstored/
%{_prefix}/lib/systemd/system/vxenstored-ha*
%{_prefix}/lib/systemd/system/vxenstored-replicate*
%{_prefix}/lib/vxenstored/vxenstored-replicate-wait
%{_mandir}/man8/vxenstored-replicate.8*

%changelog
* Sat Jan 09 2027 vxenstored maintainers <maintainers@vxenstored.example> - 0.7.0-1
- See CHANGELOG.md in the source tarball.

* Mon Jan 04 2027 vxenstored maintainers <maintainers@vxenstored.example> - 0.6.0-1
- See CHANGELOG.md in the source tarball.

* Mon Jan 04 2027 vxenstored maintainers <maintainers@vxenstored.example> - 0.5.0-1
- See CHANGELOG.md in the source tarball.

* Fri Jan 01 2027 vxenstored maintainers <maintainers@vxenstored.example> - 0.4.0-1
- See CHANGELOG.md in the source tarball.

* Wed Dec 30 2026 vxenstored maintainers <maintainers@vxenstored.example> - 0.3.0-1
- See CHANGELOG.md in the source tarball.
