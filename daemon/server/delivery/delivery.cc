#include "daemon/server/delivery/delivery.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "protocol/path.hh"
#include "protocol/wire.hh"
#include "store/base/plural.hh"
#include "store/xen/paths.hh"

namespace vxs::daemon {

using protocol::ErrorCode;
using protocol::Header;
using protocol::MessageType;

namespace {

/// Replies up to this size, which covers OK and all errors, are exempt from the memory quota (G6).
constexpr std::size_t kMaxExemptReplyBytes = 16;
constexpr std::string_view kNoMemory{"ENOMEM\0", 7};

}  // namespace

DomId responsible_for_event(const Connection& watcher, DomId writer, std::string_view path) {
  const DomId owner = watcher.responsible_domain();
  if (owner == CrashLedger::kHost || owner == writer) return writer;
  if (writer == CrashLedger::kHost) return owner;
  return xen::frontend_owner(path).value_or(owner) == owner ? owner : writer;
}

Delivery::Delivery(const Connections& connections, Watches& watches, const Domains& domains,
                   const transactions::Head& head, const RecordLog& log, Clock& clock,
                   Observer& observer, CrashLedger& crashes, std::size_t max_event_bytes,
                   std::int64_t watch_event_timeout_us)
    : watches_(watches),
      domains_(domains),
      head_(head),
      log_(log),
      clock_(clock),
      observer_(observer),
      crashes_(crashes),
      backpressure_(
          connections, clock, observer, crashes,
          [this](Connection& connection) { mark_dirty(connection); }, max_event_bytes,
          watch_event_timeout_us) {}

void Delivery::begin_request(Connection& client) {
  requester_ = &client;
  if (!client.account) return;
  client.account->clear_quota_hit();
  request_ref_ = std::make_shared<RequestInFlight>(client.account);
}

void Delivery::end_request() noexcept {
  requester_ = nullptr;
  request_ref_.reset();
}

// --- replies -----------------------------------------------------------------

std::optional<ErrorCode> Delivery::respond(const Request& request, const Reply& reply) {
  if (reply.from_head) request.connection.pending_seq = log_.pending_seq();
  return send_reply(request.connection, request.header, reply);
}

std::optional<ErrorCode> Delivery::send_reply(Connection& connection, const Header& request,
                                              const Reply& reply) {
  const bool too_big = reply.ok && reply.data.size() > protocol::kMaxPayload &&
                       !(request.type == static_cast<std::uint32_t>(MessageType::kDirectory) &&
                         allows_large_directory_replies(connection));
  const bool ok = reply.ok && !too_big;
  std::string error;
  std::optional<ErrorCode> failure;
  if (!ok) {
    failure = too_big ? ErrorCode::k2big : reply.error;
    error = protocol::error_name(*failure);
    error.push_back('\0');
  }
  std::string_view payload = ok ? reply.data : std::string_view(error);
  std::uint32_t type = ok ? request.type : static_cast<std::uint32_t>(MessageType::kError);
  if (connection.account && payload.size() > kMaxExemptReplyBytes &&
      !connection.account->fits(config::Quota::kMemory, payload.size() + protocol::kHeaderSize)) {
    connection.account->record_exceeded(config::Quota::kMemory);
    payload = kNoMemory;
    failure = ErrorCode::kNomem;
    type = static_cast<std::uint32_t>(MessageType::kError);
  }
  const Seq required = reply.from_head ? log_.pending_seq() : 0;
  connection.outbox.append_reply(Header{.type = type,
                                        .req_id = request.req_id,
                                        .tx_id = request.tx_id,
                                        .len = static_cast<std::uint32_t>(payload.size())},
                                 payload, required,
                                 requester_ == &connection ? request_ref_ : RequestRef{});
  if (observer_.wants(logging::TraceSwitch::kIo))
    observer_.reply_queued(connection.peer(), !failure, payload);
  mark_waiting(connection, required);
  mark_dirty(connection);
  // If the reply could not be stored for lack of memory, close the connection if it is a socket,
  // because its client can reconnect. A kernel cannot reconnect, so its ring waits for memory
  // instead.
  const bool reply_lost = connection.outbox.has_deferred_reply() && !connection.peer().ring;
  if (reply_lost || connection.outbox.overflowed()) close_on_overflow(connection);
  return failure;
}

void Delivery::complete(Connection& connection, const Header& request, const Reply& reply) {
  connection.set_wait_reason(Connection::Wait::kNone);
  respond({.connection = connection, .header = request, .payload = {}}, reply);
}

void Delivery::close_on_overflow(Connection& connection) {
  if (!connection.is_open()) return;
  const auto line =
      limiter_.filter(0, logging::RateLimiter::to_time_point(clock_.monotonic_us()),
                      fmt::format("closing {}: out of memory with {} bytes unsent",
                                  connection.describe(), connection.outbox.unsent_bytes()));
  if (line) observer_.warn(*line);
  connection.close();
}

// --- watch events ------------------------------------------------------------

void Delivery::send_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                          Seq required, EventSource source) {
  if (!watcher.is_open() || !watcher.receives_events) return;
  const DomId writer = crashes_.current_domain();
  const DomId responsible = responsible_for_event(watcher, writer, path);
  if (responsible == writer) return queue_event(watcher, watch, path, required, source);
  crashes_.run(responsible, Work::kServing,
               [&] { queue_event(watcher, watch, path, required, source); });
}

