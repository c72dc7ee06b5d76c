#include "tests/fuzz/core/model/model.hh"

#include <algorithm>

namespace vxs::fuzz {
namespace {

std::size_t event_limit(const World& world) {
  return world.conditions.has_small_limits ? kSmallEventLimit : 16U << 20;
}

}  // namespace

// --- observations ------------------------------------------------------------

void Model::on_request(ConnectionId id, std::uint64_t ordinal, Request request) {
  require(sessions_.contains(id), kLifetime, "connection {} is served after its end", id);
  Session& session = sessions_.at(id);
  if (auto& latest = session.latest; latest && latest->ordinal == ordinal) {
    require(!latest->has_record, kDurability, "connection {}: a request is executed twice", id);
    if (latest->undo) session.transactions = std::move(*latest->undo);
    for (auto& [tx, transaction] : session.transactions) transaction.on_restart();
  }
  if (const auto domid = request.domid(0); request.type == MessageType::kRelease &&
                                           session.sender.domid == 0 && domid > 0 &&
                                           world_.is_introduced(*domid)) {
    world_.domains.at(*domid).is_released = true;
  }
  const auto depth = request.arguments.empty() ? 0 : depth_of('/' + request.arguments[0]);
  world_.traffic += static_cast<std::size_t>(depth + 2) * (request.payload.size() + 256);
  session.latest = {.request = std::move(request), .ordinal = ordinal};
}

void Model::on_record(const store::Record& record) {
  if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
    if (commit->kind == store::CommitKind::kDaemon) return on_clean_up(*commit);
    complete(commit->origin.connection, kOk, true);
  } else if (const auto* state = std::get_if<store::StateRecord>(&record)) {
    if (state->request.connection != 0) complete(state->request.connection, kOk, true);
    on_state_change(*state);
  }
}

void Model::on_rejected_record() {
  for (auto& [id, session] : sessions_) {
    if (session.latest) session.latest->was_rejected = true;
  }
}

void Model::on_events_saved() {
  unsaved_triggers_.clear();
  for (auto& [id, session] : sessions_) session.watcher.on_events_saved();
}

void Model::on_restart() {
  for (auto& [id, session] : sessions_) {
    for (auto& [tx, transaction] : session.transactions) transaction.on_restart();
    session.watcher.on_restart(room_for_events(session));
    session.conflicts.clear();
  }
  fire(std::exchange(unsaved_triggers_, {}), false);
  conflicts_caused_.clear();
}

void Model::on_time_passed(std::int64_t us) {
  for (auto& [id, session] : sessions_) {
    for (auto& [tx, transaction] : session.transactions) transaction.pass_time(us);
    session.stalled_us += us;
    session.conflicts.clear();
    session.watcher.pass_time(us,
                              session.sender.domid != 0 && session.stalled_us >= kEventTimeoutUs);
  }
  world_.head_age_us += us;
  conflicts_caused_.clear();
}

// --- requests ----------------------------------------------------------------

void Model::complete(ConnectionId id, const Reply& reply, bool has_record) {
  require(sessions_.contains(id) && sessions_.at(id).latest, kService,
          "connection {} is answered without a request", id);
  Session& session = sessions_.at(id);
  Session::Exchange& exchange = *session.latest;
  const Request& request = exchange.request;
  const DomId domid = session.sender.domid;
  if (exchange.reply) {
    require(*exchange.reply == reply && !has_record, kDurability,
            "dom{} receives '{}', but the outcome was '{}'", domid, reply, *exchange.reply);
    return;
  }
  exchange.reply = reply;
  exchange.has_record = has_record;
  if (world_.conditions.may_crash && !has_record) exchange.undo = session.transactions;
  world_.traffic += reply.size();
  session.reply_bytes += protocol::kHeaderSize + reply.size();

  // A request that finds no space in the journal has no effect.
  const bool is_end = request.type == MessageType::kTransactionEnd;
  const bool writes =
      is_end || (request.transaction == 0 && request.operation_kind() >= OperationKind::kWrite);
  if ((reply == "EIO" && exchange.was_rejected) ||
      (reply == "ENOSPC" && world_.conditions.journal_is_crowded && domid != 0 && writes)) {
    if (is_end) session.transactions.erase(request.transaction);
    return;
  }
  const Reply expected = execute(session, reply);
  if (reply == "ENOMEM" && expected.size() > 17 && may_refuse_memory(session, expected.size()))
    return;
  const auto is_refusal = [](const Reply& text) { return text == "ENOSPC" || text == "ENOMEM"; };
  require(reply == expected, is_refusal(reply) || is_refusal(expected) ? kQuota : kAccess,
          "dom{} receives '{}' instead of '{}' for {} {}", domid, reply, expected,
          protocol::message_name(request.type), request.payload);
}

