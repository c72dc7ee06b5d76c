#include "daemon/app/resources.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "daemon/client/history_sharing.hh"
#include "daemon/config/runtime_directory.hh"
#include "daemon/config/salvage.hh"
#include "daemon/files/domids.hh"
#include "daemon/history/history_storage.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/recovery/xen_setup.hh"
#include "daemon/supervisor/protocol/permit.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/error_text.hh"
#include "store/base/unix_socket.hh"

namespace vxs::daemon {
namespace {

namespace fs = std::filesystem;

/// Returns true if the administrator may keep other files in `directory`.
bool is_shared(const std::string& directory) {
  struct stat status {};
  return ::stat(directory.c_str(), &status) == 0 && status.st_uid == 0 &&
         (status.st_mode & (S_IRWXG | S_IRWXO)) != 0;
}

/// Undoes a chmod that root would ignore, but that locks out a process without capabilities.
void restore_owner_access(const std::string& directory) {
  std::error_code error;
  fs::permissions(directory, fs::perms::owner_all, fs::perm_options::add, error);
  for (fs::directory_iterator entry(directory, error), end; entry != end; entry.increment(error)) {
    if (!is_regular_file(entry->symlink_status(error))) continue;
    fs::permissions(*entry, fs::perms::owner_read | fs::perms::owner_write, fs::perm_options::add,
                    error);
  }
}

/// Returns 0 if the local ring's file can be opened, and otherwise an errno value.
int ring_file_error() {
  const Descriptor file(::open(XenHypervisor::Paths().page_file.c_str(), O_RDWR | O_CLOEXEC));
  return file ? 0 : errno;
}

supervisor::Permit make_permit(const config::Config& config) {
  supervisor::Permit permit{
      .log_directory = config.log_dir,
      .paths = {config.socket_path, config.pid_file, config.journal_dir, config.state_dir + '/',
                config.trace_file, swap::stream_path() + ".tmp"}};
  std::vector<fs::path> trace_directories{config.log_dir, config.run_dir, "/var/log/xen"};
  std::error_code ignored;
  // The default run directory is reached through the link /var/run.
  if (auto real = fs::canonical(config.run_dir, ignored); !real.empty()) {
    trace_directories.push_back(std::move(real));
  }
  if (const auto trace = fs::symlink_status(config.trace_file, ignored);
      !exists(trace) || is_regular_file(trace)) {
    trace_directories.push_back(fs::path(config.trace_file).parent_path());
  }
  if (!config.confinement) trace_directories.emplace_back("/");
  for (const fs::path& directory : trace_directories) permit.paths.insert(directory / "");
  return permit;
}

}  // namespace

Resources::Resources(config::Config initial_config, supervisor::Client& client,
                     supervisor::InheritedState& inherited)
    : config(std::move(initial_config)),
      supervisor(client),
      history_program(
          config, [&client](Descriptor channel) { return client.submit(std::move(channel)); },
          inherited.take(history::kProgramName)),
      files(config, client) {}

Result<void> Resources::acquire(supervisor::InheritedState& inherited, const ConfigLoader& loader) {
  const bool is_trial = inherited.update == supervisor::UpdateRole::kTrial;
  if (is_trial && config.history_enabled && history_program.fd() < 0)
    return tl::unexpected(history_program.error());
  restore_owner_access(config.journal_dir);
  restore_owner_access(config::report_directory(config.socket_path));
  const auto xen = process::detect_xen(config.xen);
  VXS_TRY(files.acquire(inherited, xen.present));
  journal_files.emplace(config, files.instance().journal_lock_fd(), supervisor, inherited);
  supervisor.set_permit(make_permit(config).seal().value_or(Descriptor()));

  const bool is_hot_swap = config.live_update && inherited.starts == 1;
  may_access_state_ = !files.instance().is_state_inherited() || is_hot_swap;
  if (may_access_state_)
    (void)process::make_directory(files.shutdown_directory(), process::kPrivateDirectoryMode);
  const bool may_move_history = !files.is_state_directory_hung() && !config::fault_of(config.files);
  if (may_move_history && (may_access_state_ || is_trial)) {
    prepare_history_storage(config, journal_files->env(), std::time(nullptr));
  } else {
    update_history_path_file(config, journal_files->env());
  }

  spdlog::info("{}", xen.message);
  if (xen.present) {
    const auto choice = loader.has_saved_for_boot() ? DomidChoice::kSuccessor : DomidChoice::kFirst;
    VXS_TRY(choose_domids(config, loader.given_domids(), is_trial ? DomidChoice::kTrial : choice));
    lacked_ring_file_ = ring_file_error() == ENOENT;
    hypervisor = VXS_TRY(open_xen(config, supervisor, inherited, xen.required));
  }
  if (!config.ha_store) return {};
  lease = VXS_TRY(Lease::connect(config.run_dir));
  const std::string path = config.run_dir + '/' + client::kSharingSocketName;
  if (auto socket = connect_unix(path, SOCK_SEQPACKET)) {
    sharing_socket = *std::move(socket);
  } else if (socket.error() != ENOENT && socket.error() != ECONNREFUSED) {
    return os_error("cannot connect to", path, socket.error());
  }
  return {};
}

void Resources::drop_privileges() {
  const std::string reports = config::report_directory(config.socket_path);
  config.confinement ? confine({config.journal_dir, reports}) : spdlog::info("confinement is off");
  report_directory_.reset(::open(reports.c_str(), O_PATH | O_CLOEXEC));
}

void Resources::confine(const std::vector<std::string>& directories) {
  const bool keeps_root = user.uid == 0 && is_shared(config.journal_dir);
  if (keeps_root)
    spdlog::warn(hinted("keeping root, because " + config.journal_dir + " may be shared",
                        "give it mode 0700"));
  const auto owner =
      confinement::assign_directories(keeps_root ? "" : confinement::kDaemonUser, directories);
  if (!owner.warning.empty()) spdlog::warn("{}", owner.warning);
  user = owner.user;
  // The overflow area belongs to the previous daemon's user, because OverflowEnv::share() reopens
  // it.
  const int area = journal_files->env().descriptor();
  struct stat status {};
  const bool is_new_user = ::fstat(area, &status) == 0 && status.st_uid != user.uid;
  if (may_access_state_ || is_new_user)
    (void)confinement::change_owner(files.shutdown_directory(), user);
  (void)!::fchown(area, user.uid, user.gid);
  confinement = confinement::confine_daemon(user, directories, files.instance().state_fd());
  spdlog::info("running as {}; confinement: {}", user.name, confinement.to_text());
  if (confinement::kAvailable && !confinement.seccomp) {
    spdlog::warn("cannot install a seccomp filter; all system calls are allowed");
  }
}

void Resources::release() {
  supervisor.release(std::string(supervisor::kConfigurationName));
  supervisor.release(kOverflowAreaName);
  supervisor.release(history::kProgramName);
  files.release();
}

bool Resources::has_new_ring_file() const {
  return lacked_ring_file_ && ring_file_error() == EACCES;
}

bool Resources::has_lost_report_directory() const {
  return report_directory_ && !process::is_same_file(report_directory_.get(),
                                                     config::report_directory(config.socket_path));
}

}  // namespace vxs::daemon
