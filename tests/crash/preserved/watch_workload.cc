#include "tests/crash/preserved/watch_workload.hh"

#include <algorithm>
#include <iterator>
#include <utility>

#include "tests/crash/preserved/reply_checks.hh"

namespace vxs::test::preserved {
namespace {

using support::Event;
using support::Frame;
using support::zstrings;

constexpr std::size_t kMaxWatches = 6;
constexpr std::size_t kMaxRetiredTokens = 400;

// Returns how many levels `changed` is below `path`, or nullopt if it is outside that subtree (D1,
// D2).
std::optional<std::uint32_t> levels_below(const std::string& path, const std::string& changed) {
  if (changed == path) return 0;
  if (!changed.starts_with(path + '/')) return std::nullopt;
  const auto from = changed.begin() + static_cast<std::ptrdiff_t>(path.size());
  return static_cast<std::uint32_t>(std::count(from, changed.end(), '/'));
}

}  // namespace

WatchWorkload::WatchWorkload(std::size_t client, bool use_watch_depth, SharedState& shared,
                             std::uint64_t seed)
    : client_(client), use_watch_depth_(use_watch_depth), shared_(shared), random_(seed) {}

void WatchWorkload::queue_random_request(RequestTracker& tracker, bool may_reset) {
  if (may_reset && random_below(150) == 0) return reset(tracker);
  if (watches_.size() < 2 || (watches_.size() < kMaxWatches && random_below(2) == 0))
    return add(tracker);
  const auto it =
      std::next(watches_.begin(), static_cast<std::ptrdiff_t>(random_below(watches_.size())));
  if (it->second.unacknowledged || !it->second.has_initial_event)
    return;  // The watch is not established yet.
  if (random_below(2) == 0) return add_duplicate(tracker, it->first);
  remove(tracker, it);
}

void WatchWorkload::add(RequestTracker& tracker) {
  const std::string token = "w" + std::to_string(client_) + '.' + std::to_string(++serial_);
  Watch watch{.path = {},
              .depth = std::nullopt,
              .owner = std::nullopt,
              .unacknowledged = true,
              .has_initial_event = false,
              .kills = shared_.kills,
              .since = {}};
  if (random_below(4) == 0) {
    watch.path = "/soak/empty/s" + std::to_string(random_below(50));  // This path never exists.
    if (use_watch_depth_ && random_below(2) == 0) watch.depth = random_below(3);
  } else {
    // Often watch the client's own heartbeat, whose event arrives together with the reply to the
    // write.
    watch.owner = random_below(4) == 0 ? client_ : random_below(shared_.heartbeats.size());
    watch.path = heartbeat_path(*watch.owner);
    const auto roll = random_below(4);
    if (roll < 2) watch.path = client_root(*watch.owner);
    // The heartbeat node is one level below the client's root.
    if (use_watch_depth_ && random_below(2) == 0) watch.depth = roll < 2 ? 1 : 0;
  }
  std::string payload = zstrings({watch.path, token});
  if (watch.depth) payload += zstrings({std::to_string(*watch.depth)});
  watches_.emplace(token, std::move(watch));
  ++awaiting_initial_;
  tracker.queue_request(support::kWatch, std::move(payload), 0, [this, token](const Frame& reply) {
    if (const auto found = watches_.find(token); found != watches_.end()) {
      found->second.unacknowledged = false;
      found->second.since = Clock::now();
      ++counts_.registered;
      if (found->second.owner)
        shared_.heartbeats[*found->second.owner].add_watcher(token, Clock::now());
    }
    return check_status(reply, "");
  });
}

void WatchWorkload::add_duplicate(RequestTracker& tracker, const std::string& token) {
  const Watch& watch = watches_.at(token);
  const bool predates_kill = watch.kills != shared_.kills;
  tracker.queue_request(support::kWatch, zstrings({watch.path, token}), 0,
                        [this, predates_kill](const Frame& reply) {
                          if (predates_kill) ++counts_.survived;
                          return check_status(reply, "EEXIST");
                        });
}

WatchWorkload::Watches::iterator WatchWorkload::retire(Watches::iterator it) {
  if (it->second.owner) shared_.heartbeats[*it->second.owner].remove_watcher(it->first);
  if (!it->second.has_initial_event) --awaiting_initial_;
  retired_.push_back(it->first);
  if (retired_.size() > kMaxRetiredTokens) retired_.pop_front();
  return watches_.erase(it);
}

void WatchWorkload::remove(RequestTracker& tracker, Watches::iterator it) {
  const std::string payload = zstrings({it->second.path, it->first});
  retire(it);
  const auto times = random_below(3) == 0 ? 2 : 1;
  for (int n = 0; n < times; ++n) {
    tracker.queue_request(support::kUnwatch, payload, 0, [n](const Frame& reply) {
      return check_status(reply, n == 0 ? "" : "ENOENT");
    });
  }
}

void WatchWorkload::reset(RequestTracker& tracker) {
  for (const auto& [token, watch] : watches_) {
    if (watch.unacknowledged) return;  // Skip the reset while a WATCH is in flight.
  }
  for (auto it = watches_.begin(); it != watches_.end();) it = retire(it);
  tracker.queue_request(support::kResetWatches, zstrings({""}), 0,
                        [](const Frame& reply) { return check_status(reply, ""); });
}

void WatchWorkload::read_heartbeat(RequestTracker& tracker, const std::string& token,
                                   std::size_t owner) {
  const auto min_value = shared_.heartbeats[owner].min_value();
  tracker.queue_request(support::kRead, zstrings({heartbeat_path(owner)}), 0,
                        [this, token, owner, min_value](const Frame& reply) {
                          Heartbeat& heartbeat = shared_.heartbeats[owner];
                          const auto number = reply.is_error() ? -1 : parse_decimal(reply.payload);
                          if (number < 0 || static_cast<std::uint64_t>(number) < min_value ||
                              static_cast<std::uint64_t>(number) > heartbeat.max_value()) {
                            return "expected a number from " + std::to_string(min_value) + " to " +
                                   std::to_string(heartbeat.max_value());
                          }
                          heartbeat.record_observed(token, static_cast<std::uint64_t>(number));
                          return std::string();
                        });
}

std::string WatchWorkload::check_event_path(const Event& event, const Watch& watch) const {
  const auto levels = levels_below(watch.path, event.path);
  if (!levels) return "is not at or below " + watch.path;
  if (!watch.owner && *levels != 0) return "never changed";
  if (watch.depth && *levels > *watch.depth) {
    return "is " + std::to_string(*levels) + " levels below " + watch.path +
           ", but the watch's depth is " + std::to_string(*watch.depth);
  }
  return "";
}

void WatchWorkload::on_event(const Event& event, RequestTracker& tracker) {
  const auto found = watches_.find(event.token);
  if (found == watches_.end()) {
    if (std::find(retired_.begin(), retired_.end(), event.token) != retired_.end()) return;
    throw Violation("event for a watch that was never registered: " + event.path + " " +
                    event.token);
  }
  Watch& watch = found->second;
  if (std::string error = check_event_path(event, watch); !error.empty()) {
    throw Violation("watch " + event.token + " fired for " + event.path + ", which " + error);
  }
  // Events for changes that were already in flight may precede the initial event.
  const bool is_initial = !watch.has_initial_event && event.path == watch.path;
  if (is_initial) {
    watch.has_initial_event = true;
    --awaiting_initial_;
  }
  // Read the heartbeat only for the initial event or an event on the heartbeat node itself, so that
  // other events cannot mask a lost one.
  if (watch.owner && (is_initial || event.path == heartbeat_path(*watch.owner))) {
    read_heartbeat(tracker, event.token, *watch.owner);
  }
}

std::string WatchWorkload::check_overdue(Time from, Time now) const {
  for (const auto& [token, watch] : watches_) {
    if (!watch.unacknowledged && !watch.has_initial_event &&
        now - std::max(from, watch.since) > shared_.timeout) {
      return "watch " + token + " on " + watch.path +
             " was acknowledged, but its initial event did not arrive";
    }
  }
  return "";
}

void WatchWorkload::on_disconnected() {
  for (auto it = watches_.begin(); it != watches_.end();) it = retire(it);
  retired_.clear();
  awaiting_initial_ = 0;
}

}  // namespace vxs::test::preserved
