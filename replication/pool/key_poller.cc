#include "replication/pool/key_poller.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vxs::replication {
namespace {

/// A leader cannot send heartbeats while etcd is unavailable. Once etcd is back, it has at least
/// this long to send one.
constexpr Time kGracePeriod = std::chrono::milliseconds(300);

}  // namespace

Action KeyPoller::next(Time now) const {
  if (now < next_poll_) return Wait{next_poll_};
  return state_request(options_->store);
}

Result<void> KeyPoller::update(Time sent_at, Time now, const Page& page, bool expects_agent) {
  next_poll_ = now + options_->ttl / 10;
  StoreState state = VXS_TRY(parse_state_reply(options_->store, page));
  if (state.key && is_agent(state.key->state) != expects_agent) {
    return rejected(fmt::format("store '{}' already exists in etcd as {}: choose another name",
                                options_->store, expects_agent ? "an HA store" : "a host"));
  }
  has_changed_ =
      unchanged_since_ && (state.revision != state_.revision || state.value != state_.value);
  state_ = std::move(state);
  if (has_changed_ || !unchanged_since_) unchanged_since_ = now;
  if (std::exchange(has_failed_, false))
    unchanged_since_ = std::max(*unchanged_since_, now - ttl() + kGracePeriod);
  unchanged_for_ = sent_at - *unchanged_since_;
  return {};
}

bool KeyPoller::is_term_of(const std::optional<LeaderKey>& own) const {
  return state_.key && own && state_.key->id == own->id && state_.key->term == own->term;
}

bool KeyPoller::may_take_over(bool is_own) const {
  const std::optional<LeaderKey>& key = state_.key;
  if (!key || has_expired()) return true;
  if (!is_released(key->state)) return is_own;
  return key->successor.empty() || key->successor == options_->host;
}

/// The holder may be configured with a longer TTL than this host.
Time KeyPoller::ttl() const {
  return std::max<Time>(options_->ttl,
                        std::chrono::milliseconds(state_.key ? state_.key->ttl_ms : 0));
}

}  // namespace vxs::replication
