#include "tools/vxs/health/pending_changes.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "daemon/config/config_files.hh"
#include "daemon/config/file.hh"
#include "daemon/config/quota_minimums.hh"
#include "daemon/config/runtime_directory.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"
#include "tools/vxs/context/suggested_command.hh"

namespace vxs::tools {
namespace {

constexpr const char* kLauncher = "/usr/lib/vxenstored/launch";
constexpr const char* kReload = "'systemctl reload vxenstored' or send SIGHUP to the daemon";

std::optional<PendingChange> compare_files(const client::Status& daemon, bool are_valid) {
  if (!daemon.config_path || daemon.config_error) return std::nullopt;
  const std::string& path = *daemon.config_path;
  std::error_code ignored;
  const auto type = std::filesystem::status(path, ignored).type();
  if (type == std::filesystem::file_type::not_found && daemon.config_main_file) {
    return PendingChange{
        fmt::format("{} was deleted, but its settings remain in force.", path),
        fmt::format(
            "To return to the defaults, empty the file instead: run 'touch {}', and then {}.",
            shell_word(path), kReload)};
  }
  if (type != std::filesystem::file_type::not_found && type != std::filesystem::file_type::regular)
    return std::nullopt;
  // A file that is unreadable or malformed is reported as an invalid configuration.
  const auto files = config::read_config_files(path, false);
  if (!are_valid || !files || !config::list_assignments(*files) ||
      config::settings_digest(*files) == daemon.config_digest)
    return std::nullopt;
  return PendingChange{"The configuration files have changed since the daemon read them.",
                       fmt::format("Run {}.", kReload)};
}

std::vector<config::UnusableQuota> find_ignored_quotas(const client::Status& daemon) {
  if (!daemon.rings || !daemon.config_path) return {};
  std::error_code ignored;
  if (std::filesystem::is_other(*daemon.config_path, ignored)) return {};  // A pipe could block.
  const auto files = config::read_config_files(*daemon.config_path, false);
  if (!files) return {};
  const auto parsed = config::parse_files(*files, {});
  if (!parsed) return {};
  return config::find_unusable_quotas(parsed->quotas, *files);
}

/// Returns the daemon that the host's launcher selects, or "" if that is vxenstored or unknown.
std::string other_boot_daemon(const std::string& socket) {
  const std::string directory = std::filesystem::path(socket).lexically_normal().parent_path();
  if (!config::is_xen_run_directory(directory) || ::access(kLauncher, X_OK) != 0) return {};
  const auto output = capture_output({.arguments = {kLauncher, "--other-daemon"}});
  return output ? std::string(trim(output->text)) : "";
}

}  // namespace

std::vector<PendingChange> find_pending_changes(const client::Status& daemon,
                                                const std::string& socket, bool are_files_valid) {
  std::vector<PendingChange> changes;
  if (auto change = compare_files(daemon, are_files_valid)) changes.push_back(*std::move(change));
  for (const config::UnusableQuota& quota : find_ignored_quotas(daemon)) {
    changes.push_back({fmt::format("The daemon ignores a setting: {}.", quota.message),
                       fmt::format("Correct or remove it, and run {}.", kReload)});
  }
  if (daemon.config_next_boot) {
    changes.push_back({fmt::format("These changed settings are not in force: {}.",
                                   fmt::join(*daemon.config_next_boot, ", ")),
                       "They take effect at the next boot."});
  }
  const std::string running = daemon.version.value_or("");
  if (daemon.replaced_program || (!running.empty() && running != version())) {
    changes.push_back(
        {daemon.replaced_program
             ? fmt::format("{} was replaced, but the daemon still runs the previous program.",
                           *daemon.replaced_program)
             : fmt::format("The daemon runs version {}, but vxs is version {}.", running,
                           version()),
         "Run 'vxenstored-enable' to update the daemon; clients stay connected."});
  }
  if (const std::string other = daemon.rings ? other_boot_daemon(socket) : ""; !other.empty()) {
    changes.push_back({fmt::format("At the next boot, {} will start instead of vxenstored.", other),
                       "Run 'vxenstored-enable' to keep vxenstored, or 'vxenstored-disable' to "
                       "leave it now."});
  }
  return changes;
}

}  // namespace vxs::tools