Reply Model::execute(Session& session, const Reply& actual) {
  using enum MessageType;
  const Request& request = session.latest->request;
  const MessageType type = request.type;
  static const std::set<MessageType> privileged = {
      kControl,    kIntroduce, kRelease, kIsDomainIntroduced, kResume, kSetTarget,
      kSetFeature, kGetQuota,  kSetQuota};
  if (type > kSetQuota || type == kWatchEvent || type == kError || type == MessageType{20})
    return "ENOSYS";
  if (privileged.contains(type) && session.sender.domid != 0) return "EACCES";
  if (type == kWatch || type == kUnwatch) return execute_watch(session, actual);
  if (request.transaction != 0 && !session.transactions.contains(request.transaction))
    return "ENOENT";
  if (request.operation_kind()) return execute_operation(session, actual);

  switch (type) {
    case kTransactionStart:
      return start_transaction(session, actual);
    case kTransactionEnd:
      return end_transaction(session, actual);
    case kResetWatches:
      session.watcher.remove_all();
      session.transactions.clear();
      return kOk;
    case kGetDomainPath:
      if (!request.has_one_argument() || (!request.domid(0) && request.payload.size() > 1))
        return "EINVAL";
      return fmt::format("=/local/domain/{}", request.domid(0).value_or(0)) + '\0';
    case kGetFeature:
      if (request.payload.empty()) return fmt::format("={}", session.sender.features) + '\0';
      if (session.sender.domid != 0) return "EACCES";
      [[fallthrough]];
    default:
      return execute_privileged(request, actual);
  }
}

Reply Model::execute_operation(Session& session, const Reply& actual) {
  const Request& request = session.latest->request;
  const DomId domid = session.sender.domid;
  auto operation = parse_operation(world_, session.sender, request);
  if (!operation) return operation.error();

  Reply without_generation = actual;
  if (operation->kind == OperationKind::kDirectoryPart) {
    const std::size_t generation = actual.starts_with('=') ? actual.find('\0') : 0;
    without_generation.erase(1, generation);
    operation->names_capacity = protocol::kMaxPayload - generation - 1;
    if (actual == "ENOMEM" && request.transaction == 0 &&
        may_refuse_memory(session, protocol::kMaxPayload))
      return actual;
    if (request.transaction == 0 && generation != 0)
      check_generation(operation->path, actual.substr(1, generation));
  }
  if (request.transaction != 0) {
    session.transactions.at(request.transaction).check_request(*operation, without_generation);
    return actual;
  }

  const Caller caller = world_.caller(domid);
  const Reply expected = world_.reply(world_.head, caller, *operation);
  if (operation->kind < OperationKind::kWrite || expected != kOk)
    return expected == without_generation ? actual : expected;
  const bool exists = world_.head.nodes().contains(operation->path);
  if (operation->kind == (exists ? OperationKind::kMkdir : OperationKind::kRm)) return kOk;
  if (domid != 0 && operation->kind != OperationKind::kRm) {
    const std::int64_t owned = world_.usage(world_.head, domid).nodes;
    if (world_.exceeds_node_quotas(world_.head, domid, *operation, owned)) return "ENOSPC";
    if (actual == "ENOMEM" && may_refuse_write(caller, *operation)) return actual;
  }
  if (actual == kOk) commit({caller, {*operation}}, false, domid != 0);
  return kOk;
}

