#pragma once
// A private `systemd --user` that runs vxenstored.service. See the script run-unit.

#include <filesystem>
#include <string>

#include "tests/bench/process.hh"

namespace vxs::bench {

inline constexpr const char* kInstalledSystemd = "/lib/systemd/systemd";

// Returns a name such as "systemd 252", or "no systemd" for an empty path. Throws BenchError if the
// program cannot run.
[[nodiscard]] std::string systemd_version(const std::filesystem::path& program);

// Owns the cgroup of systemd and its unit. The destructor kills the remaining processes.
class PrivateSystemd {
 public:
  // Returns true if this process may create the cgroup and the namespaces.
  [[nodiscard]] static bool is_permitted();

  // `directory` must have a unique name, and receives the log. Throws BenchError on failure.
  PrivateSystemd(std::filesystem::path program, std::filesystem::path directory);
  ~PrivateSystemd();
  PrivateSystemd(const PrivateSystemd&) = delete;
  PrivateSystemd& operator=(const PrivateSystemd&) = delete;

  // Returns the command that starts systemd, with `service` as the unit's main process.
  [[nodiscard]] Command command_for(const Command& service) const;
  // Returns the CPU time of systemd and of its short-lived clones, without that of the unit.
  [[nodiscard]] double cpu_us() const;

 private:
  std::filesystem::path program_, directory_, cgroup_;
};

}  // namespace vxs::bench
