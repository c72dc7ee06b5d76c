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

/// Calls `touch` for each node that a request accesses (E10): the node at `path` and, if it is
/// missing, its ancestors up to the nearest existing one. Stops and returns false if `touch`
/// returns false.
template <typename Touch>
bool touch_named(std::string_view path, std::size_t ancestor_length, const Touch& touch) {
  std::vector<PathHash> touched;
  PathHash::along(path, [&](PathHash hash, std::size_t length) {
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
      work_(head.tree()) {}

std::string_view Branch::keep(std::string_view bytes) {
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
    limits.refused(Resource::kTransactionNodes, self());
    poisoned_ = true;
    return false;
  }
  touched_.insert(hash);
  return true;
}

/// Checks the changes of the current request against the quotas. Returns the error if a quota is
/// exceeded, and otherwise adds the memory cost of the changes to `cost`.
std::optional<protocol::Error> Branch::refused_now(Limits& limits,
                                                   std::span<const store::Change> made,
                                                   std::size_t& cost) {
  if (made.empty()) return std::nullopt;
  bool fits = true;
  if (made.front().kind == store::ChangeKind::kRemove) {
    HashCache hashes;
    work_->walk_from(made.front().path, [&](std::string_view below, const store::Node&) {
      return fits = touch(hashes.of(below), limits);
    });
  }
  if (!fits) return protocol::Error::kNospc;
  if (const auto refused = refused_by_limits(limits, caller_, *work_, made, &made_)) return refused;
  std::size_t changed = 0;
  for (const auto& change : made) changed += change.path.size() + kChangeCost;
  if (!limits.has_memory(self(), cost + changed)) {
    limits.refused(Resource::kMemory, self());
    return protocol::Error::kNomem;
  }
  cost += changed;
  return std::nullopt;
}

LoggedOperation Branch::kept(const Operation& operation, std::size_t ancestor_length) {
  LoggedOperation logged{.operation = operation, .ancestor_length = ancestor_length};
  logged.operation.path = keep(operation.path);
  logged.operation.value = keep(operation.value);
  return logged;
}

Answer Branch::execute(store::PermTable& table, const Operation& operation, std::string& scratch,
                       Limits* limits) {
  const std::size_t ancestor_length = work_->lookup(operation.path).ancestor_length;
  std::size_t cost = sizeof(LoggedOperation) + operation.path.size() + operation.value.size();
  const bool was_poisoned = poisoned_;
  entry_.reset();
  if (limits != nullptr) {
    limited_ = true;
    if (!limits->has_memory(self(), cost)) {
      limits->refused(Resource::kMemory, self());
      return Answer{.ok = false, .error = protocol::Error::kNomem, .data = {}};
    }
    const auto look = [&](PathHash path) { return touch(path, *limits); };
    if (!touch_named(operation.path, ancestor_length, look)) {
      if (key_ && !was_poisoned) {
        entry_ = BranchLogEntry{.tx_id = id_,
                                .kind = BranchLogEntry::Kind::kNotRun,
                                .poisoned = true,
                                .operation = kept(operation, ancestor_length).operation,
                                .ancestor_length = ancestor_length};
      }
      return Answer{.ok = false, .error = protocol::Error::kNospc, .data = {}};
    }
  }
  LoggedOperation logged = kept(operation, ancestor_length);

  const std::size_t first_new = changes_.size();
  Answer answer = evaluate(*work_, table, caller_, logged.operation, changes_, scratch);
  if (operation.kind == OperationKind::kDirectoryPart && answer.ok) {
    logged.operation.names_room = kMaxReply - answer.generation_length - 1;
  }
  const std::uint64_t hash = key_ ? hash_answer(*key_, operation.kind, answer) : 0;
  if (limits != nullptr) {
    const auto made = std::span<const store::Change>(changes_).subspan(first_new);
    if (const auto refused = refused_now(*limits, made, cost)) {
      changes_.resize(first_new);
      logged.refused = true;
      answer = Answer{.ok = false, .error = *refused, .data = {}};
    }
  }
  for (auto rest = std::span<const store::Change>(changes_).subspan(first_new); !rest.empty();) {
    const auto run = store::take_run(rest);
    if (limits != nullptr) made_.changing_request(*work_, run);
    (void)work_->apply_run(run, take_generations(run.size()), 1);
  }
  log_bytes_ += cost + (changes_.size() - first_new) * sizeof(store::Change);
  if (limits != nullptr) {
    limits->saw(Resource::kTransactionNodes, touched_.size());
    last_values_.add(changes_, first_new);
  }
  if (key_) {
    entry_ = BranchLogEntry{
        .tx_id = id_,
        .kind = logged.refused ? BranchLogEntry::Kind::kRefused : BranchLogEntry::Kind::kExecuted,
        .poisoned = poisoned_,
        .operation = logged.operation,
        .ancestor_length = ancestor_length,
        .answer = hash};
  }
  holds_at_ = 0;
  // A doomed branch is replayed only to reapply its writes, so its reads need not be logged.
  if (!doomed_ || is_write(operation.kind)) log_.push_back(std::move(logged));
  return answer;
}

void LastValues::add(std::vector<store::Change>& changes, std::size_t first_new) {
  if (changes.size() == first_new) return;
  const store::Change last = changes.back();
  if (last.kind == store::ChangeKind::kRemove) written_.clear();
  if (last.kind != store::ChangeKind::kWrite) return;
  const auto [at, is_first] = written_.try_emplace(last.path, changes.size() - 1);
  if (is_first) return;
  // The earlier write still applies, because any removal would have cleared the index.
  changes[at->second].value = last.value;
  changes.pop_back();
}

bool Branch::holds_on(const Head& head) {
  if (holds_at_ == head.seq() || base_seq_ == head.seq()) return true;
  constexpr std::size_t kLongPath = 256;
  // Compare each long path only once.
  std::set<std::pair<OperationKind, std::string_view>> compared;
  const bool holds = std::all_of(log_.begin(), log_.end(), [&](const auto& logged) {
    const Operation& operation = logged.operation;
    if (operation.path.size() > kLongPath &&
        !compared.emplace(operation.kind, operation.path).second) {
      return true;
    }
    return facts_equal(*base_, head.tree(), operation);
  });
  if (holds) holds_at_ = head.seq();
  return holds;
}

std::optional<protocol::Error> Branch::refused_at_end(const Head& head, Limits& limits,
                                                      bool merges) const {
  if (!merges) {
    if (!too_many_nodes(limits, caller_, made_)) return others_refuse(limits, caller_, made_);
    limits.refused(Resource::kNodes, self());
    return protocol::Error::kNospc;
  }
  return merge_refused_by_limits(limits, caller_, head.tree(), changes_);
}

Decision Branch::decide(const Head& head, Limits* limits) {
  if (poisoned_) {
    return Decision{.kind = Decision::Kind::kRefused, .error = protocol::Error::kNomem};
  }
  if (doomed_) {
    return Decision{.kind = Decision::Kind::kConflict,
                    .base_seq = doomed_base_seq_,
                    .changes = doomed_changes_,
                    .conflict = &*doomed_};
  }
  if (!wrote()) return Decision{.kind = Decision::Kind::kNothing, .base_seq = base_seq_};

  Decision commit{.kind = Decision::Kind::kCommit,
                  .commit = store::CommitKind::kMerge,
                  .base_seq = base_seq_,
                  .changes = {}};
  if (base_seq_ == head.seq()) {
    commit.commit = store::CommitKind::kTransaction;
  } else if (!holds_on(head)) {
    Replay again(*base_, base_seq_, head.tree(), head.seq());
    std::size_t steps = ~std::size_t{0};
    (void)again.go_on(head.perm_table(), caller_, log_, steps);
    if (again.differs()) {
      doomed_ = blame(*base_, base_seq_, head, log_[again.position()].operation);
      return Decision{.kind = Decision::Kind::kConflict,
                      .base_seq = base_seq_,
                      .changes = changes_,
                      .conflict = &*doomed_};
    }
    changes_ = again.finish().changes;
    if (changes_.empty()) {
      return Decision{.kind = Decision::Kind::kAlreadyThere, .base_seq = base_seq_};
    }
  }
  if (limits != nullptr) {
    const bool merges = commit.commit == store::CommitKind::kMerge;
    if (const auto refused = refused_at_end(head, *limits, merges)) {
      return Decision{.kind = Decision::Kind::kRefused, .base_seq = base_seq_, .error = *refused};
    }
  }
  commit.changes = changes_;
  return commit;
}

void Branch::release_trees() noexcept {
  move_.reset();
  base_.reset();
  work_.reset();
}

void Branch::doom(Conflict conflict) {
  doomed_ = std::move(conflict);
  doomed_changes_ = changes_;
  doomed_base_seq_ = base_seq_;
}

/// Removes the reads from the log. Once a branch is doomed, only its writes matter.
void Branch::forget_reads() {
  std::erase_if(log_,
                [](const LoggedOperation& logged) { return !is_write(logged.operation.kind); });
}

/// The progress of an incremental rebase onto the tree `target`.
struct Branch::Move {
  store::Tree to;
  Seq seq;
  std::size_t compared = 0;  ///< operations validated so far (branches without changes only)
  std::optional<Replay> replay{};
};

Branch::~Branch() = default;

std::size_t Branch::rebase(const Head& head, std::size_t steps) {
  if (!move_) {
    if (base_seq_ == head.seq()) return steps;
    move_ = std::make_unique<Move>(Move{.to = head.tree(), .seq = head.seq()});
  }
  Move& move = *move_;
  // If there are no changes to reapply, it is enough to compare the state that the replies depend
  // on.
  bool holds = !move.replay && !doomed_ && !wrote();
  for (; holds && move.compared < log_.size(); ++move.compared) {
    if (steps == 0) return steps;
    const Operation& operation = log_[move.compared].operation;
    holds = facts_equal(*base_, move.to, operation);
    steps -= std::min(steps, steps_of(operation));
  }
  Replay::Outcome there{.work = move.to};
  while (!holds) {
    if (!move.replay) {
      move.replay =
          doomed_ ? Replay(move.to, move.seq) : Replay(*base_, base_seq_, move.to, move.seq);
      if (limited_) move.replay->count_nodes();
    }
    if (!move.replay->go_on(head.perm_table(), caller_, log_, steps)) return steps;
    holds = !move.replay->differs();
    if (holds) {
      there = move.replay->finish();
    } else {
      doom(blame(*base_, base_seq_, head, log_[move.replay->position()].operation));
      forget_reads();
      move.replay.reset();
    }
  }
  base_ = std::move(move.to);
  base_seq_ = move.seq;
  work_ = std::move(there.work);
  changes_ = std::move(there.changes);
  generation_steps_ = there.generation_steps;
  holds_at_ = 0;
  made_ = std::move(there.made);
  last_values_ = std::move(there.last_values);
  move_.reset();
  return steps;
}

std::unique_ptr<Branch> Branch::resume(const Head& head, const Caller& caller, TxId id,
                                       std::span<const BranchLogEntry> entries, const HashKey& key,
                                       Limits* limits) {
  auto branch = std::make_unique<Branch>(id, head, caller);
  branch->keep_log(key);
  branch->execute_again(head.perm_table(), entries, limits);
  return branch;
}

void Branch::execute_again(store::PermTable& table, std::span<const BranchLogEntry> entries,
                           const Limits* limits) {
  limited_ = limits != nullptr;
  std::optional<Conflict> difference;
  std::string scratch;
  for (const auto& entry : entries) {
    if (!entry.has_operation()) continue;
    poisoned_ = poisoned_ || entry.poisoned;
    LoggedOperation logged = kept(entry.operation, entry.ancestor_length);
    const Operation& operation = logged.operation;
    const auto look = [&](PathHash path) { return touch_again(path, *limits); };
    const bool fits =
        limits != nullptr && touch_named(operation.path, logged.ancestor_length, look);
    if (entry.kind == BranchLogEntry::Kind::kNotRun) continue;
    logged.refused = entry.kind == BranchLogEntry::Kind::kRefused;

    const std::size_t first_new = changes_.size();
    const Answer answer = evaluate(*work_, table, caller_, operation, changes_, scratch);
    if (!difference && hash_answer(*key_, operation.kind, answer) != entry.answer) {
      // Keep replaying: a doomed branch must still see its own writes on top of this head.
      difference = Conflict{.path = std::string(operation.path), .request = operation.kind};
    }
    const bool removes = changes_.size() != first_new && operation.kind == OperationKind::kRm;
    if (fits && removes) {
      HashCache hashes;
      work_->walk_from(operation.path, [&](std::string_view below, const store::Node&) {
        return look(hashes.of(below));
      });
    }
    if (logged.refused) changes_.resize(first_new);
    for (auto rest = std::span<const store::Change>(changes_).subspan(first_new); !rest.empty();) {
      const auto run = store::take_run(rest);
      if (limited_) made_.changing_request(*work_, run);
      (void)work_->apply_run(run, take_generations(run.size()), 1);
    }
    log_bytes_ += sizeof(LoggedOperation) + operation.path.size() + operation.value.size();
    for (std::size_t i = first_new; i < changes_.size(); ++i) {
      log_bytes_ += sizeof(store::Change);
      if (limited_) log_bytes_ += changes_[i].path.size() + kChangeCost;
    }
    if (limited_) last_values_.add(changes_, first_new);
    log_.push_back(std::move(logged));
  }
  if (difference) {
    doom(std::move(*difference));
    forget_reads();
  }
}

/// Like touch(), but does not report an exceeded quota or poison the branch, because the previous
/// process has already done so (E10).
bool Branch::touch_again(PathHash path, const Limits& limits) {
  const std::uint64_t hash = path.value();
  const std::uint64_t limit = limits.transaction_nodes();
  if (limit != 0 && touched_.size() >= limit) return touched_.contains(hash);
  touched_.insert(hash);
  return true;
}

}  // namespace vxs::transactions
