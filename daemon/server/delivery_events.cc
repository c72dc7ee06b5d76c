// Watch events on their way to clients, and what becomes of those that are not read (conformance
// D14 to D16, G5, G6).
#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/server/delivery.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

using protocol::Header;
namespace {

/// Events that a guest's transaction fires in one pass of the loop: a tenth of a millisecond.
constexpr std::size_t kEventsAtOnce = 100;
/// Guests stop waiting for a ring that leaves an event unread for so long (G5).
constexpr std::int64_t kStuckUs = 1'000'000;
/// Events that others cause fill at most this part of a guest's memory (G6).
constexpr std::uint32_t kPartForOthers = 4;
/// The most unread events of a guest, and of a client on the socket when a guest causes one more.
constexpr std::size_t kMostOfGuest = 500;
constexpr std::size_t kMostOfSocket = 10'000;

}  // namespace

void Delivery::send_event(Connection& connection, const store::Watch& watch, std::string_view path,
                          Seq required) {
  if (!connection.is_open() || !connection.gets_events) return;
  if (path.size() + watch.token.size() + 2 > protocol::kMaxPayload) return;  // B9, XSA-324
  if (required <= log_.released()) required = 0;
  const bool special = path.starts_with('@');
  const std::size_t bytes = path.size() + watch.token.size() + 2 + protocol::kHeaderSize;
  const bool by_others = &connection != causer_;
  if (!special) {
    if (!connection.has_summary() && leaves_too_much(connection, bytes, by_others)) {
      add_summary(connection, required);
      if (connection.has_summary()) return connection.outbox.count_merged();
    }
    if (connection.has_summary()) path = Watches::visible_path(watch, watch.path);
  }
  queue_event(connection, watch.token, path,
              {.merge = !special, .required = required, .by_others = by_others});
}

void Delivery::queue_event(Connection& connection, std::string_view token, std::string_view path,
                           Outbox::EventTerms terms) {
  Outbox& outbox = connection.outbox;
  if (connection.account) {
    const std::size_t bytes = path.size() + token.size() + 2 + protocol::kHeaderSize;
    if (!connection.account->fits(config::Quota::kMemory, bytes)) {  // D16
      connection.account->hit(config::Quota::kMemory);
      return outbox.count_dropped();
    }
    terms.queued_us = clock_.monotonic_us();
  }
  if (outbox.unsent_event_bytes() == 0) connection.stuck = false;
  if (cause_ && terms.by_others && !connection.stuck && !connection.has_summary()) {  // G5
    terms.cause = cause_;
    terms.queued_us = clock_.monotonic_us();
  }
  if (!outbox.append_event(path, token, terms)) {
    if (outbox.overflowed()) {
      overflow(connection);
      mark_dirty(connection);
    }
    return;
  }
  if (terms.queued_us != 0 && !connection.expiring) {
    connection.expiring = true;
    expiring_.push_back(&connection);
  }
  ++events_;
  mark_waiting(connection, terms.required);
  mark_dirty(connection);
}

bool Delivery::leaves_too_much(const Connection& connection, std::size_t bytes,
                               bool by_others) const {
  const Outbox& outbox = connection.outbox;
  if (outbox.unsent_event_bytes() + bytes > max_event_bytes_) return true;
  if (connection.account == nullptr) return cause_ && outbox.unsent_events() >= kMostOfSocket;
  // A summary has an event for each watch, and must not lead to the next one.
  const std::size_t events = outbox.unsent_events();
  const auto& watches = domains_.session(connection.id()).watches;
  if (events >= kMostOfGuest && events >= kMostOfGuest + 2 * watches.size()) return true;
  const std::uint32_t most = connection.account->limit(config::Quota::kMemory) / kPartForOthers;
  return by_others && most != 0 && outbox.bytes_by_others() + bytes > most;
}

void Delivery::add_summary(Connection& connection, Seq required) {
  connection.summary = connection.outbox.end();
  for (const store::Watch* watch : domains_.watches_in_order(connection.id())) {
    const std::string_view path = Watches::visible_path(*watch, watch->path);
    if (path.starts_with('@')) continue;
    // Not merged with one that is queued already: that one leaves before the summary begins.
    queue_event(connection, watch->token, path,
                {.merge = false, .required = required, .by_others = true});
  }
}