void Delivery::queue_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                           Seq required, EventSource source) {
  ++fired_count_;
  const std::size_t payload_size = path.size() + watch.token().size() + 2;
  if (payload_size > protocol::kMaxPayload)
    return backpressure_.record_too_long(watcher);  // XSA-324
  const Outbox::EventOptions options{
      .merge = !protocol::is_special(path),
      .required = required <= log_.released_seq() ? 0 : required,
      .source = source,
      .watch_path_size = Watches::visible_path(watch, watch.path()).size(),
      .queued_us = watcher.account ? clock_.monotonic_us() : 0,  // only guests' events expire
      .self_caused = &watcher == requester_};
  Outbox& outbox = watcher.outbox;
  const Outbox::MergeResult merged = outbox.merge_event(path, watch.token(), options);
  if (merged == Outbox::MergeResult::kAncestor) backpressure_.count_coalesced();
  if (merged != Outbox::MergeResult::kNo) return;
  if (!backpressure_.reserve_space(watcher, source, protocol::kHeaderSize + payload_size)) {
    return backpressure_.record_dropped(watcher, source);
  }
  if (!outbox.append_event(path, watch.token(), options))
    return backpressure_.record_out_of_memory(watcher);
  ++event_count_;
  backpressure_.on_event_queued(watcher, requester_, request_ref_);
  mark_waiting(watcher, options.required);
  mark_dirty(watcher);
}

EventSource Delivery::source_of(const store::Origin& origin) const noexcept {
  return domains_.served_from_startup(origin.domid) ? kHostSource : origin.connection;
}

void Delivery::fire_special(std::string_view name, std::optional<DomId> domid) {
  const Seq seq = log_.journal().last_seq();
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, seq);
  };
  watches_.fire_special(name, domid, head_.tree(), emit);
}

void Delivery::refire(const ReplayedEvents& replayed) {
  std::map<DomId, std::uint64_t> skipped;
  for (const auto& event : replayed.events()) {
    const DomId domid =
        source_of(event.origin) == kHostSource ? CrashLedger::kHost : event.origin.domid;
    if (crashes_.is_abandoned(domid, Work::kEvents)) {
      ++skipped[domid];
    } else {
      crashes_.run(domid, Work::kEvents, [&] { refire(event); });
    }
  }
  for (const auto& [domid, count] : skipped) {
    observer_.error(fmt::format(
        "dropping the watch events of the last {} by dom{}: firing them crashed the daemon",
        plural(count, "change"), domid));
  }
}

