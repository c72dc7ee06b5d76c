#include "replication/copies/copy_set.hh"

#include <fmt/format.h>

#include <system_error>

#include "daemon/logging/spdlog.hh"
#include "protocol/escape.hh"
#include "store/base/byte_size.hh"

namespace vxs::replication {
namespace {

constexpr std::size_t kMaxFollowedHosts = 512;
/// A query gives up if a round takes this long.
constexpr std::chrono::seconds kMaxWaitForRound{60};

}  // namespace

void CopySet::stop() {
  for (auto& [host, copy] : copies_) copy.thread.request_stop();
  for (auto& [host, copy] : copies_) copy.thread = {};
}

void CopySet::set_plan(CopyPlan plan) {
  const std::scoped_lock lock(mutex_);
  if (std::exchange(plan_, std::make_shared<const CopyPlan>(std::move(plan)))) return;
  for (auto& [host, copy] : copies_) copy.changed.notify_all();
}

void CopySet::add(const std::string& host) {
  const std::scoped_lock lock(mutex_);
  if (!is_valid_name(host) || copies_.size() >= kMaxFollowedHosts) return;
  Copy& copy = copies_[host];
  if (copy.thread.joinable()) return;
  try {
    copy.thread = std::jthread(
        [this, host, &copy](const std::stop_token& stop) { follow(host, copy, stop); });
  } catch (const std::system_error& error) {
    copy.result = os_error("cannot start a thread", error.code().value());
  }
}

void CopySet::follow(const std::string& host, Copy& copy, const std::stop_token& stop) {
  HostFollower follower(context_, host, stop);
  bool has_logged_failure = false;
  std::unique_lock lock(mutex_);
  copy.changed.wait(lock, stop, [this] { return plan_ != nullptr; });
  while (!stop.stop_requested()) {
    const auto plan = plan_;
    const auto used_at = copy.used_at;
    const Clock::time_point start = Clock::now();
    copy.is_awaited = false;
    lock.unlock();
    Result<void> result = follower.run_round(*plan, used_at);
    CopyEntry entry = follower.entry();
    lock.lock();
    copy.updated_at = Clock::now();
    if (result) copy.succeeded_at = copy.updated_at;
    const bool is_failing = copy.updated_at > copy.succeeded_at + kStaleAfterFailing &&
                            entry.offer.sharing == Sharing::kShared &&
                            result.error().kind != Error::Kind::kNotFound;
    if (!std::exchange(has_logged_failure, is_failing) && is_failing)
      spdlog::warn("cannot update the copy of {}: {}", host, result.error().text());
    const bool is_in_use = used_at && start < *used_at + HostFollower::kInUseFor;
    copy.is_ready = (entry.seq != 0 || (is_in_use && !copy.is_awaited)) &&
                    (!follower.has_more() || (copy.is_ready && copy.entry.seq != 0));
    copy.entry = std::move(entry);
    copy.result = std::move(result);
    copy.changed.notify_all();
    if (follower.has_more()) continue;
    copy.changed.wait_until(lock, stop, start + kCopyPollInterval, [&] { return copy.is_awaited; });
  }
}

Inventory CopySet::inventory() const {
  const std::scoped_lock lock(mutex_);
  const Clock::time_point time = Clock::now();
  Inventory inventory;
  for (const auto& [host, copy] : copies_) {
    if (host == context_.name) continue;
    CopyEntry& entry = inventory[host] = copy.entry;
    entry.advance(time - copy.updated_at);
    const std::chrono::microseconds age(entry.offer.state.age_us);
    const bool is_old = (age.count() < 0 || age > kStaleAge) && time > copy.added_at + kStaleAge;
    const bool is_failing = !copy.result && time > copy.succeeded_at + kStaleAfterFailing;
    entry.is_stale = entry.offer.sharing == Sharing::kShared && (is_old || is_failing);
    if (!copy.result) entry.error = protocol::escaped(copy.result.error().text());
    if (time > copy.updated_at + kStaleAge)
      entry.error = "an update has not finished; a disk or the network may be hanging";
  }
  return inventory;
}

Result<void> CopySet::request(const std::string& host,
                              const std::function<bool(const std::string&)>& progress) {
  add(host);
  std::unique_lock lock(mutex_);
  const auto found = copies_.find(host);
  if (found == copies_.end()) return not_found("this machine does not follow " + host);
  Copy& copy = found->second;
  copy.used_at = Clock::now();
  // Unless the host is unreachable, another attempt is quick.
  if (copy.entry.seq == 0 && (copy.result || copy.result.error().kind != Error::Kind::kIo))
    copy.is_ready = false;
  copy.is_awaited = copy.is_awaited || !copy.is_ready;
  copy.changed.notify_all();
  while (!copy.changed.wait_for(lock, std::chrono::seconds(1), [&] { return copy.is_ready; })) {
    if (Clock::now() > copy.updated_at + kMaxWaitForRound ||
        !progress(
            fmt::format("fetching the history of {}: {}", host, format_size(copy.entry.bytes))))
      return rejected("the fetch has not finished", "see 'vxs pool copies'");
  }
  return copy.result;
}

}  // namespace vxs::replication
