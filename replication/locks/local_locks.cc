#include "replication/locks/local_locks.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <random>

#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

// The first line of the file is "BOOT_ID ID_PREFIX". Each further line is
// "DISK STATE DOMID DEVICE,... KEPT_UNTIL HOLDER".

namespace vxs::replication {
namespace {

std::string format_local_locks(const LocalLocks& local, const std::string& boot_id) {
  std::string text = fmt::format("{} {}\n", boot_id, local.id_prefix);
  for (const LocalLock& lock : local.locks) {
    text += fmt::format("{} {} {} {} {} {}\n", lock.disk, static_cast<char>(lock.state), lock.domid,
                        fmt::join(lock.devices, ","), lock.kept_until.time_since_epoch().count(),
                        format_holder(lock.holder));
  }
  return text;
}

std::optional<LocalLock> parse_local_lock(std::string_view line) {
  using Clock = std::chrono::steady_clock;
  const std::string_view disk = consume_until(line, ' ');
  const std::string_view state = consume_until(line, ' ');
  const auto domid = parse_integer<std::uint32_t>(consume_until(line, ' '));
  const auto devices = split_nonempty(consume_until(line, ' '), ',');
  const auto kept_until = parse_integer<Clock::rep>(consume_until(line, ' '));
  auto holder = parse_holder(line);
  if ((state != "p" && state != "l" && state != "u") || !domid || !kept_until || !holder) {
    return std::nullopt;
  }
  LocalLock lock{.disk = std::string(disk),
                 .state = static_cast<LocalLock::State>(state.front()),
                 .domid = *domid,
                 .kept_until = Clock::time_point(Clock::duration(*kept_until)),
                 .holder = *std::move(holder)};
  for (const std::string_view device : devices) lock.devices.emplace(device);
  return lock;
}

std::optional<LocalLocks> parse_local_locks(std::string_view text, const std::string& boot_id) {
  if (!consume_prefix(text, boot_id + ' ')) return LocalLocks{random_lock_id(), {}};
  LocalLocks local{std::string(consume_until(text, '\n')), {}};
  if (local.id_prefix.empty()) return std::nullopt;
  for (const std::string_view line : split_lines(text)) {
    auto lock = parse_local_lock(line);
    if (!lock) return std::nullopt;
    local.locks.push_back(*std::move(lock));
  }
  return local;
}

void erase_unused(LocalLocks& local) {
  const auto time = std::chrono::steady_clock::now();
  for (LocalLock& lock : local.locks) {
    if (lock.kept_until <= time) lock.kept_until = {};
  }
  std::erase_if(local.locks, [time](const LocalLock& lock) {
    return lock.devices.empty() && lock.kept_until <= time;
  });
}

}  // namespace

LocalLock* LocalLocks::find(const std::string& id) {
  const auto found =
      std::ranges::find_if(locks, [&id](const LocalLock& lock) { return lock.holder.id == id; });
  return found == locks.end() ? nullptr : &*found;
}

Result<LocalLocks> update_local_locks(const std::string& directory, const std::string& boot_id,
                                      const std::function<void(LocalLocks&)>& change) {
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  if (error) return os_error("cannot create", directory, error.value());
  // Other users could open the directory and lock it, but they cannot open this file.
  const std::string mutex_path = directory + "/.lock";
  const Descriptor mutex(::open(mutex_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!mutex || ::flock(mutex.get(), LOCK_EX) != 0) {
    return os_error("cannot lock", mutex_path, errno);
  }
  const std::string path = directory + "/attached";
  const auto file = read_text(path);
  if (!file && file.error() != ENOENT) return os_error("cannot read", path, file.error());
  const std::string before = file.value_or("");
  auto local = parse_local_locks(before, boot_id);
  if (!local) return damaged(fmt::format("cannot read {}: the file is malformed", path));
  erase_unused(*local);
  if (change) change(*local);
  erase_unused(*local);
  if (const std::string after = format_local_locks(*local, boot_id); after != before) {
    const auto saved = replace_file(path, after);
    if (!saved) return os_error("cannot write", path, saved.error());
  }
  return *std::move(local);
}

std::string random_lock_id() {
  std::random_device random;
  return fmt::format("{:08x}{:08x}", random(), random());
}

}  // namespace vxs::replication