void Delivery::refire(const ReplayedEvents::Event& event) {
  std::vector<transactions::FiredPath> fired;
  for (const auto& entry : event.paths) {
    fired.push_back(entry.fired);
    fired.back().path = entry.path;
  }
  queue_events(fired, event.before, event.after, 0, source_of(event.origin));
  if (event.special.empty()) return;
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, 0);
  };
  watches_.fire_special(event.special, {}, event.after, emit);
  if (event.domid) watches_.fire_special(event.special, event.domid, event.after, emit);
}

// --- events fired by commits -----------------------------------------------------

std::optional<store::Tree> Delivery::collect_events(std::span<const store::Change> changes,
                                                    const transactions::Branch* branch) {
  fired_.clear();
  if (branch == nullptr) {
    transactions::fired_by_request(head_.tree(), changes, fired_);
  } else {
    transactions::fired_by_transaction(head_.tree(), changes, branch->log(), fired_);
  }
  // Only removals need the old tree. Avoid copying it otherwise, so that nodes can be modified in
  // place.
  const bool has_removals =
      std::any_of(fired_.begin(), fired_.end(), [](const auto& entry) { return entry.removed; });
  if (!has_removals) return std::nullopt;
  return head_.tree();
}

void Delivery::fire(const store::CommitRecord& commit, const std::optional<store::Tree>& before) {
  queue_events(fired_, before ? *before : head_.tree(), head_.tree(), commit.seq,
               source_of(commit.origin));
}

void Delivery::queue_events(std::span<const transactions::FiredPath> fired,
                            const store::Tree& before, const store::Tree& after, Seq required,
                            EventSource source) {
  if (fired.empty()) return;
  const auto emit = [&](Connection& watcher, const store::Watch& watch, std::string_view path) {
    send_event(watcher, watch, path, required, source);
  };
  if (source == kHostSource || fired.size() == 1) return watches_.fire(fired, before, after, emit);
  const EventBudget budget = backpressure_.budget_for(source, fired.size());
  for (const auto& [watcher, result] : watches_.fire_within(budget, fired, before, after, emit)) {
    watcher->outbox.count_coalesced(result.events);
    backpressure_.record_flood(*watcher, source, result);
  }
}

// --- held and released output --------------------------------------------------

void Delivery::mark_waiting(Connection& connection, Seq required) {
  if (connection.waiting_for_journal || required == 0) return;
  connection.waiting_for_journal = true;
  waiting_.push_back(&connection);
}

void Delivery::release() {
  const Seq released = log_.released_seq();
  std::erase_if(waiting_, [&](Connection* connection) {
    connection->outbox.release(released);
    if (connection->pending_seq <= released) connection->pending_seq = 0;
    mark_dirty(*connection);
    connection->waiting_for_journal =
        connection->outbox.waits_for_journal() || connection->pending_seq != 0;
    return !connection->waiting_for_journal;
  });
}

std::vector<Connection*>& Delivery::dirty_list(const Connection& connection) noexcept {
  return connection.peer().ring ? dirty_rings_ : dirty_;
}

void Delivery::mark_dirty(Connection& connection) {
  if (connection.dirty) return;
  connection.dirty = true;
  dirty_list(connection).push_back(&connection);
}

void Delivery::take_dirty(std::vector<Connection*>& out) {
  out.clear();
  out.swap(dirty_);
  for (Connection* connection : out) connection->dirty = false;
}

void Delivery::take_dirty_rings(std::vector<Connection*>& out) {
  out.clear();
  out.swap(dirty_rings_);
  for (Connection* connection : out) connection->dirty = false;
}

void Delivery::drop_output(Connection& connection) {
  connection.pending_seq = 0;
  connection.outbox.clear();
  if (connection.waiting_for_journal) {
    connection.waiting_for_journal = false;
    std::erase(waiting_, &connection);
  }
  mark_dirty(connection);
}

void Delivery::remove_connection(Connection& connection) {
  backpressure_.remove_connection(connection);
  std::erase(dirty_list(connection), &connection);
  std::erase(waiting_, &connection);
  if (requester_ == &connection) requester_ = nullptr;
}

}  // namespace vxs::daemon