Reply Model::execute_watch(Session& session, const Reply& actual) {
  const Request& request = session.latest->request;
  const DomId domid = session.sender.domid;
  const auto watch = parse_watch(world_, session.sender, request);
  if (!watch) return watch.error();
  if (request.type == MessageType::kUnwatch) {
    if (!session.watcher.has(*watch)) return "ENOENT";
    session.watcher.remove(*watch);
    return kOk;
  }
  if (session.watcher.has(*watch)) return "EEXIST";
  if (world_.exceeds(domid, Quota::kWatches, session.watcher.watches().size() + 1)) return "ENOSPC";
  if (actual == "ENOMEM" && may_refuse_memory(session, watch->path.size() + watch->token.size()))
    return actual;
  session.watcher.add(
      *watch, room_for_events(session) - std::ssize(watch->path) - std::ssize(watch->token));
  if (session.watcher.backlog() > event_limit(world_))
    session.watcher.allowance.coalesces_all = true;
  check_memory(domid);
  return kOk;
}

Reply Model::start_transaction(Session& session, const Reply& actual) {
  const DomId domid = session.sender.domid;
  if (session.latest->request.transaction != 0) return "EBUSY";
  if (world_.exceeds(domid, Quota::kTransactions, session.transactions.size() + 1)) return "ENOSPC";
  if (actual == "ENOMEM" && may_refuse_memory(session, 2048)) return actual;
  const auto id = static_cast<TxId>(std::strtoul(actual.c_str() + 1, nullptr, 10));
  if (id == 0 || !session.transactions.try_emplace(id, world_, domid).second) return "a new ID";
  session.transactions.at(id).is_guarded =
      session.transactions.size() == 1 && session.conflicts.size() >= 3;
  check_memory(domid);
  return actual;
}

Reply Model::end_transaction(Session& session, const Reply& actual) {
  const Request& request = session.latest->request;
  const DomId domid = session.sender.domid;
  if (!request.has_one_argument() || (request.arguments[0] != "T" && request.arguments[0] != "F"))
    return "EINVAL";
  const auto ended = session.transactions.extract(request.transaction);
  if (!ended) return "ENOENT";
  if (request.arguments[0] == "F") return kOk;
  if (session.latest->has_record) {
    commit(ended.mapped().check_commit(), true, domid != 0);
  } else {
    ended.mapped().check_no_commit(actual);
  }
  if (actual == "EAGAIN" && domid == 0) {
    check_starvation(session, ended.mapped());
  } else {
    session.conflicts.clear();
  }
  return actual;
}

void Model::check_starvation(Session& session, const Transaction& failed) {
  const bool is_guarded = failed.is_guarded && !session.conflicts.empty() &&
                          session.conflicts.back() == failed.requests();
  session.conflicts.push_back(failed.requests());
  if (failed.concurrent_commits().size() != 1) return;
  // A guest has five conflict credits, and may regain one while the steps run.
  const Caller& author = world_.commits.back().author;
  auto& commits = conflicts_caused_[author.incarnation];
  commits.insert(world_.commits.size());
  require(author.privileged || (commits.size() <= 6 && !is_guarded), kService,
          "dom{} starves the toolstack's transactions", author.domid);
}

void Model::commit(Commit commit, bool is_transaction, bool is_by_guest) {
  // A transaction has already paid for its own nodes.
  std::map<DomId, std::int64_t> bytes_before;
  for (const auto& [domid, domain] : world_.domains) {
    const bool is_prepaid = is_transaction && domid == commit.author.domid;
    if (!commit.author.privileged && !is_prepaid && world_.may_lack_memory(domid))
      bytes_before[domid] = world_.usage(world_.head, domid).bytes;
  }
  std::vector<Trigger> triggers = apply_commit(world_.head, commit, is_transaction);
  world_.commits.push_back(std::move(commit));
  world_.head_age_us = 0;
  for (const auto& [domid, bytes] : bytes_before) {
    if (world_.usage(world_.head, domid).bytes > bytes) check_memory(domid);
  }
  for (Trigger& trigger : triggers) trigger.is_by_guest = is_by_guest;
  fire(triggers);
}

