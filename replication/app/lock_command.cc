// `vxenstored-replicate lock`: lists, takes and releases the pool-wide disk locks.
#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "daemon/logging/log.hh"
#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/fence_command.hh"
#include "replication/locks/boot_log.hh"
#include "replication/locks/disk_identity.hh"
#include "replication/locks/host_locks.hh"
#include "replication/vms/vm_entry.hh"
#include "store/base/json/json_line.hh"

namespace vxs::replication {
namespace {

/// The longest delay that an unavailable store adds to a shutdown.
constexpr std::chrono::milliseconds kDetachTimeout{2000};
/// How long a rebooting VM keeps its locks between its two domains. xl normally needs 2 s.
constexpr std::chrono::milliseconds kRebootKeep{60'000};

int report_lock_error(const std::string& prefix, const Error& error) {
  return report_error(error.kind == Error::Kind::kIo ? kExitUnavailable : kExitRefused,
                      prefix + error.message);
}

int list_locks(const HostLocks& locks, const LockOptions& options) {
  const auto table = locks.store(options.timeout).list();
  if (!table) return report_lock_error("cannot list the locks: ", table.error());
  if (table->empty() && !options.json) {
    fmt::print(stderr, "no disks are locked\n");
    return kExitOk;
  }
  constexpr const char* kRow = "{:<20} {:<20} {:<16} {}\n";
  if (!options.json) fmt::print(kRow, "VM", "HOST", "SINCE", "DISK");
  int exit_code = kExitOk;
  for (const auto& [disk, holders] : *table) {
    if (!holders) {
      exit_code = report_error(kExitRefused, fmt::format("the lock {}/{} is malformed",
                                                         kLockDirectory, protocol::escaped(disk)));
      continue;
    }
    for (const Holder& holder : *holders) {
      if (!options.json) {
        fmt::print(kRow, holder.vm, holder.host, format_lock_time(holder.since), disk);
        continue;
      }
      fmt::print("{}", json_line("disk_lock", {{"disk", disk},
                                               {"host", holder.host},
                                               {"vm", holder.vm},
                                               {"uuid", holder.uuid},
                                               {"lock_time", format_timestamp(holder.since)}}));
    }
  }
  return exit_code;
}

Result<void> fence_lock_holder(const LockOptions& options) {
  if (options.already_fenced) return {};
  if (std::ranges::count(options.store.members, options.host, &Member::name) == 0) {
    return rejected("it is not a member of the HA store, so it cannot be fenced");
  }
  if (options.store.fence.empty()) {
    return rejected(
        "[ha-store] has no fence command. hint: power the host off, and then repeat this command "
        "with --already-fenced");
  }
  FenceCommand command =
      VXS_TRY(FenceCommand::start(options.store.fence, options.host, options.store.fence_timeout));
  for (;;) {
    if (const auto fenced = command.poll()) {
      return *fenced ? *fenced : rejected(fenced->error().message);
    }
    wait_readable({command.exit_fd()}, now() + std::chrono::milliseconds(100));
  }
}

int release_locks(const HostLocks& locks, const std::string& own_name, const LockOptions& options) {
  const std::string prefix = fmt::format("cannot release the locks of {}: ", options.host);
  if (options.host == own_name) {
    return report_error(kExitRefused,
                        prefix + "it is this host. hint: shut down the VM, or run 'vxs lock sync'");
  }
  // If SIGCHLD were ignored, a failed fence command would appear to have succeeded.
  std::signal(SIGCHLD, SIG_DFL);
  logging::start(logging::Target::kStandardError);
  const auto disks = release_host(
      locks, options.host, [&options] { return fence_lock_holder(options); }, options.timeout);
  logging::stop();
  if (!disks) return report_lock_error(prefix, disks.error());
  for (const std::string& disk : *disks) fmt::print("Released {}\n", disk);
  return kExitOk;
}

int attach_disk(const HostLocks& locks, const std::string& config, const LockOptions& options) {
  const auto names_dir = std::filesystem::path(config).parent_path() / "disks";
  const auto disk = identify_disk(options.path, names_dir.string());
  if (!disk) return report_lock_error("", disk.error());
  Attachment attachment = options.attachment;
  attachment.disk = *disk;
  const auto state = locks.attach(attachment, options.timeout);
  if (!state) {
    Error error = state.error();
    if (error.kind == Error::Kind::kIo) {
      error.message += ". hint: if no other host uses the disk, set VXS_LOCK_OVERRIDE=1 for xl";
    }
    return report_lock_error(fmt::format("cannot lock disk {}: ", options.path), error);
  }
  if (*state == LocalLock::State::kLocked) return kExitOk;
  return report_error(kExitOk, fmt::format("override: attaching disk {} without a lock, because "
                                           "the HA store is unavailable",
                                           options.path));
}

int detach_disk(const HostLocks& locks, const LockOptions& options) {
  const auto released =
      locks.detach(options.attachment.device,
                   options.is_rebooting ? kRebootKeep : std::chrono::milliseconds::zero(),
                   std::min(options.timeout, kDetachTimeout));
  return released ? kExitOk : report_lock_error("cannot release the lock yet: ", released.error());
}

int sync_locks(const HostLocks& locks, const LockOptions& options) {
  const auto errors = locks.sync(options.timeout);
  if (!errors) return report_lock_error("cannot synchronise the locks: ", errors.error());
  int exit_code = kExitOk;
  for (const Error& error : *errors) {
    // A conflict is more important than an unavailable store.
    const int code = report_lock_error("", error);
    if (exit_code != kExitRefused) exit_code = code;
  }
  return exit_code;
}

}  // namespace

int run_lock_command(const Options& common, const LockOptions& options) {
  const auto boot_id = current_boot_id();
  if (!boot_id) return report_lock_error("", boot_id.error());
  const HostLocks locks(common.name, *boot_id, recorded_boots(options.store.state_dir),
                        options.store.run_dir);
  switch (options.action) {
    case LockOptions::Action::kRelease:
      return release_locks(locks, common.name, options);
    case LockOptions::Action::kAttach:
      return attach_disk(locks, common.config, options);
    case LockOptions::Action::kDetach:
      return detach_disk(locks, options);
    case LockOptions::Action::kSync:
      return sync_locks(locks, options);
    case LockOptions::Action::kList:
      break;
  }
  return list_locks(locks, options);
}

}  // namespace vxs::replication
