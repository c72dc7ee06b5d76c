#include "transactions/branch.hh"

#include <algorithm>
#include <cstring>
#include <utility>

#include "protocol/path.hh"

namespace vxs::transactions {
namespace {

using protocol::ErrorCode;

constexpr std::size_t kTypicalOperations = 8;
/// Each request is stored twice: in the branch, and in the log that survives a restart.
constexpr std::size_t kLogCopies = 2;
/// The size of an element of Branch::touched_.
constexpr std::size_t kTouchedBytes = 48;
/// The cost of blame(), which searches all recent changes.
constexpr std::size_t kBlameSteps = 20;

/// Returns whether `change` gives a destroyed domain a node, or an entry on its own domain path.
/// Recovery and the history would take that entry as evidence that the domain is alive.
bool revives_domain(const store::Change& change) {
  if (change.kind != store::ChangeKind::kSetPerms) return false;
  const store::PermSet& perms = *change.perms;
  if (perms.has_dead_owner()) return true;
  if (perms.visible_count() == perms.entries().size()) return false;
  const std::vector<protocol::PermEntry> alive = perms.visible_entries();
  return std::ranges::any_of(perms.entries(), [&](const protocol::PermEntry& entry) {
    std::string domain_path;
    protocol::append_domain_path(entry.domid, domain_path);
    return domain_path == change.path && std::ranges::find(alive, entry) == alive.end();
  });
}

std::size_t size_in_log(const Operation& operation) noexcept {
  const std::size_t perms =
      operation.perms ? sizeof(store::PermSet) + operation.perms->entries().size_bytes() : 0;
  return sizeof(LoggedOperation) + operation.path.size() + operation.value.size() + perms;
}

/// The cost of looking up the path of `operation`.
std::size_t lookup_steps(const Operation& operation) noexcept {
  return 1 + operation.path.size() / 32;
}

/// Returns the nodes that a request accesses (E10): the node at `path` and, if it is missing, its
/// ancestors up to the nearest existing one, in that order.
std::vector<PathHash> accessed_nodes(std::string_view path, std::size_t ancestor_length) {
  std::vector<PathHash> nodes;
  PathHash::for_each_prefix(path, [&](PathHash hash, std::size_t length) {
    if (length >= ancestor_length) nodes.push_back(hash);
  });
  std::ranges::reverse(nodes);
  return nodes;
}

}  // namespace

Branch::Branch(TxId id, const Head& head, const Caller& caller, const BranchOptions& options)
    : id_(id),
      caller_(caller),
      limits_(options.limits),
      key_(options.key),
      started_us_(options.started_us),
      start_(options.start),
      base_seq_(head.seq()),
      change_tracking_(head.track_changes()),
      work_(new_working_tree(head)) {
  if (start_.wall_us == 0 || start_.seq > base_seq_) start_ = {.seq = base_seq_};
  log_.reserve(kTypicalOperations);
}

std::unique_ptr<WorkingTree> Branch::new_working_tree(const Head& base) const {
  return std::make_unique<WorkingTree>(base, limits_ != nullptr);
}

// --- requests ----------------------------------------------------------------------

Operation Branch::retain(const Operation& operation) {
  const auto copy = [this](std::string_view bytes) -> std::string_view {
    if (bytes.empty()) return {};
    auto* memory = static_cast<char*>(arena_.allocate(bytes.size(), 1));
    std::memcpy(memory, bytes.data(), bytes.size());
    return {memory, bytes.size()};
  };
  request_bytes_ += size_in_log(operation);
  Operation retained = operation;
  retained.path = copy(operation.path);
  retained.value = copy(operation.value);
  return retained;
}

void Branch::make_entry(BranchLogEntry::Kind kind, const LoggedOperation& logged) {
  update_charge();
  entry_ = BranchLogEntry{.tx_id = id_,
                          .kind = kind,
                          .poisoned = poisoned_,
                          .doomed = logged.doomed,
                          .operation = logged.operation,
                          .ancestor_length = logged.ancestor_length,
                          .reply_hash = logged.reply_hash,
                          .charged_bytes = charged_bytes_};
}

OperationReply Branch::execute(const Operation& operation, std::string& scratch) {
  using Kind = BranchLogEntry::Kind;
  catch_up();
  entry_.reset();
  const store::Tree::Lookup found = work_->tree().lookup(operation.path);
  const std::size_t ancestor_length = found.ancestor_length;
  if (const auto exhausted = admit(operation, ancestor_length)) {
    const bool was_poisoned = poisoned_;
    const ErrorCode error = refuse(*exhausted);
    if (poisoned_ != was_poisoned) {
      make_entry(Kind::kNotRun,
                 {.operation = retain(operation), .ancestor_length = ancestor_length});
    }
    update_charge();
    return {.ok = false, .error = error, .data = {}};
  }

  LoggedOperation& logged = log_.emplace_back(LoggedOperation{
      .operation = retain(operation), .ancestor_length = ancestor_length, .doomed = doomed()});
  OperationReply reply = work_->stage(found, caller_, logged.operation, scratch);
  if (operation.kind == OperationKind::kDirectoryPart && reply.ok) {
    logged.operation.names_capacity = kMaxReply - reply.generation_length - 1;
  }
  logged.reply_hash = hash_reply(key_, operation.kind, reply);
  if (const auto error = check_staged_request()) {
    logged.refused = true;
    reply = {.ok = false, .error = *error, .data = {}};
    work_->skip();
  } else {
    work_->apply();
  }
  results_.add(log_.size() - 1, operation, reply);
  if (reply.ok && operation.kind >= OperationKind::kWrite) ++write_count_;
  if (limits_ != nullptr) {
    limits_->record_peak(Resource::kTransactionNodes, touched_.size());
    limits_->record_peak(Resource::kTransactionRequests, log_.size());
  }
  validated_seq_ = 0;
  make_entry(logged.refused ? Kind::kRefused : Kind::kExecuted, logged);
  return reply;
}

std::size_t Branch::load(const BranchLogEntry& entry) {
  poisoned_ = poisoned_ || entry.poisoned;
  if (entry.kind == BranchLogEntry::Kind::kNotRun) return 1;
  log_.push_back({.operation = retain(entry.operation),
                  .ancestor_length = entry.ancestor_length,
                  .reply_hash = entry.reply_hash,
                  .refused = entry.kind == BranchLogEntry::Kind::kRefused,
                  .doomed = entry.doomed});
  if (const OperationKind kind = entry.operation.kind;
      kind >= OperationKind::kWrite && !log_.back().refused &&
      entry.reply_hash == hash_reply(key_, kind, {.ok = true, .data = kOkReply})) {
    ++write_count_;
  }
  if (limits_ == nullptr) return lookup_steps(entry.operation);
  const auto nodes = accessed_nodes(entry.operation.path, entry.ancestor_length);
  // doom() restarts the count, so there is no bound on the total for a doomed transaction.
  if (!entry.doomed) {
    for (const PathHash node : nodes) touched_.insert(node.value());
  }
  // The replay may use what the previous process had granted, even if the caller has since been
  // pushed over its quota, for example by unread events.
  charged_bytes_ = std::max({charged_bytes_, entry.charged_bytes, held_bytes(*work_)});
  return lookup_steps(entry.operation) + nodes.size() / 16;
}

// --- quotas ------------------------------------------------------------------------

std::size_t Branch::log_bytes() const noexcept {
  const std::size_t attempted = outcome_ ? std::span(outcome_->changes).size_bytes() : 0;
  return request_bytes_ + work_->change_bytes() + attempted;
}

std::size_t Branch::held_bytes(const WorkingTree& work, std::size_t extra) const noexcept {
  const std::size_t attempted = outcome_ ? std::span(outcome_->changes).size_bytes() : 0;
  const std::size_t total = kInitialBytes + kLogCopies * request_bytes_ +
                            touched_.size() * kTouchedBytes + work.bytes() + attempted + extra;
  return (total + kChargeUnit - 1) / kChargeUnit * kChargeUnit;
}

bool Branch::has_memory(const WorkingTree& work, std::size_t extra) const noexcept {
  const std::size_t needed = held_bytes(work, extra);
  return needed <= charged_bytes_ || limits_->has_memory(self(), needed - charged_bytes_);
}

void Branch::update_charge() {
  if (limits_ == nullptr) return;
  const std::size_t held = held_bytes(*work_);
  if (held > charged_bytes_)
    limits_->charge_transaction(held - std::exchange(charged_bytes_, held));
}

std::optional<Resource> Branch::touch(const WorkingTree& work, PathHash path,
                                      std::size_t reserved) {
  const auto position = touched_.lower_bound(path.value());
  if (position != touched_.end() && *position == path.value()) return std::nullopt;
  const std::uint64_t limit = limits_->transaction_nodes();
  if (limit != 0 && touched_.size() >= limit) return Resource::kTransactionNodes;
  if (!has_memory(work, reserved + kTouchedBytes)) return Resource::kMemory;
  touched_.insert(position, path.value());
  return std::nullopt;
}

std::optional<Resource> Branch::admit(const Operation& operation, std::size_t ancestor_length) {
  if (limits_ == nullptr) return std::nullopt;
  const std::uint64_t limit = limits_->transaction_requests();
  if (limit != 0 && log_.size() >= limit) return Resource::kTransactionRequests;
  const std::size_t bytes = kLogCopies * size_in_log(operation);
  if (!has_memory(*work_, bytes)) return Resource::kMemory;
  for (const PathHash node : accessed_nodes(operation.path, ancestor_length)) {
    if (const auto exhausted = touch(*work_, node, bytes)) return exhausted;
  }
  return std::nullopt;
}

std::optional<Resource> Branch::touch_staged(const WorkingTree& work, std::size_t& steps_taken) {
  const store::Change& first = work.staged().front();
  std::optional<Resource> exhausted;
  if (first.kind == store::ChangeKind::kRemove) {
    HashCache hashes;
    work.tree().walk_from(first.path, [&](std::string_view descendant, const store::Node&) {
      ++steps_taken;
      exhausted = touch(work, hashes.of(descendant), 0);
      return !exhausted;
    });
  } else if (first.kind == store::ChangeKind::kCreate) {
    PathHash::for_each_prefix(work.staged().back().path, [&](PathHash node, std::size_t length) {
      if (length >= first.path.size() && !exhausted) exhausted = touch(work, node, 0);
    });
  }
  return exhausted;
}

ErrorCode Branch::refuse(Resource resource) {
  limits_->record_exceeded(resource, self());
  if (resource == Resource::kTransactionNodes) poisoned_ = true;
  return resource == Resource::kMemory ? ErrorCode::kNomem : ErrorCode::kNospc;
}

std::optional<ErrorCode> Branch::check_staged_request() {
  const WorkingTree& work = *work_;
  if (limits_ == nullptr || work.staged().empty()) return std::nullopt;
  std::size_t steps_taken = 0;
  if (const auto exhausted = touch_staged(work, steps_taken)) return refuse(*exhausted);
  if (const auto error =
          check_request_limits(*limits_, caller_, work.tree(), work.staged(), &work.usage_delta()))
    return error;
  if (has_memory(work, work.estimate_growth()) || has_memory(work, work.measure_growth()))
    return std::nullopt;
  return refuse(Resource::kMemory);
}

std::optional<ErrorCode> Branch::check_commit_quotas(const Head& head,
                                                     std::span<const store::Change> changes) const {
  if (limits_ == nullptr) return std::nullopt;
  if (base_seq_ != head.seq()) return check_merge_limits(*limits_, caller_, head.tree(), changes);
  if (!exceeds_node_quota(*limits_, caller_, work_->usage_delta()))
    return check_other_owners_memory(*limits_, caller_, work_->usage_delta());
  limits_->record_exceeded(Resource::kNodes, self());
  return ErrorCode::kNospc;
}

// --- replay ------------------------------------------------------------------------

const Operation* Branch::find_changed_input(const Head& head) {
  if (validated_seq_ == head.seq() || base_seq_ == head.seq()) return nullptr;
  constexpr std::size_t kLongPath = 256;
  // Compare each long path only once.
  std::set<std::pair<OperationKind, std::string_view>> compared;
  std::string_view shared_subtree;
  for (const LoggedOperation& logged : log_) {
    const Operation& operation = logged.operation;
    if (!shared_subtree.empty() && operation.path.starts_with(shared_subtree)) continue;
    if (operation.path.size() > kLongPath &&
        !compared.emplace(operation.kind, operation.path).second) {
      continue;
    }
    if (!inputs_unchanged(work_->base().tree(), head.tree(), operation, &shared_subtree))
      return &operation;
  }
  validated_seq_ = head.seq();
  return nullptr;
}

bool Branch::replay_request(WorkingTree& work, const LoggedOperation& logged, std::string& scratch,
                            std::size_t& steps_taken) {
  const Operation& operation = logged.operation;
  // A doomed branch only reapplies its writes, for the client to read back.
  if (doomed() && (logged.refused || operation.kind < OperationKind::kWrite)) {
    ++steps_taken;
    work.skip();
    return true;
  }
  const OperationReply reply =
      work.stage(work.tree().lookup(operation.path), caller_, operation, scratch);
  steps_taken += lookup_steps(operation) + reply.data.size() / 256 + work.staged().size() / 4;
  const bool is_same = hash_reply(key_, operation.kind, reply) == logged.reply_hash;
  if (is_same && !logged.refused) results_.add(work.position(), operation, reply);
  if (!doomed() && (!is_same || logged.doomed)) return false;
  if (!is_same || logged.refused || work.staged().empty()) {
    work.skip();
  } else {
    if (limits_ != nullptr && touch_staged(work, steps_taken)) return false;
    const std::size_t bytes_before = work.bytes();
    work.apply();
    steps_taken += (std::max(work.bytes(), bytes_before) - bytes_before) / 4096;
  }
  return limits_ == nullptr || has_memory(work, 0);
}

const Operation* Branch::replay(WorkingTree& work, std::size_t& steps) {
  std::string scratch;
  while (steps != 0 && !is_complete(work)) {
    const LoggedOperation& logged = log_[work.position()];
    std::size_t steps_taken = 0;
    const bool succeeded = replay_request(work, logged, scratch, steps_taken);
    steps -= std::min(steps, steps_taken + (succeeded ? 0 : kBlameSteps));
    if (!succeeded) return &logged.operation;
  }
  return nullptr;
}

void Branch::doom(const Head& base, const Operation& operation) {
  const store::Tree& old_base = work_->base().tree();
  if (doomed()) {
    // Not even the writes fit in the quotas, so continue without them.
    for (LoggedOperation& logged : log_) logged.refused = true;
  } else if (&base != &work_->base() && is_complete(*work_)) {
    conflict_ = blame(old_base, base_seq_, base, caller_, log_, operation);
    outcome_ = {.base_seq = base_seq_, .changes = work_->take_changes()};
  } else if (inputs_unchanged(old_base, base.tree(), operation)) {
    // The cause precedes the restart.
    conflict_ = {.path = std::string(operation.path), .request = operation.kind};
  } else {
    conflict_ = blame(old_base, base_seq_, base, caller_, log_, operation);
  }
  // Otherwise, the nodes of the failed replay could poison the transaction and prevent its retry.
  touched_.clear();
  set_working_tree(new_working_tree(base));
}

void Branch::doom_unless_unchanged_in(const Head& head) {
  // Keep the base, because the owner of the branch tracks it.
  if (const Operation* changed = doomed() ? nullptr : find_changed_input(head))
    conflict_ = blame(work_->base().tree(), base_seq_, head, caller_, log_, *changed);
}

void Branch::set_working_tree(std::unique_ptr<WorkingTree> work) {
  work_ = std::move(work);
  rebased_.reset();
  base_seq_ = work_->base().seq();
  validated_seq_ = 0;
  update_charge();
}

void Branch::set_caller(const Caller& caller) {
  caller_ = caller;
  set_working_tree(new_working_tree(work_->base()));
}

bool Branch::catch_up(std::size_t steps) {
  if (is_complete(*work_)) return true;
  while (const Operation* failed = replay(*work_, steps)) doom(work_->base(), *failed);
  if (!is_complete(*work_)) return false;
  update_charge();
  return true;
}

std::size_t Branch::rebase(const Head& head, std::size_t steps) {
  if (!rebased_) {
    if (base_seq_ == head.seq()) return steps;
    rebased_ = new_working_tree(head);
  }
  // A doomed branch needs no working tree until its client sends another request.
  if (!doomed() || work_->position() != 0) {
    if (const Operation* failed = replay(*rebased_, steps)) {
      doom(rebased_->base(), *failed);
      return steps;
    }
    if (!is_complete(*rebased_)) return steps;
  }
  set_working_tree(std::move(rebased_));
  return steps;
}

// --- commit ------------------------------------------------------------------------

Branch::Attempt Branch::attempt() const noexcept {
  const auto is_late_write = [](const LoggedOperation& logged) {
    return logged.doomed && logged.operation.kind >= OperationKind::kWrite;
  };
  if (doomed() && outcome_ &&
      (work_->changes().empty() || std::ranges::none_of(log_, is_late_write)))
    return {.base_seq = outcome_->base_seq, .changes = outcome_->changes};
  return {.base_seq = base_seq_, .changes = work_->changes()};
}

std::optional<Conflict> Branch::find_dead_domain_conflict() const {
  if (const auto position = work_->outdated_permission_read()) {
    return Conflict{.path = std::string(log_[*position].operation.path),
                    .request = OperationKind::kGetPerms};
  }
  // In the retry, this SET_PERMS fails with ENOENT or no longer names that domain.
  for (const store::Change& change : work_->changes()) {
    if (revives_domain(change))
      return Conflict{.path = std::string(change.path), .request = OperationKind::kSetPerms};
  }
  return std::nullopt;
}

Decision Branch::decide(const Head& head) {
  using Kind = Decision::Kind;
  if (poisoned_) return {.kind = Kind::kRefused, .error = ErrorCode::kNomem};
  if (!doomed()) outcome_.reset();
  if (!outcome_) catch_up();
  if (!doomed() && !has_changes()) return {.kind = Kind::kNoChanges, .base_seq = base_seq_};
  if (!doomed()) conflict_ = find_dead_domain_conflict();
  if (!doomed() && !reads_unchanged_in(head)) {
    rebased_.reset();
    WorkingTree merged(head, limits_ != nullptr);
    std::size_t steps = kUnlimitedSteps;
    if (const Operation* failed = replay(merged, steps)) {
      conflict_ = blame(work_->base().tree(), base_seq_, head, caller_, log_, *failed);
    } else {
      outcome_ = {.base_seq = base_seq_, .changes = merged.take_changes()};
    }
  }
  const Seq base_seq = outcome_ ? outcome_->base_seq : base_seq_;
  const std::span<const store::Change> changes = outcome_ ? outcome_->changes : work_->changes();
  if (!conflict_ && caller_.privileged && start_.seq != head.seq())
    conflict_ = find_name_conflict(changes, start_.seq, head);
  if (conflict_) {
    return {
        .kind = Kind::kConflict, .base_seq = base_seq, .changes = changes, .conflict = &*conflict_};
  }
  if (changes.empty()) return {.kind = Kind::kAlreadyApplied, .base_seq = base_seq};
  if (const auto error = check_commit_quotas(head, changes))
    return {.kind = Kind::kRefused, .base_seq = base_seq, .error = *error};
  return {.kind = Kind::kCommit,
          .commit = start_.seq == head.seq() ? store::CommitKind::kTransaction
                                             : store::CommitKind::kMerge,
          .base_seq = base_seq,
          .changes = changes};
}

void Branch::release_trees() noexcept {
  if (!outcome_) outcome_ = {.base_seq = base_seq_, .changes = work_->take_changes()};
  rebased_.reset();
  work_.reset();
  change_tracking_.reset();
}

}  // namespace vxs::transactions