void Delivery::look_at_unread_events() {
  const std::int64_t now = clock_.monotonic_us();
  std::erase_if(expiring_, [&](Connection* connection) {
    // Leave a dirty outbox to the transport: a change here would publish its reply without the
    // count of answered requests.
    if (connection->dirty) return false;
    Outbox& outbox = connection->outbox;
    const bool ring = connection->peer().ring;
    if (const auto since = outbox.waited_for_since(); ring && since && now - *since >= kStuckUs) {
      connection->stuck = true;
      outbox.release_causes();
    }
    if (watch_event_us_ != 0) drop_old_events(*connection, now - watch_event_us_);
    connection->expiring =
        (ring ? outbox.oldest_event_us() : outbox.waited_for_since()).has_value();
    return !connection->expiring;
  });
}

void Delivery::drop_old_events(Connection& connection, std::int64_t until_us) {
  Outbox& outbox = connection.outbox;
  const bool ring = connection.peer().ring;
  const auto oldest = ring ? outbox.oldest_event_us() : outbox.waited_for_since();
  if (!oldest || *oldest > until_us) return;
  mark_dirty(connection);
  connection.summary.reset();  // positions change
  if (ring) {
    expired_events_ += outbox.expire(until_us);
    return;
  }
  outbox.drop_events();
  outbox.release_causes();
  add_summary(connection, log_.awaited());
  warn(Repeated::kUnread,
       fmt::format("{} has not read its watch events for {} s: it gets one for each watch instead",
                   connection.describe(), watch_event_us_ / 1'000'000));
}

// --- events of commits -----------------------------------------------------------

std::optional<store::Tree> Delivery::find_events(std::span<const store::Change> changes,
                                                 const transactions::Branch* branch) {
  fired_.clear();
  if (branch == nullptr) {
    transactions::fired_by_request(head_.tree(), changes, fired_);
  } else {
    transactions::fired_by_transaction(head_.tree(), changes, branch->log(), fired_);
  }
  // Only a removal needs the old tree. Without a copy of it, nodes are changed in place.
  const bool removes =
      std::any_of(fired_.begin(), fired_.end(), [](const auto& one) { return one.removed; });
  if (!removes) return std::nullopt;
  return head_.tree();
}

void Delivery::fire(Seq seq, const std::optional<store::Tree>& before, bool of_transaction) {
  if (fired_.empty()) return;
  const store::Tree& old = before ? *before : head_.tree();
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, seq);
  };
  // The commit of so many changes has taken this pass's portion already.
  const std::size_t first = fired_.size() > kEventsAtOnce ? 0 : kEventsAtOnce;
  const std::size_t most = of_transaction && causer_ != nullptr ? first : ~std::size_t{0};
  const std::size_t reported = watches_.fire(fired_, old, head_.tree(), emit, most);
  if (reported == fired_.size()) return;
  unreported_.push_back(Unreported{.seq = seq,
                                   .fired = std::exchange(fired_, {}),
                                   .before = old,
                                   .after = head_.tree(),
                                   .reported = reported});
}

void Delivery::report_later(Connection& connection, const Header& end,
                            std::unique_ptr<transactions::Branch> branch) {
  Unreported& rest = unreported_.back();
  rest.branch = std::move(branch);
  rest.connection = connection.id();
  rest.ordinal = connection.ordinal;
  rest.end = end;
  rest.cause = cause_;
  connection.wait_for(Connection::Wait::kCompletion);
  connection.reporting = true;
}

void Delivery::report_more() {
  assert(has_unreported());
  Unreported& rest = unreported_.front();
  const auto found = connections_.find(rest.connection);
  Connection* const connection = found == connections_.end() ? nullptr : found->second.get();
  causer_ = connection;
  cause_ = rest.cause;
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, rest.seq);
  };
  const auto left = std::span(rest.fired).subspan(rest.reported);
  rest.reported += watches_.fire(left, rest.before, rest.after, emit, kEventsAtOnce);
  if (rest.reported == rest.fired.size()) {
    if (connection != nullptr) connection->reporting = false;
    // The ring may have begun anew meanwhile.
    if (connection != nullptr && connection->waits_for() == Connection::Wait::kCompletion &&
        connection->ordinal == rest.ordinal) {
      Reply reply = reply_data();
      reply.from_head = true;
      complete(*connection, rest.end, reply);
    }
    if (connection != nullptr) mark_dirty(*connection);
  } else {
    unreported_.push_back(std::move(rest));  // the others' turn
  }
  unreported_.pop_front();
  end_cause();
}

}  // namespace vxs::daemon