void Model::check_memory(DomId domid) const {
  if (!world_.is_introduced(domid) || world_.has_ended(domid)) return;
  const Session& session = sessions_.at(world_.domains.at(domid).connection);
  const std::int64_t bytes = world_.usage(world_.head, domid).bytes + session.watcher.bytes();
  require(!world_.exceeds(domid, Quota::kMemory, bytes), kQuota,
          "dom{} exceeds its memory quota with {} bytes", domid, bytes);
}

std::int64_t Model::spare_memory(const Session& session) const {
  const DomId domid = session.sender.domid;
  if (!world_.may_lack_memory(domid)) return INT32_MAX;
  const std::int64_t spare = static_cast<std::int64_t>(world_.memory_limit(domid)) -
                             world_.usage(world_.head, domid).bytes - session.watcher.bytes() -
                             static_cast<std::int64_t>(session.reply_bytes);
  // A transaction is still charged while its commit fires.
  const bool is_committing = session.latest &&
                             session.latest->request.type == MessageType::kTransactionEnd &&
                             session.reply_bytes != 0;
  const bool has_transactions =
      !session.transactions.empty() || is_committing || session.may_repeat_request();
  return has_transactions ? spare - 4 * static_cast<std::int64_t>(world_.traffic) : spare;
}

bool Model::may_refuse_memory(const Session& session, std::size_t bytes) const {
  return std::cmp_greater(session.watcher.backlog() + bytes, spare_memory(session));
}

bool Model::may_refuse_write(const Caller& caller, const Operation& operation) const {
  Tree after = world_.head;
  after.apply(caller, operation);
  const DomId owner = after.nodes().at(operation.path).perms[0].domid;
  if (!world_.is_introduced(owner)) return false;
  const std::int64_t growth =
      world_.usage(after, owner).bytes - world_.usage(world_.head, owner).bytes;
  return growth > 0 && may_refuse_memory(sessions_.at(world_.domains.at(owner).connection),
                                         static_cast<std::size_t>(growth));
}

void Model::check_generation(const std::string& path, const std::string& generation) {
  const auto node = world_.head.nodes().find(path);
  if (node == world_.head.nodes().end()) return;
  const auto& children = node->second.children;
  require(listings_.try_emplace({path, generation}, children).first->second == children, kAccess,
          "the children of {} change within one generation", path);
}

// --- events ------------------------------------------------------------------

void Model::fire(const std::vector<Trigger>& triggers, bool is_required) {
  std::size_t bytes = 0;
  for (auto& [id, session] : sessions_) {
    Watcher& watcher = session.watcher;
    if (watcher.watches().empty()) continue;
    bytes += watcher.fire(triggers, world_.caller(session.sender.domid),
                          is_required ? room_for_events(session) : 0);
    if (watcher.backlog() > event_limit(world_)) watcher.allowance.coalesces_all = true;
  }
  constexpr std::size_t kCommitBudget = 200 * 1024;  // a lower bound
  for (auto& [id, session] : sessions_) {
    if (bytes > kCommitBudget) session.watcher.allowance.coalesces_guests = true;
  }
  world_.traffic += bytes;
  if (world_.conditions.may_crash)
    unsaved_triggers_.insert(unsaved_triggers_.end(), triggers.begin(), triggers.end());
}

// These are the conditions in docs/explanation/security.md, "Unread watch events".
std::int64_t Model::room_for_events(const Session& session) const {
  if (world_.has_ended(session.sender.domid)) return 0;
  return std::min(spare_memory(session), static_cast<std::int64_t>(event_limit(world_)));
}

void Model::on_event(ConnectionId id, const std::string& path, const std::string& token) {
  sessions_.at(id).watcher.check_event(path, token);
}

void Model::on_everything_read(ConnectionId id) {
  Session& session = sessions_.at(id);
  session.watcher.check_nothing_is_missing();
  session.reply_bytes = 0;
  session.stalled_us = 0;
  session.highest_memory_quota = world_.memory_limit(session.sender.domid);
}

}  // namespace vxs::fuzz
