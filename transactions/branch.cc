#include "transactions/branch.hh"

#include <algorithm>
#include <cstring>

#include "transactions/replay.hh"

namespace vxs::transactions {
namespace {

bool is_write(OperationKind kind) noexcept {
  return kind == OperationKind::kWrite || kind == OperationKind::kMkdir ||
         kind == OperationKind::kRm || kind == OperationKind::kSetPerms;
}

/// The memory charged per change in addition to its path and value. It approximates the node in the
/// working tree, using the node-size formula with a typical permission list.
constexpr std::size_t kChangeCost = 64;
constexpr std::size_t kTypicalOperations = 8;

/// Calls `touch` for each node that a request accesses (E10): the node at `path` and, if it is
/// missing, its ancestors up to the nearest existing one. Stops and returns false if `touch`
/// returns false.
template <typename Touch>
bool touch_request_nodes(std::string_view path, std::size_t ancestor_length, const Touch& touch) {
  std::vector<PathHash> touched;
  PathHash::for_each_prefix(path, [&](PathHash hash, std::size_t length) {
    if (length >= ancestor_length) touched.push_back(hash);
  });
  return std::all_of(touched.rbegin(), touched.rend(), touch);
}

}  // namespace

Branch::Branch(TxId id, const Head& head, const Caller& caller, std::int64_t started_us)
    : id_(id),
      started_us_(started_us),
      caller_(caller),
      base_seq_(head.seq()),
      base_(head.tree()),
      work_(head.tree()),
      change_tracking_(head.track_changes()) {
  log_.reserve(kTypicalOperations);
}

std::string_view Branch::copy_to_arena(std::string_view bytes) {
  if (bytes.empty()) return {};
  auto* copy = static_cast<char*>(arena_.allocate(bytes.size(), 1));
  std::memcpy(copy, bytes.data(), bytes.size());
  return {copy, bytes.size()};
}

bool Branch::touch(PathHash path, Limits& limits) {
  const std::uint64_t hash = path.value();
  const std::uint64_t limit = limits.transaction_nodes();
  if (limit != 0 && touched_.size() >= limit) {
    if (touched_.contains(hash)) return true;
    limits.record_exceeded(Resource::kTransactionNodes, self());
    poisoned_ = true;
    return false;
  }
  touched_.insert(hash);
  return true;
}

/// Checks the changes of the current request against the quotas. Returns the error if a quota is
/// exceeded, and otherwise adds the memory cost of the changes to `cost`.
std::optional<protocol::ErrorCode> Branch::check_request_quotas(
    Limits& limits, std::span<const store::Change> new_changes, std::size_t& cost) {
  if (new_changes.empty()) return std::nullopt;
  bool within_quota = true;
  if (new_changes.front().kind == store::ChangeKind::kRemove) {
    HashCache hashes;
    work_->walk_from(new_changes.front().path,
                     [&](std::string_view descendant, const store::Node&) {
                       return within_quota = touch(hashes.of(descendant), limits);
                     });
  }
  if (!within_quota) return protocol::ErrorCode::kNospc;
  if (const auto refused =
          check_request_limits(limits, caller_, *work_, new_changes, &usage_delta_))
    return refused;
  std::size_t changes_cost = 0;
  for (const auto& change : new_changes) changes_cost += change.path.size() + kChangeCost;
  if (!limits.has_memory(self(), cost + changes_cost)) {
    limits.record_exceeded(Resource::kMemory, self());
    return protocol::ErrorCode::kNomem;
  }
  cost += changes_cost;
  return std::nullopt;
}

LoggedOperation Branch::make_logged_operation(const Operation& operation,
                                              std::size_t ancestor_length) {
  LoggedOperation logged{.operation = operation, .ancestor_length = ancestor_length};
  logged.operation.path = copy_to_arena(operation.path);
  logged.operation.value = copy_to_arena(operation.value);
  return logged;
}

OperationReply Branch::execute(store::PermTable& table, const Operation& operation,
                               std::string& scratch, Limits* limits) {
  const store::Tree::Lookup found = work_->lookup(operation.path);
  const std::size_t ancestor_length = found.ancestor_length;
  std::size_t cost = sizeof(LoggedOperation) + operation.path.size() + operation.value.size();
  const bool was_poisoned = poisoned_;
  entry_.reset();
  if (limits != nullptr) {
    has_quotas_ = true;
    if (!limits->has_memory(self(), cost)) {
      limits->record_exceeded(Resource::kMemory, self());
      return OperationReply{.ok = false, .error = protocol::ErrorCode::kNomem, .data = {}};
    }
    const auto touch_path = [&](PathHash path) { return touch(path, *limits); };
    if (!touch_request_nodes(operation.path, ancestor_length, touch_path)) {
      if (key_ && !was_poisoned) {
        entry_ =
            BranchLogEntry{.tx_id = id_,
                           .kind = BranchLogEntry::Kind::kNotRun,
                           .poisoned = true,
                           .operation = make_logged_operation(operation, ancestor_length).operation,
                           .ancestor_length = ancestor_length};
      }
      return OperationReply{.ok = false, .error = protocol::ErrorCode::kNospc, .data = {}};
    }
  }
  LoggedOperation logged = make_logged_operation(operation, ancestor_length);

  const std::size_t first_new = changes_.size();
  OperationReply reply = evaluate(found, table, caller_, logged.operation, changes_, scratch);
  if (operation.kind == OperationKind::kDirectoryPart && reply.ok) {
    logged.operation.names_capacity = kMaxReply - reply.generation_length - 1;
  }
  const std::uint64_t hash = key_ ? hash_reply(*key_, operation.kind, reply) : 0;
  if (limits != nullptr) {
    const auto new_changes = std::span<const store::Change>(changes_).subspan(first_new);
    if (const auto refused = check_request_quotas(*limits, new_changes, cost)) {
      changes_.resize(first_new);
      logged.refused = true;
      reply = OperationReply{.ok = false, .error = *refused, .data = {}};
    }
  }
  for (auto rest = std::span<const store::Change>(changes_).subspan(first_new); !rest.empty();) {
    const auto run = store::pop_run(rest);
    if (limits != nullptr) usage_delta_.record_request(*work_, run);
    (void)work_->apply_run(run, reserve_generations(run.size()), 1);
  }
  log_bytes_ += cost + (changes_.size() - first_new) * sizeof(store::Change);
  if (limits != nullptr) {
    limits->record_peak(Resource::kTransactionNodes, touched_.size());
    deduplicator_.add(changes_, first_new);
  }
  if (key_) {
    entry_ = BranchLogEntry{
        .tx_id = id_,
        .kind = logged.refused ? BranchLogEntry::Kind::kRefused : BranchLogEntry::Kind::kExecuted,
        .poisoned = poisoned_,
        .operation = logged.operation,
        .ancestor_length = ancestor_length,
        .reply_hash = hash};
  }
  validated_seq_ = 0;
  // A doomed branch is replayed only to reapply its writes, so its reads need not be logged.
  if (!doomed_ || is_write(operation.kind)) log_.push_back(std::move(logged));
  return reply;
}

bool Branch::reads_unchanged_in(const Head& head) {
  if (validated_seq_ == head.seq() || base_seq_ == head.seq()) return true;
  constexpr std::size_t kLongPath = 256;
  // Compare each long path only once.
  std::set<std::pair<OperationKind, std::string_view>> compared;
  std::string_view shared_subtree;
  const bool valid = std::all_of(log_.begin(), log_.end(), [&](const auto& logged) {
    const Operation& operation = logged.operation;
    if (!shared_subtree.empty() && operation.path.starts_with(shared_subtree)) return true;
    if (operation.path.size() > kLongPath &&
        !compared.emplace(operation.kind, operation.path).second) {
      return true;
    }
    return inputs_unchanged(*base_, head.tree(), operation, &shared_subtree);
  });
  if (valid) validated_seq_ = head.seq();
  return valid;
}

std::optional<protocol::ErrorCode> Branch::check_commit_quotas(const Head& head, Limits& limits,
                                                               bool is_merge) const {
  if (!is_merge) {
    if (!exceeds_node_quota(limits, caller_, usage_delta_))
      return check_other_owners_memory(limits, caller_, usage_delta_);
    limits.record_exceeded(Resource::kNodes, self());
    return protocol::ErrorCode::kNospc;
  }
  return check_merge_limits(limits, caller_, head.tree(), changes_);
}

Decision Branch::decide(const Head& head, Limits* limits) {
  if (poisoned_) {
    return Decision{.kind = Decision::Kind::kRefused, .error = protocol::ErrorCode::kNomem};
  }
  if (doomed_) {
    return Decision{.kind = Decision::Kind::kConflict,
                    .base_seq = doomed_base_seq_,
                    .changes = doomed_changes_,
                    .conflict = &*doomed_};
  }
  if (!has_changes()) return Decision{.kind = Decision::Kind::kNoChanges, .base_seq = base_seq_};

  Decision commit{.kind = Decision::Kind::kCommit,
                  .commit = store::CommitKind::kMerge,
                  .base_seq = base_seq_,
                  .changes = {}};
  if (base_seq_ == head.seq()) {
    commit.commit = store::CommitKind::kTransaction;
  } else if (!reads_unchanged_in(head)) {
    Replay replay(*base_, base_seq_, head.tree(), head.seq());
    std::size_t steps = ~std::size_t{0};
    (void)replay.advance(head.perm_table(), caller_, log_, steps);
    if (replay.differs()) {
      doomed_ = blame(*base_, base_seq_, head, log_[replay.position()].operation);
      return Decision{.kind = Decision::Kind::kConflict,
                      .base_seq = base_seq_,
                      .changes = changes_,
                      .conflict = &*doomed_};
    }
    changes_ = replay.finish().changes;
    if (changes_.empty()) {
      return Decision{.kind = Decision::Kind::kAlreadyApplied, .base_seq = base_seq_};
    }
  }
  if (limits != nullptr) {
    const bool is_merge = commit.commit == store::CommitKind::kMerge;
    if (const auto refused = check_commit_quotas(head, *limits, is_merge)) {
      return Decision{.kind = Decision::Kind::kRefused, .base_seq = base_seq_, .error = *refused};
    }
  }
  commit.changes = changes_;
  return commit;
}

void Branch::release_trees() noexcept {
  rebase_state_.reset();
  base_.reset();
  work_.reset();
  change_tracking_.reset();
}

void Branch::doom(Conflict conflict) {
  doomed_ = std::move(conflict);
  doomed_changes_ = changes_;
  doomed_base_seq_ = base_seq_;
}

/// Removes the reads from the log. Once a branch is doomed, only its writes matter.
void Branch::drop_reads() {
  std::erase_if(log_,
                [](const LoggedOperation& logged) { return !is_write(logged.operation.kind); });
}

/// The progress of an incremental rebase onto the tree `target`.
struct Branch::RebaseState {
  store::Tree target;
  Seq seq;
  std::size_t compared = 0;  ///< operations validated so far (branches without changes only)
  std::optional<Replay> replay{};
};

Branch::~Branch() = default;

std::size_t Branch::rebase(const Head& head, std::size_t steps) {
  if (!rebase_state_) {
    if (base_seq_ == head.seq()) return steps;
    rebase_state_ =
        std::make_unique<RebaseState>(RebaseState{.target = head.tree(), .seq = head.seq()});
  }
  RebaseState& state = *rebase_state_;
  // If there are no changes to reapply, it is enough to compare the state that the replies depend
  // on.
  bool valid = !state.replay && !doomed_ && !has_changes();
  for (; valid && state.compared < log_.size(); ++state.compared) {
    if (steps == 0) return steps;
    const Operation& operation = log_[state.compared].operation;
    valid = inputs_unchanged(*base_, state.target, operation);
    steps -= std::min(steps, step_cost(operation));
  }
  Replay::Outcome outcome{.work = state.target};
  while (!valid) {
    if (!state.replay) {
      state.replay = doomed_ ? Replay(state.target, state.seq)
                             : Replay(*base_, base_seq_, state.target, state.seq);
      if (has_quotas_) state.replay->enable_usage_tracking();
    }
    if (!state.replay->advance(head.perm_table(), caller_, log_, steps)) return steps;
    valid = !state.replay->differs();
    if (valid) {
      outcome = state.replay->finish();
    } else {
      doom(blame(*base_, base_seq_, head, log_[state.replay->position()].operation));
      drop_reads();
      state.replay.reset();
    }
  }
  base_ = std::move(state.target);
  base_seq_ = state.seq;
  work_ = std::move(outcome.work);
  changes_ = std::move(outcome.changes);
  generations_used_ = outcome.generations_used;
  validated_seq_ = 0;
  usage_delta_ = std::move(outcome.usage_delta);
  deduplicator_ = std::move(outcome.deduplicator);
  rebase_state_.reset();
  return steps;
}

std::unique_ptr<Branch> Branch::resume(const Head& head, const Caller& caller, TxId id,
                                       std::span<const BranchLogEntry> entries, const HashKey& key,
                                       Limits* limits) {
  auto branch = std::make_unique<Branch>(id, head, caller);
  branch->enable_log(key);
  branch->replay_entries(head.perm_table(), entries, limits);
  return branch;
}

void Branch::replay_entries(store::PermTable& table, std::span<const BranchLogEntry> entries,
                            const Limits* limits) {
  has_quotas_ = limits != nullptr;
  std::optional<Conflict> first_conflict;
  std::string scratch;
  for (const auto& entry : entries) {
    if (!entry.has_operation()) continue;
    poisoned_ = poisoned_ || entry.poisoned;
    LoggedOperation logged = make_logged_operation(entry.operation, entry.ancestor_length);
    const Operation& operation = logged.operation;
    const auto touch_path = [&](PathHash path) { return touch_on_resume(path, *limits); };
    const bool within_quota =
        limits != nullptr &&
        touch_request_nodes(operation.path, logged.ancestor_length, touch_path);
    if (entry.kind == BranchLogEntry::Kind::kNotRun) continue;
    logged.refused = entry.kind == BranchLogEntry::Kind::kRefused;

    const std::size_t first_new = changes_.size();
    const OperationReply reply = evaluate(*work_, table, caller_, operation, changes_, scratch);
    if (!first_conflict && hash_reply(*key_, operation.kind, reply) != entry.reply_hash) {
      // Keep replaying: a doomed branch must still see its own writes on top of this head.
      first_conflict = Conflict{.path = std::string(operation.path), .request = operation.kind};
    }
    const bool removes = changes_.size() != first_new && operation.kind == OperationKind::kRm;
    if (within_quota && removes) {
      HashCache hashes;
      work_->walk_from(operation.path, [&](std::string_view descendant, const store::Node&) {
        return touch_path(hashes.of(descendant));
      });
    }
    if (logged.refused) changes_.resize(first_new);
    for (auto rest = std::span<const store::Change>(changes_).subspan(first_new); !rest.empty();) {
      const auto run = store::pop_run(rest);
      if (has_quotas_) usage_delta_.record_request(*work_, run);
      (void)work_->apply_run(run, reserve_generations(run.size()), 1);
    }
    log_bytes_ += sizeof(LoggedOperation) + operation.path.size() + operation.value.size();
    for (std::size_t i = first_new; i < changes_.size(); ++i) {
      log_bytes_ += sizeof(store::Change);
      if (has_quotas_) log_bytes_ += changes_[i].path.size() + kChangeCost;
    }
    if (has_quotas_) deduplicator_.add(changes_, first_new);
    log_.push_back(std::move(logged));
  }
  if (first_conflict) {
    doom(std::move(*first_conflict));
    drop_reads();
  }
}

/// Like touch(), but does not report an exceeded quota or poison the branch, because the previous
/// process has already done so (E10).
bool Branch::touch_on_resume(PathHash path, const Limits& limits) {
  const std::uint64_t hash = path.value();
  const std::uint64_t limit = limits.transaction_nodes();
  if (limit != 0 && touched_.size() >= limit) return touched_.contains(hash);
  touched_.insert(hash);
  return true;
}

}  // namespace vxs::transactions
