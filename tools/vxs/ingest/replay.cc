#include "tools/vxs/ingest/replay.hh"

#include <algorithm>
#include <cstdlib>
#include <limits>

#include "protocol/path.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/state/refusal_limiter.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/ingest/logged_steps.hh"
#include "transactions/operation.hh"

namespace vxs::ingest {
namespace {

using EventKind = LogEvent::Kind;

constexpr std::size_t kMaxOpenTransactionBytes = std::size_t{32} << 20U;
constexpr std::size_t kMaxSockets = 65'536;
constexpr std::size_t kMaxOrphans = 1024;
constexpr std::size_t kBytesPerOwnedPath = 80;
/// Far above the daemons' quotas. They keep one guest from exhausting the limits for the whole log.
constexpr std::int64_t kMaxGuestTreeBytes = std::int64_t{16} << 20U;
constexpr std::size_t kMaxGuestWatches = 4096;
/// The longest delay between a cause and its effect, allowing for logs that have whole seconds.
constexpr std::int64_t kReactionUs = 2 * kSecondUs;

/// Returns N if `path` is /local/domain/N or lies below it.
std::optional<DomId> host_domain(std::string_view path) {
  const auto domid = xen::consume_domain_path(path);
  return domid && *domid < kDomIdFirstReserved ? domid : std::nullopt;
}

/// Returns N if `path` is /local/domain/N.
std::optional<DomId> domain_with_path(std::string_view path) {
  const auto domid = host_domain(path);
  return domid && path == xen::domain_path(*domid) ? domid : std::nullopt;
}

/// Returns N if the request is that with which a toolstack creates /local/domain/N.
std::optional<DomId> created_domain(const LogEvent& event) {
  if (event.kind != EventKind::kMkdir && event.kind != EventKind::kWrite) return std::nullopt;
  return event.client.domid == 0 ? domain_with_path(event.path) : std::nullopt;
}

/// Returns the quota that the error reports, or "".
std::string_view exceeded_quota(const LogEvent& event) {
  const bool is_quota = event.error == "EQUOTA" || event.error == "ENOSPC";
  if (event.client.domid == 0 || (!is_quota && event.error != "E2BIG")) return "";
  if (event.request == "WATCH") return "watches";
  if (event.request == "TRANSACTION_START") return "transactions";
  const bool creates = event.request == "WRITE" || event.request == "MKDIR";
  // E2BIG is also the normal reply to DIRECTORY for a long list.
  if (!is_quota) return creates ? "node-size" : "";
  // C xenstored uses ENOSPC for both the number and the size of nodes.
  return creates && event.error == "EQUOTA" ? "nodes" : "unknown";
}

transactions::Operation operation_on(EventKind kind, std::string_view path,
                                     std::string_view value = {}) {
  return {.kind = operation_kind(kind), .path = path, .value = value, .perms = {}};
}

store::TransactionDetails details_of(const transactions::RetryTracker::Attempt& attempt,
                                     std::span<const store::TransactionStep> steps,
                                     std::size_t step_count) {
  return {.started_us = attempt.started_us,
          .retry = attempt.retry,
          .steps = steps,
          .step_count = static_cast<std::uint32_t>(step_count)};
}

/// Applies the changes that `operation` has when the control domain requests it, and appends them
/// to `changes`. `adjust` may replace the permissions of the nodes that it creates.
template <typename Adjust>
void apply_operation(WorkingTree& state, const transactions::Operation& operation, Seq seq,
                     std::vector<store::Change>& changes, Adjust adjust) {
  const std::size_t first = changes.size();
  std::string scratch;
  (void)transactions::evaluate(state.tree, state.perms, {}, operation, changes, scratch);
  const std::span<store::Change> run = std::span(changes).subspan(first);
  if (run.empty()) return;
  if (run.front().kind == store::ChangeKind::kCreate) {
    const store::PermRef perms = adjust(run.front().perms);
    for (store::Change& change : run) change.perms = perms;
  }
  if (!state.tree.apply_run(run, seq)) changes.resize(first);
}

void apply_operation(WorkingTree& state, const transactions::Operation& operation, Seq seq,
                     std::vector<store::Change>& changes) {
  apply_operation(state, operation, seq, changes, [](store::PermRef perms) { return perms; });
}

}  // namespace

void Survey::add(const LogEvent& event) {
  if (has_started_) return;
  const DomId client = event.client.domid;
  // dom0 may write a few nodes just before the line that reveals the start.
  if (!start_us_) start_us_ = event.time_us;
  may_be_booting_ = may_be_booting_ && client == 0 && event.kind != EventKind::kGap &&
                    std::abs(event.time_us - *start_us_) <= 5 * kSecondUs &&
                    (!event.modifies() || host_domain(event.path) == DomId{0});
  if (event.kind == EventKind::kStart) {
    is_complete_ = may_be_booting_;
    if (is_complete_) existing_.clear();
    has_started_ = true;
    return;
  }
  if (event.kind == EventKind::kIntroduce) {
    introduced_in_log_.insert(client);
  } else if (client != 0 && !created_in_log_.contains(client) &&
             !introduced_in_log_.contains(client) &&
             (event.kind != EventKind::kRelease || event.error.empty())) {
    existing_.insert(client);
    introduced_.insert(client);
  }
  if (!event.modifies() || event.kind == EventKind::kRm || client != 0) return;
  if (const auto created = created_domain(event)) {
    created_in_log_.insert(*created);
  } else if (const auto host = host_domain(event.path); host && !created_in_log_.contains(*host)) {
    existing_.insert(*host);
  }
}

Replay::Replay(store::HistorySource::Kind kind, const Survey& survey, HistorySink& sink,
               Warnings& warnings)
    : source_{.kind = kind,
              .is_partial = !survey.is_complete() || warnings.has(store::Caveat::kFiltered)},
      survey_(survey),
      sink_(sink),
      warnings_(warnings) {}

Result<void> Replay::begin(std::int64_t time_us) {
  time_us_ = time_us;
  if (counts_.start_us) return {};
  counts_.start_us = time_us;
  if (survey_.is_complete()) clear_tree();
  for (const DomId domid : survey_.existing()) {
    const std::string path = xen::domain_path(domid);
    std::vector<store::Change> changes;
    apply_operation(state_, operation_on(EventKind::kMkdir, path), 1, changes);
  }
  std::vector<store::DomainSnapshot> introduced;
  for (const DomId domid : survey_.introduced()) {
    domain_of(domid).is_introduced = true;
    introduced.push_back({.domid = domid, .incarnation = domain_of(domid).incarnation});
  }
  seq_ = 1;
  source_.caveats = warnings_.caveats();
  has_all_watches_ = can_show_all_watches();
  return sink_.open({.boot_id = store::ingested_boot_id(source_, 1),
                     .tree = state_.tree,
                     .time_us = time_us_,
                     .reason = !survey_.is_complete()
                                   ? "the log begins after the start of the daemon"
                                   : "the log begins at the start of the daemon",
                     .domains = introduced,
                     .has_all_watches = has_all_watches_});
}

void Replay::clear_tree() {
  const protocol::PermEntry owner{};
  const store::PermRef perms = state_.perms.intern({&owner, 1});
  state_.tree = store::Tree(state_.stats, perms, perms, perms);
}

Result<bool> Replay::add(LogEvent event) {
  if (event.kind != EventKind::kOrphan || orphans_.size() == kMaxOrphans) {
    VXS_TRY(remove_orphans());
  }
  VXS_TRY(begin(event.time_us));
  if (event.kind == EventKind::kStart && !std::exchange(has_started_, true) &&
      survey_.is_complete()) {
    return true;
  }
  const Line line = event.line;
  VXS_TRY(dispatch(std::move(event)));
  if (state_.bytes() + owned_bytes_ <= WorkingTree::kMaxBytes) return true;
  warnings_.add(line, "skipped the rest of the log, because the tree has exceeded 256 MiB");
  return false;
}

Result<void> Replay::dispatch(LogEvent&& event) {
  const Client client = event.client;
  switch (event.kind) {
    case EventKind::kWrite:
    case EventKind::kMkdir:
    case EventKind::kRm:
    case EventKind::kSetPerms:
    case EventKind::kRead:
    case EventKind::kDirectory:
    case EventKind::kGetPerms:
      return add_request(std::move(event));
    case EventKind::kWatch:
    case EventKind::kUnwatch:
      return event.error.empty() ? change_watch(event) : add_refusal(event);
    case EventKind::kWatchesLost:
      return lose_watches();
    case EventKind::kOtherRequest:
      return add_refusal(event);
    case EventKind::kBegin:
      if (event.transaction != 0) open_transaction(event, 2 * sizeof(Transaction));
      return add_refusal(event);
    case EventKind::kCommit:
    case EventKind::kAbort:
      return end_transaction(event);
    case EventKind::kDisconnect:
      VXS_TRY(commit_script_error(client));
      VXS_TRY(close(client));
      sockets_.erase(client.socket);
      return {};
    case EventKind::kReset:
      return close(client);
    case EventKind::kIntroduce:
      return event.error.empty() && client.domid != 0 ? introduce(client.domid) : Result<void>();
    case EventKind::kRelease:
      return event.error.empty() && client.domid != 0 ? release(client.domid) : Result<void>();
    case EventKind::kSetTarget:
      set_target(event.value);
      return {};
    case EventKind::kNotified:
      note_notification(client);
      return {};
    case EventKind::kOrphan:
      orphans_.push_back(std::move(event.path));
      return {};
    case EventKind::kStart:
      return restart();
    case EventKind::kGap:
      return add_gap(event.line);
  }
  return {};
}

bool Replay::can_have_failed(const LogEvent& event) {
  if (!event.is_error_ambiguous) return true;
  const store::Tree::Lookup found = state_.tree.lookup(event.path);
  // Overwriting a node needs no quota, except for the limit on the length of a transaction.
  if (event.error == "EQUOTA") return event.transaction != 0 || found.node == nullptr;
  if (event.error != "EACCES" || found.ancestor->perms() == state_.unknown) return true;
  const DomId domid = event.client.domid;
  const transactions::Caller caller{
      .domid = domid, .incarnation = domain_of(domid).incarnation, .privileged = domid == 0};
  return event.kind == EventKind::kSetPerms ||
         (transactions::rights_of(caller, *found.ancestor->perms()) & transactions::kRightWrite) ==
             0;
}

void Replay::set_target(std::string_view payload) {
  const auto stub = parse_guest_domid(consume_until(payload, ' '));
  const auto target = parse_guest_domid(payload);
  if (stub && target) domain_of(*stub).target = *target;
}

bool Replay::is_credible(const LogEvent& request) {
  const DomId author = request.client.domid;
  if (author == 0 || !is_access_log()) return true;
  const Domain& domain = domain_of(author);
  if (domain.added_bytes > kMaxGuestTreeBytes && request.kind != EventKind::kRm) {
    warnings_.add_for_guest(request.line, "skipped a request of a guest whose nodes exceed 16 MiB");
    return false;
  }
  const store::PermRef& perms = state_.tree.lookup(request.path).ancestor->perms();
  const auto is_allowed_for = [&](DomId domid) {
    const bool sets_perms = request.kind == EventKind::kSetPerms;
    if (sets_perms && request.perms.front().domid != domid) return false;
    const bool is_unknown = perms == state_.unknown;
    const transactions::Caller caller{
        .domid = domid, .incarnation = domain_of(domid).incarnation, .privileged = false};
    if (!is_unknown &&
        (sets_perms ? perms->owner() == domid
                    : (transactions::rights_of(caller, *perms) & transactions::kRightWrite) != 0))
      return true;
    // If the log may not show the permissions, trust a domain only with its own nodes.
    return host_domain(request.path) == domid &&
           (is_unknown || may_lack_lines() || survey_.existing().contains(domid) ||
            state_.tree.find(xen::domain_path(domid)) == nullptr);
  };
  if (is_allowed_for(author) || (domain.target != 0 && is_allowed_for(domain.target))) return true;
  // The request may be honest: for example, a stub domain got its target before the log began.
  warnings_.add_for_guest(request.line,
                          "skipped a guest's request for which the log shows no permission");
  return false;
}

Result<void> Replay::add_request(LogEvent&& event) {
  const bool has_failed = !event.error.empty() && can_have_failed(event);
  const Client client = event.client;
  const TxId id = event.transaction;
  const bool commits = event.commits;
  if (event.modifies()) last_request_ = {client, id};
  LogEvent unlogged{.client = client};
  if (!has_failed && !event.error.empty()) {
    unlogged.request = event.error == "EQUOTA" ? "TRANSACTION_START" : "READ";
    unlogged.error = std::exchange(event.error, {});
  }
  if (event.replayed == 0) VXS_TRY(add_refusal(event));
  if (id != 0) {
    add_step(std::move(event));
  } else if (!has_failed) {
    VXS_TRY(commit({&event, 1}, {}));
  }
  if (commits) VXS_TRY(commit_transaction(client, id));
  return add_refusal(unlogged);
}

bool Replay::Transaction::modifies() const {
  return std::ranges::any_of(requests, &LogEvent::has_modified);
}

Replay::Transaction& Replay::open_transaction(const LogEvent& event, std::size_t bytes) {
  if (transaction_bytes_ + bytes > kMaxOpenTransactionBytes)
    discard_oldest_transactions(event.line);
  const auto [entry, is_new] = transactions_.try_emplace({event.client, event.transaction});
  Transaction& transaction = entry->second;
  if (is_new) {
    transaction.base_seq = last_commit_seq_;
    transaction.attempt = {.id = ++transaction_count_, .started_us = time_us_};
  }
  transaction.bytes += bytes;
  transaction_bytes_ += bytes;
  return transaction;
}

void Replay::add_step(LogEvent&& event) {
  Transaction& transaction =
      open_transaction(event, 2 * sizeof event + event.path.size() + event.value.size() +
                                  event.perms.size() * sizeof(protocol::PermEntry));
  transaction.replayed = event.replayed;
  // The reply might be that of a missing request, whose value would then escape redaction.
  if (may_lack_lines()) event.has_reply = false;
  if (const auto retries = retries_.find(event.client);
      retries != retries_.end() && transaction.requests.empty() && event.replayed == 0) {
    transaction.attempt.retry =
        retries->second.take(transaction.attempt, operation_on(event.kind, event.path));
  }
  transaction.requests.push_back(std::move(event));
}

Replay::Transaction Replay::take_transaction(Client client, TxId id) {
  const auto entry = transactions_.extract({client, id});
  if (entry.empty()) return {.requests = {}, .base_seq = last_commit_seq_, .attempt = {}};
  transaction_bytes_ -= entry.mapped().bytes;
  return std::move(entry.mapped());
}

Result<void> Replay::commit_transaction(Client client, TxId id) {
  Transaction transaction = take_transaction(client, id);
  if (transaction.replayed != 0) {
    ++counts_.replays;
    id = transaction.replayed;
    const Transaction original = take_transaction(client, id);
    transaction.base_seq = original.base_seq;
    transaction.attempt = original.attempt;
  }
  const Seq head = last_commit_seq_;
  if (transaction.modifies()) {
    const auto steps = logged_steps(transaction.requests);
    VXS_TRY(
        commit(transaction.requests,
               {.kind = transaction.base_seq == head ? store::CommitKind::kTransaction
                                                     : store::CommitKind::kMerge,
                .tx_id = id,
                .base_seq = transaction.base_seq,
                .details = details_of(transaction.attempt, steps, transaction.requests.size())}));
  }
  if (last_commit_seq_ != head || transaction.attempt.retry.previous == 0) return {};
  return add_attempt({.client = client, .transaction = id}, transaction,
                     store::AttemptOutcome::kUnchanged);
}

Result<void> Replay::end_transaction(const LogEvent& end) {
  if (end.kind == EventKind::kCommit && end.error.empty())
    return commit_transaction(end.client, end.transaction);
  const Transaction transaction = take_transaction(end.client, end.transaction);
  if (end.error == "EAGAIN") {
    ++counts_.conflicts;
    VXS_TRY(add_attempt(end, transaction, store::AttemptOutcome::kConflict));
    if (transaction.requests.empty()) return {};
    if (retries_.size() == kMaxSockets) retries_.clear();
    const LogEvent& first = transaction.requests.front();
    retries_[end.client].add_conflict(transaction.attempt, operation_on(first.kind, first.path),
                                      seq_, transaction_count_ + 1, time_us_);
    return {};
  }
  // oxenstored logs the commit of a transaction that only reads in the same way as an abort.
  const bool is_retry = transaction.attempt.retry.previous != 0 && !is_access_log();
  if (transaction.replayed == 0 && (transaction.modifies() || is_retry)) {
    if (end.error.empty()) return add_attempt(end, transaction, store::AttemptOutcome::kAborted);
    if (end.error == "ENOSPC")
      VXS_TRY(add_attempt(end, transaction, store::AttemptOutcome::kRefused));
  }
  return add_refusal(end);
}

Result<void> Replay::add_attempt(const LogEvent& end, const Transaction& transaction,
                                 store::AttemptOutcome outcome) {
  store::Tree head = state_.tree;
  const auto changes = execute_all(transaction.requests, /*is_committed=*/false);
  state_.tree = std::move(head);
  const auto steps = logged_steps(transaction.requests);
  return sink_.add(store::AttemptRecord{
      .seq = ++seq_,
      .time_us = time_us_,
      .origin = origin_of(end.client),
      .tx_id = end.transaction,
      .base_seq = transaction.base_seq,
      .changes = changes,
      .path = end.path,
      .blocking_domid = kDomIdInvalid,
      .request = end.request,
      .outcome = outcome,
      .details = details_of(transaction.attempt, steps, transaction.requests.size())});
}

void Replay::discard_transactions(Client client) {
  const auto begin = transactions_.lower_bound({client, 0});
  const auto end = transactions_.upper_bound({client, std::numeric_limits<TxId>::max()});
  for (auto it = begin; it != end; ++it) transaction_bytes_ -= it->second.bytes;
  transactions_.erase(begin, end);
  retries_.erase(client);
}

Result<void> Replay::close(Client client) {
  // In other logs, a transaction may only appear to be open.
  const bool shows_every_end = !is_access_log() && !may_lack_lines();
  for (auto it = transactions_.lower_bound({client, 0});
       shows_every_end && it != transactions_.end() && it->first.first == client; ++it) {
    if (!it->second.modifies()) continue;
    VXS_TRY(add_attempt({.client = client, .transaction = it->first.second}, it->second,
                        store::AttemptOutcome::kDisconnected));
  }
  discard_transactions(client);
  if (client.socket != 0 && !sockets_.contains(client.socket)) return {};
  domain_of(client.domid).watch_count = 0;
  return close_watches(connection_of(client));
}

Result<void> Replay::change_watch(const LogEvent& event) {
  if (watches_.is_full()) {
    watches_.clear();
    VXS_TRY(lose_watches());
  }
  store::StateRecord record{.time_us = time_us_, .watcher = origin_of(event.client)};
  const ConnectionId connection = record.watcher.connection;
  std::size_t& count = domain_of(event.client.domid).watch_count;
  if (event.kind == EventKind::kWatch) {
    if (event.client.domid != 0 && count == kMaxGuestWatches) {
      warnings_.add_for_guest(event.line, "skipped a watch of a guest that has too many");
      return {};
    }
    const auto number = watches_.add(connection, event);
    if (!number) return {};
    ++count;
    ++counts_.watches;
    record.watch_number = *number;
    record.change = store::WatchAdded{.connection = connection, .path = event.path};
  } else {
    record.watch_number = watches_.remove(connection, event);
    if (record.watch_number != WatchTable::kUnknown && count != 0) --count;
    // It failed with ENOENT, which oxenstored does not log.
    if (record.watch_number == WatchTable::kUnknown && has_all_watches_) return {};
    record.change = store::WatchRemoved{.connection = connection, .path = event.path};
  }
  record.seq = ++seq_;
  return sink_.add(record);
}

Result<void> Replay::close_watches(ConnectionId connection) {
  if (!watches_.remove_all(connection)) return {};
  return add_state(store::ConnectionReset{.connection = connection});
}

// The history marks the watches as incomplete when it receives one without a client.
Result<void> Replay::lose_watches() {
  return std::exchange(has_all_watches_, false) ? add_state(store::WatchAdded{}) : Result<void>();
}

// A syslog that lacks commits also lacks disconnections.
bool Replay::can_show_all_watches() const {
  return !source_.is_partial && !source_.has(store::Caveat::kAssumedCommits);
}

// A hotplug script has failed even if the commit of its report was cut off.
Result<void> Replay::commit_script_error(Client client) {
  const auto is_report = [](const LogEvent& request) {
    return request.kind == EventKind::kWrite && request.error.empty() &&
           request.path.ends_with("/hotplug-error");
  };
  const auto first = transactions_.lower_bound({client, 0});
  if (first != transactions_.end() && first->first.first == client &&
      std::ranges::any_of(first->second.requests, is_report)) {
    warnings_.add(first->second.requests.front().line,
                  "assumed that this transaction was committed");
    VXS_TRY(commit_transaction(client, first->first.second));
  }
  return {};
}

// An access log does not show an abort, so aborted transactions accumulate.
void Replay::discard_oldest_transactions(const Line& line) {
  warnings_.add(line, "discarded the oldest open transactions, which have exceeded 32 MiB");
  std::vector<Transactions::iterator> by_age;
  for (auto it = transactions_.begin(); it != transactions_.end(); ++it) by_age.push_back(it);
  std::ranges::stable_sort(by_age, {}, [](const auto& it) { return it->second.attempt.id; });
  for (const auto& it : by_age) {
    if (transaction_bytes_ <= kMaxOpenTransactionBytes / 2) break;
    transaction_bytes_ -= it->second.bytes;
    transactions_.erase(it);
  }
}

std::vector<store::Change> Replay::execute_all(std::span<const LogEvent> requests,
                                               bool is_committed) {
  std::vector<store::Change> changes;
  for (const LogEvent& request : requests) {
    if (!request.has_modified() || !is_credible(request)) continue;
    // One request can create 1,500 nodes, so a single transaction could exhaust the memory.
    const std::size_t change_bytes = 4 * sizeof(store::Change) * changes.size();
    if (state_.bytes() + change_bytes > WorkingTree::kMaxBytes) {
      warnings_.add(request.line, "skipped the rest of a transaction, which is too large");
      break;
    }
    if (is_committed) track_domain_path(request);
    const auto before = static_cast<std::int64_t>(state_.bytes());
    execute(request, changes);
    if (is_committed)
      domain_of(request.client.domid).added_bytes +=
          static_cast<std::int64_t>(state_.bytes()) - before;
  }
  return changes;
}

Result<void> Replay::commit(std::span<const LogEvent> requests, store::CommitRecord record) {
  for (const LogEvent& request : requests) {
    if (request.has_modified()) VXS_TRY(infer_shutdown(request));
  }
  const auto changes = execute_all(requests, /*is_committed=*/true);
  if (changes.empty()) return {};
  ++counts_.commits;
  record.seq = last_commit_seq_ = ++seq_;
  record.time_us = time_us_;
  record.origin = origin_of(requests.front().client);
  record.changes = changes;
  VXS_TRY(sink_.add(record));
  for (const ConnectionId ring : std::exchange(replaced_rings_, {})) VXS_TRY(close_watches(ring));
  return {};
}

void Replay::track_domain_path(const LogEvent& request) {
  // If the log does not show releases, this is the first sign that a domid has been reused.
  const auto domid = domain_with_path(request.path);
  if (domid && *domid != 0 && request.client.domid == 0 && domains_.contains(*domid)) {
    if (request.kind == EventKind::kRm && state_.tree.find(request.path) != nullptr) {
      domain_of(*domid).has_lost_path = true;
    } else if (created_domain(request) && domain_of(*domid).has_lost_path) {
      replaced_rings_.push_back(domain_of(*domid).connection);
      forget(*domid);
    }
  }
}

void Replay::execute(const LogEvent& request, std::vector<store::Change>& changes) {
  transactions::Operation operation = operation_on(request.kind, request.path, request.value);
  if (request.kind == EventKind::kSetPerms) {
    std::vector<protocol::PermEntry> entries = request.perms;
    for (protocol::PermEntry& entry : entries) {
      if (entry.domid < kDomIdFirstReserved) entry.incarnation = domain_of(entry.domid).incarnation;
    }
    operation.perms = state_.perms.intern(entries);
    const DomId owner = entries.front().domid;
    if (is_access_log() && owner != 0 && owner < kDomIdFirstReserved &&
        domain_of(owner).owned.insert(request.path).second) {
      owned_bytes_ += request.path.size() + kBytesPerOwnedPath;
    }
  }
  // Only C xenstored makes a guest the owner of the nodes that it creates.
  const DomId creator = is_access_log() ? DomId{0} : request.client.domid;
  apply_operation(state_, operation, seq_ + 1, changes, [&](const store::PermRef& inherited) {
    if (creator == 0 || inherited == state_.unknown) return inherited;
    std::vector<protocol::PermEntry> entries(inherited->entries().begin(),
                                             inherited->entries().end());
    entries.front().domid = creator;
    entries.front().incarnation = domain_of(creator).incarnation;
    return state_.perms.intern(entries);
  });
}

Replay::Domain& Replay::domain_of(DomId domid) {
  Domain& domain = domains_[domid];
  if (domid != 0 && domain.incarnation == 0) domain.incarnation = ++last_incarnation_;
  return domain;
}

ConnectionId Replay::connection_of(Client client) {
  if (sockets_.size() == kMaxSockets) sockets_.clear();  // The log does not show disconnections.
  ConnectionId& id =
      client.socket == 0 ? domain_of(client.domid).connection : sockets_[client.socket];
  if (id == 0) id = ++last_connection_;
  return id;
}

store::Origin Replay::origin_of(Client client) {
  command_.clear();
  if (client.socket != 0)
    command_.append(store::kAnonymousCommandPrefix).append(std::to_string(client.socket));
  return {.domid = client.domid,
          .incarnation = domain_of(client.domid).incarnation,
          .connection = connection_of(client),
          .command = command_};
}

Result<void> Replay::add_state(const store::StateChange& change) {
  return sink_.add(store::StateRecord{.seq = ++seq_, .time_us = time_us_, .change = change});
}

void Replay::note_notification(Client client) {
  if (client.socket == 0 || time_us_ - last_release_us_ <= kSecondUs) return;
  if (time_us_ - notified_us_ > kReactionUs || notified_.size() == kMaxSockets) notified_.clear();
  notified_.insert(client.socket);
  notified_us_ = time_us_;
}

// No log names the domain that shut down. But its toolstack reacts to @releaseDomain, and first
// removes the domain's device model or console.
Result<void> Replay::infer_shutdown(const LogEvent& request) {
  if (request.kind != EventKind::kRm || !notified_.contains(request.client.socket) ||
      time_us_ - notified_us_ > kReactionUs)
    return {};
  const xen::Place place = xen::parse(request.path);
  const bool is_device_model =
      place.area == xen::Area::kDeviceModel && place.host_domid == 0 && place.subpath.empty();
  const bool is_console = place.side == xen::Side::kConsole && place.key.empty();
  if (!is_device_model && !is_console) return {};
  const std::optional<DomId> domid = place.domid;
  const auto found = domains_.find(domid.value_or(0));
  if (found == domains_.end() || !found->second.is_introduced ||
      std::exchange(found->second.has_shut_down, true))
    return {};
  notified_.erase(request.client.socket);
  return add_state(store::DomainShutdown{.domid = *domid, .seen = true});
}

Result<void> Replay::introduce(DomId domid) {
  // If a domain is introduced again, only C xenstored removes its watches.
  if (!is_access_log()) VXS_TRY(close({.domid = domid}));
  discard_transactions({.domid = domid});
  Domain& domain = domain_of(domid);
  if (std::exchange(domain.is_introduced, true)) return {};
  return add_state(store::DomainIntroduced{.domid = domid,
                                           .incarnation = domain.incarnation,
                                           .connection = connection_of({.domid = domid})});
}

Result<void> Replay::release(DomId domid) {
  const auto found = domains_.find(domid);
  if (found == domains_.end()) return {};
  VXS_TRY(close({.domid = domid}));
  last_released_ = domid;
  last_release_us_ = time_us_;
  notified_.clear();
  // oxenstored does not log the removal of the domain's nodes.
  for (const std::string& path : found->second.owned) {
    const store::Node* node = state_.tree.find(path);
    if (node != nullptr && node->perms()->owner() == domid) orphans_.push_back(path);
  }
  forget(domid);
  VXS_TRY(add_state(store::DomainRemoved{.domid = domid}));
  return remove_orphans();
}

void Replay::forget(DomId domid) {
  for (const std::string& path : domains_[domid].owned) {
    owned_bytes_ -= path.size() + kBytesPerOwnedPath;
  }
  domains_.erase(domid);
  discard_transactions({.domid = domid});
}

Result<void> Replay::remove_orphans() {
  if (orphans_.empty()) return {};
  const std::vector<std::string> paths = std::exchange(orphans_, {});
  std::vector<store::Change> changes;
  for (const std::string& path : paths) {
    apply_operation(state_, operation_on(EventKind::kRm, path), seq_ + 1, changes);
  }
  if (changes.empty()) return {};
  const std::string note = "clean up after dom" + std::to_string(last_released_) + " (released)";
  last_commit_seq_ = ++seq_;
  return sink_.add(store::CommitRecord{.seq = seq_,
                                       .time_us = time_us_,
                                       .kind = store::CommitKind::kDaemon,
                                       .changes = changes,
                                       .note = note});
}

Result<void> Replay::add_refusal(const LogEvent& event) {
  // A log is finite, so its errors need no rate limit.
  if (event.error.empty() || store::is_routine_error(event.request, event.error)) return {};
  ++counts_.refusals;
  const store::Origin origin = origin_of(event.client);
  const std::string path = store::refused_path(event.path, origin.domid);
  return sink_.add(
      store::StateRecord{.seq = ++seq_,
                         .time_us = time_us_,
                         .change = store::RequestRefused{.domid = origin.domid,
                                                         .incarnation = origin.incarnation,
                                                         .request = event.request,
                                                         .error = event.error,
                                                         .path = path,
                                                         .quota = exceeded_quota(event)},
                         .watcher = origin});
}

Result<void> Replay::restart() {
  watches_.clear();
  retries_.clear();
  domains_.clear();
  sockets_.clear();
  transactions_.clear();
  owned_bytes_ = transaction_bytes_ = 0;
  clear_tree();
  source_.is_partial = warnings_.has(store::Caveat::kFiltered);
  source_.caveats = warnings_.caveats();
  const std::string boot_id = store::ingested_boot_id(source_, ++counts_.restarts + 1);
  last_commit_seq_ = ++seq_;
  VXS_TRY(sink_.add_reset({.seq = seq_, .time_us = time_us_, .boot_id = boot_id}));
  has_all_watches_ = true;
  return can_show_all_watches() ? Result<void>() : lose_watches();
}

Result<void> Replay::add_gap(const Line& line) {
  if (last_gap_seq_ == seq_) return {};
  VXS_TRY(lose_watches());
  ++counts_.gaps;
  last_gap_seq_ = ++seq_;
  return sink_.add_gap(seq_, time_us_,
                       "the log is incomplete at line " + std::to_string(line.number_in_file()));
}

Result<void> Replay::finish(std::int64_t time_us) {
  VXS_TRY(remove_orphans());
  VXS_TRY(begin(time_us));
  // Older open transactions were probably aborted, which an access log does not show.
  if (const auto open = transactions_.find(last_request_);
      open != transactions_.end() && open->second.modifies()) {
    warnings_.add(open->second.requests.front().line, "the log ends before this transaction does");
  }
  while (!transactions_.empty()) {
    const Client client = transactions_.begin()->first.first;
    VXS_TRY(commit_script_error(client));
    discard_transactions(client);
  }
  return sink_.add(store::CommitRecord{.seq = ++seq_,
                                       .time_us = time_us_,
                                       .kind = store::CommitKind::kDaemon,
                                       .note = "end of log"});
}

}  // namespace vxs::ingest
