#include "daemon/server/execution/refusal_recorder.hh"

#include <algorithm>
#include <string_view>

#include "protocol/wire.hh"
#include "store/base/text.hh"

namespace vxs::daemon {
namespace {

/// The time after which a silent client's limiter is as good as new.
constexpr std::int64_t kLimiterRefillUs =
    store::RefusalLimiter::kBurst * store::RefusalLimiter::kPeriodUs;

/// Returns the path as the client sent it, or "" if the request has none.
std::string_view requested_path(const Request& request) {
  using protocol::MessageType;
  const MessageType type = request.type();
  const bool has_path = reads_node(type) || type == MessageType::kWrite ||
                        type == MessageType::kMkdir || type == MessageType::kRm ||
                        type == MessageType::kSetPerms || type == MessageType::kWatch ||
                        type == MessageType::kUnwatch;
  const std::size_t end = request.payload.find('\0');
  // Without its terminator, a path cannot be separated from the value or token that follows it.
  return has_path && end != std::string_view::npos ? request.payload.substr(0, end) : "";
}

store::RequestRefused ring_refusal(const Connection& ring, std::string_view error) {
  return {.domid = ring.caller().domid,
          .incarnation = ring.caller().incarnation,
          .request = store::kRingRequest,
          .error = error};
}

}  // namespace

RefusalRecorder::RefusalRecorder(Accounts& accounts, RequestCounters& counters,
                                 StateRecorder& recorder, const RecordLog& log, Clock& clock)
    : accounts_(accounts), counters_(counters), recorder_(recorder), log_(log), clock_(clock) {
  recorder_.call_before_removal([this](DomId domid) { remove_domain(domid); });
}

void RefusalRecorder::on_error(const Request& request, protocol::ErrorCode error) {
  Connection& connection = request.connection;
  // A shortcut for the routine error that ends many of a toolstack's reads.
  if (error == protocol::ErrorCode::kNoent)
    return counters_.count_error(*connection.counters, false);

  const Account* const account = connection.account.get();
  const auto hit = account != nullptr ? account->quota_hit() : std::nullopt;
  store::RequestRefused refusal{
      .domid = connection.caller().domid,
      .incarnation = connection.caller().incarnation,
      .request = protocol::message_name(request.type()),
      .error = protocol::error_name(error),
      .quota = hit ? config::quota_info(hit->quota).name : std::string_view(),
      .limit = hit ? hit->limit : 0};
  const bool is_denied = account != nullptr && (hit || store::is_permission_error(refusal.error));
  counters_.count_error(*connection.counters, is_denied);
  if (!hit && store::is_routine_error(refusal.request, refusal.error)) return;
  ++connection.counters->refusals;
  const std::string path = store::refused_path(requested_path(request), refusal.domid);
  refusal.path = path;
  add(refusal, connection.peer(), connection.origin(), account);
}

void RefusalRecorder::on_ring_disabled(Connection& ring, protocol::ErrorCode reason) {
  const bool is_recorded = add(ring_refusal(ring, protocol::error_name(reason)), ring.peer(),
                               ring.origin(), ring.account.get());
  client_of(ring.peer(), "").is_ring_omitted = !is_recorded;
}

// This bypasses the limiter, or the history could show a working ring as disabled.
void RefusalRecorder::on_ring_reconnected(Connection& ring) {
  if (client_of(ring.peer(), "").is_ring_omitted) return;
  (void)recorder_.record_refusal(ring_refusal(ring, store::kRingReconnected), ring.origin());
}

RefusalRecorder::Client& RefusalRecorder::client_of(const Peer& peer, std::string_view started_by) {
  if (peer.command.empty()) return rings_[{peer.caller.domid, peer.caller.incarnation}];
  const auto caller =
      peer.command.starts_with("xenstore") ? split_once(started_by, " command=") : std::nullopt;
  std::string name = peer.host + ' ' + (caller ? std::string(caller->second) : peer.command);
  if (programs_.size() >= kMaxPrograms && !programs_.contains(name))
    name = RequestCounters::kOtherCommands;
  return programs_[name];
}

void RefusalRecorder::for_each_client(const auto& visit) {
  for (auto& [owner, client] : rings_) visit(client);
  for (auto& [name, client] : programs_) visit(client);
}

bool RefusalRecorder::has_space(const Account* account) {
  constexpr std::uint64_t kMaxRecordBytes = store::kMaxRefusedPathBytes + 600;
  const store::Journal& journal = log_.journal();
  return !journal.failing() && accounts_.has_spare_space(account, kMaxRecordBytes, journal.bytes());
}

bool RefusalRecorder::add(const store::RequestRefused& refusal, const Peer& peer,
                          const store::Origin& origin, const Account* account) {
  const std::int64_t now = clock_.monotonic_us();
  Client& client = client_of(peer, origin.started_by);
  client.last_refusal_us = now;
  if (has_space(account) && client.limiter.admit(refusal, now) &&
      recorder_.record_refusal(refusal, origin)) {
    return true;
  }
  ++omitted_count_;
  client.omitted.add(refusal, now);
  client.peer = peer;
  client.started_by = origin.started_by;
  if (client.omitted.is_due(now)) record_omission(client);
  return false;
}

void RefusalRecorder::record_omission(Client& client) {
  // Omissions are rare, so they may exceed a guest's share of the journal.
  if (client.omitted.empty() || !has_space(nullptr)) return;
  const Peer& peer = client.peer;
  const store::Origin origin{.domid = peer.caller.domid,
                             .incarnation = peer.caller.incarnation,
                             .connection = peer.id,
                             .pid = peer.pid,
                             .uid = peer.uid,
                             .command = peer.command,
                             .started_by = client.started_by,
                             .host = peer.host};
  if (recorder_.record_refusal(client.omitted.record(), origin))
    client.omitted.on_recorded(clock_.monotonic_us());
}

// Events are dropped in the middle of another client's commit, where no record can be appended.
void RefusalRecorder::record_dropped_events() {
  for (const transactions::Owner& owner : accounts_.take_dropped_events()) {
    const Account* const account = accounts_.find(owner);
    if (account == nullptr) continue;
    Peer peer;
    peer.caller = {.domid = owner.domid, .incarnation = owner.incarnation};
    add({.domid = owner.domid,
         .incarnation = owner.incarnation,
         .request = protocol::message_name(protocol::MessageType::kWatchEvent),
         .error = protocol::error_name(protocol::ErrorCode::kNomem),
         .quota = config::quota_info(config::Quota::kMemory).name,
         .limit = account->limit(config::Quota::kMemory)},
        peer, {}, account);
  }
}

void RefusalRecorder::tick() {
  constexpr std::int64_t kSweepIntervalUs = 1'000'000;
  record_dropped_events();
  const std::int64_t now = clock_.monotonic_us();
  if (now < next_sweep_us_) return;
  next_sweep_us_ = now + kSweepIntervalUs;
  for_each_client([&](Client& client) {
    if (client.omitted.is_due(now)) record_omission(client);
  });
  const auto is_idle = [now](const auto& entry) {
    return entry.second.omitted.empty() && now - entry.second.last_refusal_us >= kLimiterRefillUs;
  };
  std::erase_if(rings_, is_idle);
  std::erase_if(programs_, is_idle);
}

void RefusalRecorder::flush() {
  record_dropped_events();
  for_each_client([this](Client& client) { record_omission(client); });
}

void RefusalRecorder::flush_for_query() {
  constexpr std::int64_t kQueryBurst = 8;
  constexpr std::int64_t kQueryPeriodUs = 900'000'000;
  record_dropped_events();
  const std::int64_t now = clock_.monotonic_us();
  for_each_client([&](Client& client) {
    const std::int64_t debt_us = std::max(client.query_debt_us, now) + kQueryPeriodUs;
    if (client.omitted.empty() || debt_us - now > kQueryBurst * kQueryPeriodUs) return;
    record_omission(client);
    if (client.omitted.empty()) client.query_debt_us = debt_us;
  });
}

void RefusalRecorder::remove_domain(DomId domid) {
  record_dropped_events();
  auto ring = rings_.lower_bound({domid, 0});
  while (ring != rings_.end() && ring->first.domid == domid) {
    record_omission(ring->second);
    ring = ring->second.omitted.empty() ? rings_.erase(ring) : std::next(ring);
  }
}

}  // namespace vxs::daemon
