#include "replication/locks/host_locks.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <map>
#include <set>

#include "protocol/escape.hh"

namespace vxs::replication {
namespace {

bool has_holder(const Holders& holders, const std::string& id) {
  return std::ranges::find(holders, id, &Holder::id) != holders.end();
}

/// Adds the device to a lock that this host already has for the VM. Returns false if there is none.
bool reuse_lock(LocalLocks& local, const Attachment& attachment) {
  for (LocalLock& lock : local.locks) {
    if (lock.disk != attachment.disk || lock.state != LocalLock::State::kLocked) continue;
    const bool is_kept = lock.kept_until != std::chrono::steady_clock::time_point{};
    if (lock.holder.uuid == attachment.uuid && (is_kept || lock.domid == attachment.domid)) {
      lock.domid = attachment.domid;
      lock.kept_until = {};
    } else if (!is_kept || attachment.domid != 0) {
      // pygrub attaches the disk to dom0 between the two domains of a reboot.
      continue;
    }
    lock.devices.insert(attachment.device);
    return true;
  }
  return false;
}

}  // namespace

LockStore HostLocks::store(std::chrono::milliseconds timeout) const {
  return {run_dir_ + "/socket", std::chrono::steady_clock::now() + timeout};
}

Result<LocalLock::State> HostLocks::attach(const Attachment& attachment,
                                           std::chrono::milliseconds timeout) const {
  using State = LocalLock::State;
  std::string id;
  VXS_TRY(update_local([&](LocalLocks& local) {
    if (reuse_lock(local, attachment)) return;
    id = local.id_prefix + random_lock_id();
    local.locks.push_back(
        {.disk = attachment.disk,
         .domid = attachment.domid,
         .devices = {attachment.device},
         .holder = {.host = host_,
                    .boot_id = boot_id_,
                    .id = id,
                    .uuid = attachment.uuid,
                    .since = std::time(nullptr),
                    .vm = protocol::escaped(attachment.vm).substr(0, kMaxVmNameBytes)}});
  }));
  if (id.empty()) return State::kLocked;

  const Result<void> taken = publish(store(timeout), attachment.disk, id, attachment.is_receiver);
  const bool may_write =
      taken || (attachment.override_unavailable && taken.error().kind == Error::Kind::kIo);
  const State state = taken ? State::kLocked : State::kUnlocked;
  LocalLocks updated = VXS_TRY(update_local([&](LocalLocks& local) {
    LocalLock* const lock = local.find(id);
    if (lock == nullptr) return;
    lock->state = state;
    if (!may_write) lock->devices.clear();
  }));
  if (!may_write) return tl::unexpected(taken.error());
  if (updated.find(id) == nullptr) return rejected("the device was detached in the meantime");
  return state;
}

Result<void> HostLocks::detach(const std::string& device, std::chrono::milliseconds keep,
                               std::chrono::milliseconds timeout) const {
  std::map<std::string, std::string> disks;  // by holder ID
  LocalLocks updated = VXS_TRY(update_local([&](LocalLocks& local) {
    for (LocalLock& lock : local.locks) {
      if (lock.devices.erase(device) == 0) continue;
      disks[lock.holder.id] = lock.disk;
      if (keep.count() > 0 && lock.state == LocalLock::State::kLocked) {
        lock.kept_until = std::chrono::steady_clock::now() + keep;
      }
    }
  }));
  const LockStore client = store(timeout);
  for (const auto& [id, disk] : disks) {
    if (updated.find(id) == nullptr) VXS_TRY(publish(client, disk));
  }
  return {};
}

Result<std::vector<Error>> HostLocks::sync(std::chrono::milliseconds timeout) const {
  const LockStore client = store(timeout);
  const LockTable table = VXS_TRY(client.list(host_));
  LocalLocks loaded = VXS_TRY(update_local());
  std::vector<Error> errors;
  const auto report = [&errors](const char* verb, const std::string& disk, Error error) {
    error.message = fmt::format("cannot {} disk {}: {}", verb, disk, error.message);
    errors.push_back(std::move(error));
  };
  const auto obsolete = [&](const Holder& holder) { return is_obsolete(holder, loaded); };
  for (const auto& [disk, holders] : table) {
    if (!holders || std::ranges::none_of(*holders, obsolete)) continue;
    const Result<void> released = publish(client, disk);
    if (!released) report("release", disk, released.error());
  }
  for (const LocalLock& lock : loaded.locks) {
    if (lock.state == LocalLock::State::kPending) continue;
    const auto entry = table.find(lock.disk);
    const bool is_listed =
        entry != table.end() && has_holder(entry->second.value_or(Holders{}), lock.holder.id);
    if (is_listed && lock.state == LocalLock::State::kLocked) continue;
    const Result<void> taken = publish(client, lock.disk, lock.holder.id);
    if (!taken) report("lock attached", lock.disk, taken.error());
    if (!taken && taken.error().kind == Error::Kind::kIo) continue;
    VXS_TRY(update_local([&](LocalLocks& local) {
      if (LocalLock* const current = local.find(lock.holder.id)) {
        current->state = taken ? LocalLock::State::kLocked : LocalLock::State::kUnlocked;
      }
    }));
  }
  return errors;
}

Result<LocalLocks> HostLocks::update_local(const std::function<void(LocalLocks&)>& change) const {
  return update_local_locks(run_dir_ + "/disk-locks", boot_id_, change);
}

bool HostLocks::is_obsolete(const Holder& holder, LocalLocks& local) const {
  if (holder.host != host_) return false;
  if (holder.boot_id != boot_id_) return own_boots_.contains(holder.boot_id);
  return holder.id.starts_with(local.id_prefix) && local.find(holder.id) == nullptr;
}

Result<void> HostLocks::publish(const LockStore& store, const std::string& disk,
                                const std::string& id, bool is_receiver) const {
  return store.update(disk, [&](Holders& holders) -> Result<void> {
    LocalLocks local = VXS_TRY(update_local());
    std::erase_if(holders, [&](const Holder& holder) { return is_obsolete(holder, local); });
    const LocalLock* const lock = local.find(id);
    if (lock == nullptr || has_holder(holders, id)) return {};
    if (const Holder* const other = find_conflict(holders, lock->holder, is_receiver)) {
      return rejected(fmt::format("in use by {} on {} since {}", other->vm, other->host,
                                  format_lock_time(other->since)));
    }
    holders.push_back(lock->holder);
    return {};
  });
}

Result<std::vector<std::string>> release_host(const HostLocks& own, const std::string& host,
                                              const std::function<Result<void>()>& fence,
                                              std::chrono::milliseconds timeout) {
  const LockTable table = VXS_TRY(own.store(timeout).list(host));
  std::set<std::string> ids;
  std::vector<std::string> disks;
  for (const auto& [disk, holders] : table) {
    for (const Holder& holder : holders.value_or(Holders{})) {
      if (holder.host != host) continue;
      ids.insert(holder.id);
      if (disks.empty() || disks.back() != disk) disks.push_back(disk);
    }
  }
  if (disks.empty()) return not_found(fmt::format("{} holds no locks", host));
  VXS_TRY(fence());
  const LockStore store = own.store(timeout);
  const auto remove_fenced = [&ids](Holders& holders) -> Result<void> {
    std::erase_if(holders, [&ids](const Holder& holder) { return ids.contains(holder.id); });
    return {};
  };
  for (const std::string& disk : disks) VXS_TRY(store.update(disk, remove_fenced));
  return disks;
}

std::string format_lock_time(std::int64_t since) {
  const std::time_t then = since, current = std::time(nullptr);
  std::tm parts{}, today{};
  ::localtime_r(&then, &parts);
  ::localtime_r(&current, &today);
  const bool is_today = parts.tm_year == today.tm_year && parts.tm_yday == today.tm_yday;
  std::array<char, 32> text{};
  return {text.data(),
          std::strftime(text.data(), text.size(), is_today ? "%H:%M" : "%Y-%m-%d %H:%M", &parts)};
}

}  // namespace vxs::replication
