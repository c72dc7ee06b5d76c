// `vxenstored-replicate lock`: takes and releases this host's disk locks, for the hotplug script.
#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <future>
#include <thread>

#include "replication/app/commands.hh"
#include "replication/locks/disk_identity.hh"
#include "replication/locks/host_locks.hh"
#include "replication/locks/pending_writes.hh"
#include "replication/vms/vm_entry.hh"
#include "store/base/replace_file.hh"
#include "store/xen/uuid.hh"

namespace vxs::replication {
namespace {

/// How long a shutdown retries while etcd is unavailable.
constexpr std::chrono::milliseconds kDetachTimeout{2000};
/// How long a rebooting VM keeps its locks between its two domains. xl normally needs 2 s.
constexpr std::chrono::milliseconds kRebootKeep{60'000};
/// How long a disk's last writes may take before the wait is reported, and how often it is checked.
constexpr std::chrono::milliseconds kDrainNotice{2000}, kDrainPoll{100};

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

/// Returns whether the VM list shows that the holder's VM has been renamed since it took the lock.
Result<bool> is_renamed(Etcd& etcd, const Holder& holder, const std::string& name) {
  const Page page = VXS_TRY(etcd.read({.from = vm_prefix(holder.host) + holder.uuid}));
  if (page.keys.empty()) return false;
  const auto vm = parse_vm(holder.uuid, page.keys.front().value);
  // The list alters some names that are not ASCII. The lock escapes those, so they never count.
  return vm && !vm->name.empty() && holder.vm == name && vm->name != name &&
         vm->name != name + "--incoming" && vm->name != name + "--migratedaway";
}

/// Returns the symbolic link that records the block device or file of a disk that was attached.
std::filesystem::path target_link(const Options& common, const std::string& disk) {
  return std::filesystem::path(common.locks.run_dir) / ("target-" + disk);
}

/// Returns the file that exists while the disk of a saved VM is draining. If that command is
/// killed, the administrator who repeats it cannot tell that it needs --saved.
std::filesystem::path saved_mark(const Options& common, const std::string& disk) {
  return std::filesystem::path(common.locks.run_dir) / ("saving-" + disk);
}

/// Ignores errors, because the hotplug script passes the path to `lock detach` again.
void record_target(const std::filesystem::path& link, const std::filesystem::path& target) {
  std::error_code ignored;
  std::filesystem::remove(link, ignored);
  std::filesystem::create_symlink(target, link, ignored);
}

int attach_disk(HostLocks& locks, Etcd& etcd, const Options& common, const LockOptions& options) {
  const auto names_dir = std::filesystem::path(common.config).parent_path() / "disks";
  const auto disk = identify_disk(options.path, names_dir.string());
  if (!disk) return report_failure("", disk.error());
  Attachment attachment = options.attachment;
  attachment.disk = *disk;
  attachment.may_share_name = [&](const Holder& other) -> Result<bool> {
    for (const std::string& pattern : common.pool.allow_duplicates) {
      if (::fnmatch(pattern.c_str(), attachment.vm.c_str(), 0) == 0) return true;
    }
    return is_renamed(etcd, other, attachment.vm);
  };
  const auto state = locks.attach(attachment, options.timeout);
  // A failure may leave the lock taken too, if etcd's reply is lost.
  std::error_code ignored;
  record_target(target_link(common, *disk), std::filesystem::canonical(options.path, ignored));
  if (state) std::filesystem::remove(saved_mark(common, *disk), ignored);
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
  enable_request_counters(options.path);
  fmt::print("disk={}\n", *disk);
  if (*state == LocalLock::State::kLocked) return kExitOk;
  return report_error(
      kExitOk,
      fmt::format("override: attaching disk {} without a lock, because etcd cannot grant locks",
                  options.path));
}

/// Waits without a timeout until the draining device has no writes in flight.
Result<void> await_writes(HostLocks& locks, const std::filesystem::path& link,
                          const LockOptions& options) {
  std::signal(SIGPIPE, SIG_IGN);  // the hotplug script may be killed first
  std::error_code ignored;
  std::filesystem::path path = std::filesystem::read_symlink(link, ignored);
  if (path.empty()) {
    if (!std::filesystem::exists(options.path, ignored)) {
      (void)locks.sync({});  // shows the pool that the lock is draining
      return rejected("the disk's path is unknown, so writes may still be in flight",
                      "repeat the command with --path and the disk's block device or file");
    }
    path = options.path;
    record_target(link, path);
  }
  const auto drained = std::async(std::launch::async, [&] {
    // --path does not replace the recorded path, because a wrong one would show no writes.
    const bool has_other = !options.path.empty() && options.path != path &&
                           std::filesystem::canonical(options.path, ignored) != path;
    while (!(flush_pending_writes(path) && (!has_other || flush_pending_writes(options.path))) &&
           locks.is_draining(options.attachment.device))
      std::this_thread::sleep_for(kDrainPoll);
  });
  if (drained.wait_for(kDrainNotice) == std::future_status::ready) return {};
  report_error(kExitOk,
               fmt::format("waiting until sysfs shows no writes in flight to {}", path.string()));
  (void)locks.sync({});  // shows the reason to the pool, even if the host's service is stopped
  drained.wait();
  return {};
}

int detach_disk(HostLocks& locks, const Options& common, const LockOptions& options) {
  const auto disk = locks.begin_drain(options.attachment.device);
  if (!disk) return report_failure("cannot update the lock: ", disk.error());
  Detachment detachment{.device = options.attachment.device,
                        .is_saved = options.is_saved,
                        .has_drained = disk->has_value()};
  if (*disk) {
    const std::filesystem::path mark = saved_mark(common, **disk);
    std::error_code ignored;
    if (options.is_saved) (void)replace_file(mark, "");
    detachment.is_saved = options.is_saved || std::filesystem::exists(mark, ignored);
    const auto drained = await_writes(locks, target_link(common, **disk), options);
    if (!drained) return report_failure("cannot release the lock: ", drained.error());
    std::filesystem::remove(mark, ignored);
  }
  if (options.is_rebooting && !detachment.is_saved) detachment.keep = kRebootKeep;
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
      return attach_disk(locks, etcd, common, options);
    case LockOptions::Action::kDetach:
      return detach_disk(locks, common, options);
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

namespace {

/// Returns a subcommand of `lock` that performs `action`.
Command lock_subcommand(const char* name, const char* help, LockOptions::Action action,
                        const std::shared_ptr<LockOptions>& options) {
  Command command(name, help);
  command.examples = {fmt::format("vxenstored-replicate lock {}", name)};
  command.prepare = [options, action](Options& common) -> Result<void> {
    options->action = action;
    // The last attempt may try every member, and must end before the hotplug script is killed.
    common.etcd.call_timeout = std::chrono::seconds(2);
    return {};
  };
  command.action = [options](Context& context) { return run(context, *options); };
  // An invalid certificate must not keep VMs from stopping or rebooting.
  command.action_without_etcd = [options](const Options& common, const std::string& reason) {
    return run_without_etcd(common, *options, reason);
  };
  return command;
}

cli11::Option::Parser device_parser(std::string& target) {
  const auto is_word = [](std::string_view text) {
    return !text.empty() && std::ranges::all_of(text, [](char c) { return c > ' ' && c != ','; });
  };
  return cli11::text_parser(target, is_word, "a word without commas, such as vbd/7/51712");
}

Command lock_attach_command(const std::shared_ptr<LockOptions>& options) {
  Command command = lock_subcommand("attach", "Lock a disk", LockOptions::Action::kAttach, options);
  command.examples = {"vxenstored-replicate lock attach /dev/vg0/web1 --device vbd/7/51712 \\",
                      "    --domid 7 --vm web1 --uuid UUID"};
  Attachment& attachment = options->attachment;
  const auto set_domid = [&attachment](std::uint64_t domid) {
    attachment.domid = static_cast<std::uint32_t>(domid);
  };
  const auto is_uuid = [](std::string_view text) { return xen::is_uuid(text); };
  command.add("PATH", &options->path, "Lock this block device or file").required();
  command
      .add("--device", device_parser(attachment.device), "Hold the lock until DEVICE is detached")
      .takes("DEVICE")
      .required();
  command.add("--domid", cli11::integer_parser(set_domid, 0, 65'535), "Set the guest's domain ID")
      .takes("DOMID")
      .required();
  command.add("--vm", &attachment.vm, "Set the VM's name").takes("NAME").required();
  command
      .add("--uuid", cli11::text_parser(attachment.uuid, is_uuid, "8-4-4-4-12 hex digits"),
           "Set the VM's UUID")
      .takes("UUID")
      .required();
  command.add("--receiver", &attachment.is_receiver,
              "Share the lock with the sender of a migration");
  command.add("--restore", &attachment.is_restore, "Take over the lock of the saved VM")
      .excludes("--receiver");
  command.add("--override", &attachment.override_unavailable,
              "Succeed without the lock if etcd is unavailable");
  return command;
}

Command lock_detach_command(const std::shared_ptr<LockOptions>& options) {
  Command command =
      lock_subcommand("detach", "Unlock a disk", LockOptions::Action::kDetach, options);
  command.examples = {"vxenstored-replicate lock detach vbd/7/51712"};
  command
      .add("DEVICE", device_parser(options->attachment.device), "Release the lock of this device")
      .required();
  command.add("--path", &options->path, "Also wait for the writes to this block device or file")
      .takes("PATH");
  command.add("--reboot", &options->is_rebooting,
              "Keep the lock for a minute, for the VM's next domain");
  command.add("--saved", &options->is_saved, "Keep the lock until the VM is restored")
      .excludes("--reboot");
  return command;
}

}  // namespace

Command lock_command() {
  Command command("lock", "Lock and unlock disks for the hotplug script");
  command.notes = "Administrators use 'vxs pool locks' and 'vxs pool release'.\n";
  command.examples = {"vxenstored-replicate lock sync"};
  const auto options = std::make_shared<LockOptions>();
  const DurationRange range{std::chrono::milliseconds(1), std::chrono::minutes(10)};
  command
      .add("--timeout", cli11::duration_parser(options->timeout, range),
           "Wait this long for etcd (default: 15s)")
      .takes("DURATION");
  command.subcommands = {lock_subcommand("sync", "Retry this host's pending releases and locks",
                                         LockOptions::Action::kSync, options),
                         lock_attach_command(options), lock_detach_command(options),
                         lock_subcommand("ready", "Check that new locks can be granted",
                                         LockOptions::Action::kReady, options)};
  return command;
}

}  // namespace vxs::replication
