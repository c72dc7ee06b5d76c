#include "tools/vxs/health/restart_advice.hh"

#include <fmt/format.h>

#include <filesystem>

#include "daemon/config/runtime_directory.hh"

namespace vxs::tools {

RestartAdvice find_restart_advice(const std::string& socket, const std::string& root) {
  RestartAdvice advice{.start_daemon = "Start vxenstored with its usual command line.",
                       .restart_clients = "Restart the programs that use this store."};
  const std::string directory = std::filesystem::path(socket).lexically_normal().parent_path();
  if (!config::is_xen_run_directory(directory)) return advice;
  const auto has = [&root](const char* path) {
    std::error_code ignored;
    return std::filesystem::exists(root + path, ignored);
  };
  const bool has_systemd = has("/run/systemd/system");
  const bool is_debian = has("/etc/init.d/xen");
  const bool has_launcher = is_debian || has("/etc/xen/scripts/launch-xenstore");

  // Prefer the unit, because the launcher may select a stock daemon, which would start empty.
  // vxenstored-disable leaves a copy in /run. Other distributions' systemd may be too old for it.
  const bool has_unit = has("/etc/systemd/system/multi-user.target.wants/vxenstored.service") ||
                        has("/run/systemd/system/vxenstored.service") ||
                        (is_debian && has("/usr/lib/systemd/system/vxenstored.service"));
  const char* start = nullptr;
  if (has_systemd && has_unit) {
    start = "systemctl start vxenstored";
  } else if (is_debian) {
    // The init script's own restart omits Xenstore, and systemd skips the start of an active unit.
    start = has_systemd ? "systemctl restart xen" : "/etc/init.d/xen start";
  } else if (has_launcher) {
    // xenstored.service refuses a restart, and its launcher does nothing if the pid file exists.
    start = "rm -f /run/xen/xenstored.pid; /etc/xen/scripts/launch-xenstore";
  }
  if (start != nullptr) advice.start_daemon = fmt::format("Start vxenstored with '{}'.", start);

  const char* console = has_systemd ? "Run 'systemctl restart xenconsoled'" : "Restart xenconsoled";
  if (is_debian)
    console = has_systemd ? "Run 'systemctl restart xen'" : "Run '/etc/init.d/xen restart'";
  if (has("/etc/xensource-inventory")) {
    advice.restart_clients = fmt::format(
        "{} and 'xe-toolstack-restart'. That does not reconnect QEMU or the storage daemons, so "
        "also migrate or shut down the VMs, and reboot the host.",
        console);
  } else if (has_launcher) {
    advice.restart_clients = fmt::format(
        "{}, and restart other clients such as libvirtd. The xl and QEMU processes of running VMs "
        "cannot reconnect: when convenient, shut each VM down, remove it with 'xl destroy' if it "
        "remains, and start it again.",
        console);
  }
  return advice;
}

}  // namespace vxs::tools
