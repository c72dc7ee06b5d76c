// `vxenstored-replicate lock`: takes and releases this host's disk locks, for the hotplug script.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "replication/app/commands.hh"
#include "replication/locks/disk_identity.hh"
#include "replication/locks/host_locks.hh"

namespace vxs::replication {
namespace {

/// How long a shutdown retries while etcd is unavailable.
constexpr std::chrono::milliseconds kDetachTimeout{2000};
/// How long a rebooting VM keeps its locks between its two domains. xl normally needs 2 s.
constexpr std::chrono::milliseconds kRebootKeep{60'000};

/// Stands in for a client that could not be created.
class UnusableEtcd final : public Etcd {
 public:
  explicit UnusableEtcd(std::string reason) : reason_(std::move(reason)) {}
  Result<Page> read(const ReadRequest& /*query*/) override { return io_error(reason_); }
  CommitResult commit(const Transaction& /*transaction*/) override { return {.error = reason_}; }
  Result<EtcdMembership> membership() override { return io_error(reason_); }
  Result<EtcdHealth> health() override { return io_error(reason_); }

 private:
  std::string reason_;
};

int attach_disk(HostLocks& locks, const Options& common, const LockOptions& options) {
  const auto names_dir = std::filesystem::path(common.config).parent_path() / "disks";
  const auto disk = identify_disk(options.path, names_dir.string());
  if (!disk) return report_failure("", disk.error());
  Attachment attachment = options.attachment;
  attachment.disk = *disk;
  const auto state = locks.attach(attachment, options.timeout);
  if (!state) {
    Error error = with_outage_advice(state.error(), common.uses_own_etcd());
    if (error.kind == Error::Kind::kIo && error.code != EBUSY) {
      error.hint +=
          fmt::format(". If no other host {}, set VXS_LOCK_OVERRIDE=1 for xl",
                      attachment.is_restore ? "has used the disk since the save" : "uses the disk");
    }
    return report_failure(fmt::format("cannot lock disk {}: ", options.path),
                          with_config(common.config, error));
  }
  fmt::print("disk={}\n", *disk);
  if (*state == LocalLock::State::kLocked) return kExitOk;
  return report_error(
      kExitOk,
      fmt::format("override: attaching disk {} without a lock, because etcd cannot grant locks",
                  options.path));
}

int detach_disk(HostLocks& locks, const LockOptions& options) {
  Detachment detachment{.device = options.attachment.device, .is_saved = options.is_saved};
  if (options.is_rebooting) detachment.keep = kRebootKeep;
  const auto updated = locks.detach(detachment, std::min(options.timeout, kDetachTimeout));
  return updated ? kExitOk : report_failure("cannot update the lock yet: ", updated.error());
}

Result<LockSyncResult> sync_until_settled(HostLocks& locks, const LockOptions& options) {
  return retry_for(options.timeout, [&locks]() -> Result<LockSyncResult> {
    LockSyncResult synced = VXS_TRY(locks.sync({}));
    if (!synced.is_watching || !synced.problems.empty()) return synced;
    return io_error("this host is still confirming that its previous boot has ended");
  });
}

/// Repeats `attempt` while it loses a race, typically with a heartbeat of this host's service.
template <typename Attempt>
auto retry_races(const Attempt& attempt) {
  constexpr int kMaxAttempts = 10;
  for (int count = 1;; ++count) {
    auto result = attempt();
    if (result || result.error().code != EAGAIN || count == kMaxAttempts) return result;
  }
}

Result<void> check_autostart(HostLocks& locks, const LockOptions& options) {
  // The heartbeat proves that etcd accepts writes.
  const LockSyncResult synced = VXS_TRY(retry_races([&locks] { return locks.sync({}); }));
  // After a crash, the previous boot still holds the disks of the VMs that are about to start.
  if (synced.is_watching) VXS_TRY(sync_until_settled(locks, options));
  VXS_TRY(retry_races([&locks] { return locks.check_ready(); }));
  return {};
}

int sync_locks(HostLocks& locks, const std::string& config, const LockOptions& options) {
  const auto result = sync_until_settled(locks, options);
  if (!result)
    return report_failure("cannot synchronise the locks: ", with_config(config, result.error()));
  for (const std::string& problem : result->problems)
    report_error(kExitRefused, with_config(config, problem));
  return result->problems.empty() ? kExitOk : kExitRefused;
}

int run_lock_action(const Options& common, Etcd& etcd, const LockOptions& options) {
  const auto machine = common.machine();
  if (!machine) return report_failure("", machine.error());
  HostLocks locks(etcd, *machine, common.locks.interval);
  switch (options.action) {
    case LockOptions::Action::kAttach:
      return attach_disk(locks, common, options);
    case LockOptions::Action::kDetach:
      return detach_disk(locks, options);
    case LockOptions::Action::kSync:
      return sync_locks(locks, common.config, options);
    case LockOptions::Action::kReady:
      break;
  }
  const Result<void> ready = check_autostart(locks, options);
  if (ready) return kExitOk;
  const Error error = with_outage_advice(ready.error(), common.uses_own_etcd());
  return report_failure("", with_config(common.config, error));
}

}  // namespace

int run(Context& context, const LockOptions& options) {
  return run_lock_action(context.options, context.etcd, options);
}

int run_without_etcd(const Options& common, LockOptions options, const std::string& reason) {
  UnusableEtcd etcd(reason);
  options.timeout = {};
  return run_lock_action(common, etcd, options);
}

}  // namespace vxs::replication
