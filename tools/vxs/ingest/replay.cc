#include "tools/vxs/ingest/replay.hh"

#include <algorithm>
#include <cstdlib>
#include <limits>

#include "protocol/path.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "transactions/operation.hh"

namespace vxs::ingest {
namespace {

using EventKind = LogEvent::Kind;

constexpr std::size_t kMaxOpenTransactionBytes = std::size_t{32} << 20U;
constexpr std::size_t kMaxSockets = 65'536;
constexpr std::size_t kMaxOrphans = 1024;
constexpr std::size_t kBytesPerOwnedPath = 80;
constexpr std::int64_t kRefusalWindowUs = 10 * kSecondUs;
constexpr unsigned kRefusalsPerWindow = 3;
constexpr std::size_t kMaxRefusalPath = 256;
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

/// Returns the quota that the error reports, "" for a missing permission, or nullopt if the error
/// is not a refusal.
std::optional<std::string_view> exceeded_quota(const LogEvent& event) {
  if (event.error == "EACCES") return "";
  const bool is_quota = event.error == "EQUOTA" || event.error == "ENOSPC";
  if (!is_quota && event.error != "E2BIG") return std::nullopt;
  if (event.request == "WATCH") return "watches";
  if (event.request == "TRANSACTION_START") return "transactions";
  const bool creates = event.request == "WRITE" || event.request == "MKDIR";
  // E2BIG is also the normal reply to DIRECTORY for a long list.
  if (!is_quota) return creates ? std::optional("node-size") : std::nullopt;
  // C xenstored uses ENOSPC for both the number and the size of nodes.
  return creates && event.error == "EQUOTA" ? "nodes" : "unknown";
}

transactions::Operation operation_on(EventKind kind, std::string_view path,
                                     std::string_view value = {}) {
  using enum transactions::OperationKind;
  transactions::Operation operation{.kind = kSetPerms, .path = path, .value = value, .perms = {}};
  if (kind == EventKind::kWrite) operation.kind = kWrite;
  if (kind == EventKind::kMkdir) operation.kind = kMkdir;
  if (kind == EventKind::kRm) operation.kind = kRm;
  return operation;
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
  return sink_.open({.boot_id = store::ingested_boot_id(source_, 1),
                     .tree = state_.tree,
                     .time_us = time_us_,
                     .reason = !survey_.is_complete()
                                   ? "the log begins after the start of the daemon"
                                   : "the log begins at the start of the daemon",
                     .domains = introduced});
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
      return add_request(std::move(event));
    case EventKind::kOtherRequest:
      return add_refusal(event);
    case EventKind::kCommit:
      return commit_transaction(client, event.transaction);
    case EventKind::kAbort:
      discard_transactions(client, event.transaction);
      return add_refusal(event);
    case EventKind::kDisconnect:
      sockets_.erase(client.socket);
      return abandon_transactions(client);
    case EventKind::kReset:
      discard_transactions(client);
      return {};
    case EventKind::kIntroduce:
      return event.error.empty() && client.domid != 0 ? introduce(client.domid) : Result<void>();
    case EventKind::kRelease:
      return event.error.empty() && client.domid != 0 ? release(client.domid) : Result<void>();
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

Result<void> Replay::add_request(LogEvent&& event) {
  const bool has_failed = !event.error.empty() && can_have_failed(event);
  const Client client = event.client;
  const TxId id = event.transaction;
  const bool commits = event.commits;
  last_request_ = {client, id};
  LogEvent unlogged{.client = client};
  if (!has_failed && !event.error.empty()) {
    unlogged.request = event.error == "EQUOTA" ? "TRANSACTION_START" : "READ";
    unlogged.error = event.error;
  }
  if (has_failed) {
    VXS_TRY(add_refusal(event));
  } else if (id == 0) {
    VXS_TRY(commit({&event, 1}, 0));
  } else {
    const std::size_t bytes = 2 * sizeof event + event.path.size() + event.value.size() +
                              event.perms.size() * sizeof(protocol::PermEntry);
    if (transaction_bytes_ + bytes > kMaxOpenTransactionBytes) {
      discard_oldest_transactions(event.line);
    }
    Transaction& transaction = transactions_[{client, id}];
    if (transaction.requests.empty()) transaction.opened_at = seq_;
    transaction.requests.push_back(std::move(event));
    transaction.bytes += bytes;
    transaction_bytes_ += bytes;
  }
  if (commits) VXS_TRY(commit_transaction(client, id));
  return add_refusal(unlogged);
}

Result<void> Replay::commit_transaction(Client client, TxId id) {
  const auto transaction = transactions_.extract({client, id});
  if (transaction.empty()) return {};
  transaction_bytes_ -= transaction.mapped().bytes;
  return commit(transaction.mapped().requests, id);
}

void Replay::discard_transactions(Client client, std::optional<TxId> id) {
  const auto begin = transactions_.lower_bound({client, id.value_or(0)});
  const auto end =
      transactions_.upper_bound({client, id.value_or(std::numeric_limits<TxId>::max())});
  for (auto it = begin; it != end; ++it) transaction_bytes_ -= it->second.bytes;
  transactions_.erase(begin, end);
}

// A hotplug script has failed even if the commit of its report was cut off.
Result<void> Replay::abandon_transactions(Client client) {
  const auto is_report = [](const LogEvent& request) {
    return request.kind == EventKind::kWrite && request.path.ends_with("/hotplug-error");
  };
  const auto first = transactions_.lower_bound({client, 0});
  if (first != transactions_.end() && first->first.first == client &&
      std::ranges::any_of(first->second.requests, is_report)) {
    warnings_.add(first->second.requests.front().line,
                  "assumed that this transaction was committed");
    VXS_TRY(commit_transaction(client, first->first.second));
  }
  discard_transactions(client);
  return {};
}

// An access log does not show an abort, so aborted transactions accumulate.
void Replay::discard_oldest_transactions(const Line& line) {
  warnings_.add(line, "discarded the oldest open transactions, which have exceeded 32 MiB");
  std::vector<Transactions::iterator> by_age;
  for (auto it = transactions_.begin(); it != transactions_.end(); ++it) by_age.push_back(it);
  std::ranges::stable_sort(by_age, {}, [](const auto& it) { return it->second.opened_at; });
  for (const auto& it : by_age) {
    if (transaction_bytes_ <= kMaxOpenTransactionBytes / 2) break;
    transaction_bytes_ -= it->second.bytes;
    transactions_.erase(it);
  }
}

Result<void> Replay::commit(std::span<const LogEvent> requests, TxId id) {
  const Client client = requests.front().client;
  const std::string command = client.socket == 0 ? std::string()
                                                 : std::string(store::kAnonymousCommandPrefix) +
                                                       std::to_string(client.socket);
  for (const LogEvent& request : requests) VXS_TRY(infer_shutdown(request));
  std::vector<store::Change> changes;
  for (const LogEvent& request : requests) {
    // One request can create 1,500 nodes, so a single transaction could exhaust the memory.
    const std::size_t change_bytes = 4 * sizeof(store::Change) * changes.size();
    if (state_.bytes() + change_bytes > WorkingTree::kMaxBytes) {
      warnings_.add(request.line, "skipped the rest of a transaction, which is too large");
      break;
    }
    execute(request, changes);
  }
  if (changes.empty()) return {};
  ++counts_.commits;
  const Seq base_seq = id == 0 ? 0 : seq_;
  const store::Origin origin{.domid = client.domid,
                             .incarnation = domain_of(client.domid).incarnation,
                             .connection = connection_of(client),
                             .command = command};
  return sink_.add(store::CommitRecord{
      .seq = ++seq_,
      .time_us = time_us_,
      .origin = origin,
      .kind = id == 0 ? store::CommitKind::kSingle : store::CommitKind::kTransaction,
      .tx_id = id,
      .base_seq = base_seq,
      .changes = changes});
}

void Replay::execute(const LogEvent& request, std::vector<store::Change>& changes) {
  // If the log does not show releases, this is the first sign that a domid has been reused.
  const auto domid = domain_with_path(request.path);
  if (domid && *domid != 0 && request.client.domid == 0 && domains_.contains(*domid)) {
    if (request.kind == EventKind::kRm && state_.tree.find(request.path) != nullptr) {
      domain_of(*domid).has_lost_path = true;
    } else if (created_domain(request) && domain_of(*domid).has_lost_path) {
      forget(*domid);
    }
  }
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
  VXS_TRY(flush_refusals(domid));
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
  return sink_.add(store::CommitRecord{.seq = ++seq_,
                                       .time_us = time_us_,
                                       .kind = store::CommitKind::kDaemon,
                                       .changes = changes,
                                       .note = note});
}

Result<void> Replay::add_refusal(const LogEvent& event) {
  const DomId domid = event.client.domid;
  const auto quota = exceeded_quota(event);
  if (domid == 0 || !quota) return {};
  ++counts_.refusals;
  const std::pair<std::string, std::string> kind(event.error, *quota);
  RefusalWindow& window = domain_of(domid).refusals[kind];
  if (time_us_ < window.start_us || time_us_ - window.start_us >= kRefusalWindowUs) {
    window.start_us = time_us_;
    window.events = 0;
  }
  ++window.unreported;
  window.request = event.request;
  window.path = event.path.substr(0, kMaxRefusalPath);
  if (window.events == kRefusalsPerWindow) return {};
  ++window.events;
  return report_refusals(domid, kind, window);
}

Result<void> Replay::report_refusals(DomId domid, const std::pair<std::string, std::string>& kind,
                                     RefusalWindow& window) {
  if (window.unreported == 0) return {};
  return add_state(store::RequestRefused{.domid = domid,
                                         .incarnation = domain_of(domid).incarnation,
                                         .request = window.request,
                                         .error = kind.first,
                                         .path = window.path,
                                         .quota = kind.second,
                                         .count = std::exchange(window.unreported, 0)});
}

Result<void> Replay::flush_refusals(DomId domid) {
  for (auto& [kind, window] : domain_of(domid).refusals) {
    VXS_TRY(report_refusals(domid, kind, window));
  }
  return {};
}

Result<void> Replay::restart() {
  for (const auto& [domid, domain] : domains_) VXS_TRY(flush_refusals(domid));
  domains_.clear();
  sockets_.clear();
  transactions_.clear();
  owned_bytes_ = transaction_bytes_ = 0;
  clear_tree();
  source_.is_partial = warnings_.has(store::Caveat::kFiltered);
  source_.caveats = warnings_.caveats();
  const std::string boot_id = store::ingested_boot_id(source_, ++counts_.restarts + 1);
  return sink_.add_reset({.seq = ++seq_, .time_us = time_us_, .boot_id = boot_id});
}

Result<void> Replay::add_gap(const Line& line) {
  if (last_gap_seq_ == seq_) return {};
  ++counts_.gaps;
  last_gap_seq_ = ++seq_;
  return sink_.add_gap(seq_, time_us_,
                       "the log is incomplete at line " + std::to_string(line.number));
}

Result<void> Replay::finish(std::int64_t time_us) {
  VXS_TRY(remove_orphans());
  VXS_TRY(begin(time_us));
  // Older open transactions were probably aborted, which an access log does not show.
  if (const auto open = transactions_.find(last_request_); open != transactions_.end()) {
    warnings_.add(open->second.requests.front().line, "the log ends before this transaction does");
  }
  while (!transactions_.empty()) VXS_TRY(abandon_transactions(transactions_.begin()->first.first));
  for (const auto& [domid, domain] : domains_) VXS_TRY(flush_refusals(domid));
  return sink_.add(store::CommitRecord{.seq = ++seq_,
                                       .time_us = time_us_,
                                       .kind = store::CommitKind::kDaemon,
                                       .note = "end of log"});
}

}  // namespace vxs::ingest
