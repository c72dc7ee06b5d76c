#include "tests/fuzz/core/model/transaction.hh"

#include <algorithm>

namespace vxs::fuzz {
namespace {

/// Less than five seconds, because each loop iteration also takes time.
constexpr std::int64_t kRebaseAgeUs = 4'000'000;

bool writes_name(const Operation& operation) {
  return operation.kind == OperationKind::kWrite && !operation.value.empty() &&
         operation.path.starts_with("/local/domain/") && depth_of(operation.path) == 4 &&
         operation.path.ends_with("/name") && std::isdigit(operation.path[14]) != 0;
}

bool has_value(const Tree& tree, const Operation& write) {
  return tree.nodes().contains(write.path) && tree.nodes().at(write.path).value == write.value;
}

}  // namespace

Transaction::Transaction(const World& world, DomId domid)
    : world_(&world),
      domid_(domid),
      start_(std::make_shared<Tree>(world.head)),
      start_commits_(world.commits.size()),
      state_(replay(world.head)),
      base_age_us_(world.head_age_us),
      memory_quota_(world.quota(domid, Quota::kMemory)),
      may_rebase_(world.conditions.has_small_limits || base_age_us_ >= kRebaseAgeUs) {}

Transaction::Replay Transaction::replay(const Tree& base) const {
  Replay result{.tree = base, .base_nodes = world_->usage(base, domid_).nodes};
  const Caller caller = world_->caller(domid_);
  for (const auto& [operation, reply, is_refused] : log_) {
    if (world_->reply(result.tree, caller, operation) != reply) {
      (is_refused ? result.refusal_differs : result.differs) = true;
    } else if (!is_refused && reply == kOk) {
      if (world_->exceeds_node_quotas(result.tree, domid_, operation, INT32_MIN))
        result.has_large_node = true;
      if (result.tree.apply(caller, operation)) result.writes.push_back(operation);
    }
  }
  return result;
}

bool Transaction::on_any_base(const std::function<bool(Replay&)>& holds) const {
  const auto holds_on = [&](const Tree& base) {
    Replay result = replay(base);
    return holds(result);
  };
  if (holds_on(*start_)) return true;
  if (!may_rebase_) return false;
  if (holds_on(world_->head)) return true;
  Tree base = *start_;
  for (const Commit& commit : concurrent_commits()) {
    for (const Operation& write : commit.writes) base.apply(commit.author, write);
    if (holds_on(base)) return true;
  }
  return false;
}

std::vector<std::string> Transaction::requests() const {
  std::vector<std::string> requests;
  for (const Entry& entry : log_)
    requests.push_back(
        fmt::format("{} {}", static_cast<int>(entry.operation.kind), entry.operation.path));
  return requests;
}

void Transaction::pass_time(std::int64_t us) {
  base_age_us_ += us;
  if (base_age_us_ >= kRebaseAgeUs) may_rebase_ = true;
}

void Transaction::on_rights_changed() {
  may_rebase_ = have_rights_changed_ = true;
  state_ = replay(*start_);
}

// --- quotas ------------------------------------------------------------------

std::int64_t Transaction::owned_nodes(const Replay& state) const {
  return world_->usage(world_->head, domid_).nodes + world_->usage(state.tree, domid_).nodes -
         state.base_nodes;
}

bool Transaction::exceeds_node_count(const Replay& state) const {
  return world_->usage(state.tree, domid_).nodes > state.base_nodes &&
         world_->exceeds(domid_, Quota::kNodes, owned_nodes(state));
}

bool Transaction::may_outgrow_quotas() const {
  // No replay accesses more nodes than were ever created or named.
  std::int64_t nodes = std::ssize(start_->nodes());
  for (const Entry& entry : log_) nodes += depth_of(entry.operation.path) + 1;
  for (const Commit& commit : concurrent_commits()) {
    for (const Operation& write : commit.writes) nodes += depth_of(write.path);
  }
  const auto& lowest = world_->domains.at(domid_).lowest_quotas;
  return domid_ != 0 &&
         (world_->may_lack_memory(domid_) || nodes > lowest[Quota::kTransactionNodes]);
}

bool Transaction::count_request(const Operation& operation, bool is_refused) {
  const Tree& tree = state_.tree;
  std::set<std::string> added{operation.path};
  for (std::string path = operation.path; path[0] == '/' && !tree.nodes().contains(path);)
    added.insert(path = transactions::test::parent_of(path));
  if (operation.kind == OperationKind::kRm && log_.back().reply == kOk) {
    for (const auto& [path, node] : tree.nodes()) {
      if (is_in_subtree(path, operation.path)) added.insert(path);
    }
  }
  std::erase_if(added, [this](const std::string& path) { return accessed_.contains(path); });
  const bool has_too_many_nodes =
      !added.empty() &&
      world_->exceeds(domid_, Quota::kTransactionNodes, accessed_.size() + added.size());

  if (!is_refused) {
    require(!has_too_many_nodes || may_rebase_ || std::ranges::includes(refused_, added), kQuota,
            "dom{} exceeds transaction-nodes", domid_);
    require(!world_->exceeds(domid_, Quota::kTransactionRequests, log_.size() - refusals_), kQuota,
            "dom{} exceeds transaction-requests", domid_);
    accessed_.merge(added);
    // The daemon reserves memory ahead, so a lowered quota does not apply at once.
    bytes_ += std::ssize(operation.path) + std::ssize(operation.value);
    require(world_->quota(domid_, Quota::kMemory) != memory_quota_ ||
                !world_->exceeds(domid_, Quota::kMemory, bytes_),
            kQuota, "a transaction of dom{} exceeds its memory quota", domid_);
    return false;
  }
  refused_.merge(added);
  // Earlier refusals and rebases can have counted further nodes.
  const bool is_count_exact = refusals_++ == 0 && !may_rebase_ && operation.path[0] == '/';
  const bool has_too_many_requests =
      world_->exceeds(domid_, Quota::kTransactionRequests, log_.size());
  if (!has_too_many_nodes && (is_count_exact || !may_outgrow_quotas()))
    return has_too_many_requests;
  if (is_count_exact && !has_too_many_requests && !world_->may_lack_memory(domid_))
    is_poisoned_ = true;
  return may_be_poisoned_ = true;
}

// --- requests ----------------------------------------------------------------

void Transaction::check_request(const Operation& operation, const Reply& reply) {
  const Caller caller = world_->caller(domid_);
  const auto expected_in = [&](const Replay& state) {
    Reply expected = world_->reply(state.tree, caller, operation);
    const bool exceeds =
        domid_ != 0 && expected == kOk &&
        world_->exceeds_node_quotas(state.tree, domid_, operation, owned_nodes(state));
    return exceeds ? "ENOSPC" : expected;
  };
  const bool is_refused = reply == "ENOSPC" || reply == "ENOMEM";
  Entry entry{.operation = operation,
              .reply = is_refused ? world_->reply(state_.tree, caller, operation) : reply,
              .is_refused = true};  // so that the replays below do not apply it
  log_.push_back(std::move(entry));
  for (std::string path = operation.path; path[0] == '/';
       path = transactions::test::parent_of(path)) {
    access_order_.push_back(path);
    if (state_.tree.nodes().contains(path)) break;
  }
  const bool is_at_limit = count_request(operation, is_refused);

  const Reply expected = expected_in(state_);
  const bool is_explained = reply == expected || (reply == "ENOSPC" && is_at_limit) ||
                            (reply == "ENOMEM" && world_->may_lack_memory(domid_)) ||
                            on_any_base([&](Replay& state) {
                              if (expected_in(state) != reply) return false;
                              state_ = std::move(state);
                              return true;
                            });
  // A doomed transaction loses its writes if they no longer fit into its quotas.
  require(is_explained || (may_rebase_ && log_.size() > 1 && may_outgrow_quotas()),
          is_refused || expected == "ENOSPC" ? kQuota : kAccess,
          "a transaction of dom{} receives '{}' instead of '{}' for {}", domid_, reply, expected,
          operation.path);
  log_.back().is_refused = is_refused;
  if (is_explained && reply == kOk) state_.tree.apply(caller, operation);

  // The daemon rebases a guest's large transaction before it commits it.
  constexpr std::int64_t kLarge = 32 * 1024;
  size_ += (depth_of(operation.path) + 2) * (std::ssize(operation.path) + 200) +
           std::ssize(operation.value);
  if (domid_ != 0 && size_ >= kLarge) may_rebase_ = true;
}

// --- the end -----------------------------------------------------------------

bool Transaction::gives_node_to_dead_domain() const {
  return std::ranges::any_of(log_, [this](const Entry& entry) {
    const Operation& operation = entry.operation;
    const auto is_home_of_dead_domain = [&](const protocol::PermEntry& perm) {
      return world_->is_dead(perm) && operation.path == fmt::format("/local/domain/{}", perm.domid);
    };
    return operation.kind == OperationKind::kSetPerms && entry.reply == kOk && !entry.is_refused &&
           (world_->is_dead(operation.perms.front()) ||
            std::ranges::any_of(operation.perms, is_home_of_dead_domain));
  });
}

bool Transaction::duplicates_name(const std::vector<Operation>& writes) const {
  if (std::ranges::none_of(writes, writes_name)) return false;
  Tree tree = *start_;
  for (const Commit& commit : concurrent_commits()) {
    const Tree before = tree;
    for (const Operation& write : commit.writes) tree.apply(commit.author, write);
    for (const Operation& other : commit.writes) {
      const auto is_duplicate = [&](const Operation& own) {
        return writes_name(own) && own.value == other.value && own.path != other.path;
      };
      if (commit.author.privileged && writes_name(other) && !has_value(before, other) &&
          has_value(tree, other) && std::ranges::any_of(writes, is_duplicate))
        return true;
    }
  }
  return false;
}

bool Transaction::shares_name(const std::vector<Operation>& writes) const {
  return duplicates_name(writes) || std::ranges::any_of(writes, [this](const Operation& own) {
           return writes_name(own) &&
                  std::ranges::any_of(world_->head.nodes(), [&own](const auto& node) {
                    return node.first != own.path && node.first.ends_with("/name") &&
                           node.second.value == own.value;
                  });
         });
}

Commit Transaction::check_commit() const {
  Replay merged = replay(world_->head);
  require(!merged.differs, kMerge, "a transaction of dom{} commits despite a conflict", domid_);
  require(domid_ != 0 || has_restarted_ || !duplicates_name(merged.writes), kMerge,
          "two transactions give the same name to different domains");
  require(!gives_node_to_dead_domain(), kLifetime, "a commit gives a node to a dead domain");
  require(!is_poisoned_, kQuota, "dom{} commits after exceeding transaction-nodes", domid_);
  require(!exceeds_node_count(merged), kQuota, "a commit of dom{} exceeds its nodes", domid_);
  const bool is_order_known = !may_rebase_ && refusals_ == 0;
  return {.author = world_->caller(domid_),
          .writes = std::move(merged.writes),
          .accessed = is_order_known ? access_order_ : std::vector<std::string>()};
}

void Transaction::check_no_commit(const Reply& reply) const {
  // The end of a domain changes the reply to GET_PERMS in the old versions too.
  const bool reads_permissions = std::ranges::any_of(
      log_, [](const Entry& entry) { return entry.operation.kind == OperationKind::kGetPerms; });
  const auto is_empty = [&](const Replay& state) {
    return state.writes.empty() && (!state.differs || reads_permissions);
  };
  const auto conflicts = [](const Replay& state) { return state.differs || state.refusal_differs; };
  const Replay merged = replay(world_->head);
  bool is_correct = false;
  if (reply == kOk) {
    is_correct = on_any_base(is_empty) || (merged.writes.empty() && !merged.differs);
  } else if (reply == "EAGAIN") {
    // A restart loses the record of who gave which name.
    const bool may_duplicate_name =
        domid_ == 0 &&
        (has_restarted_ ? shares_name(merged.writes) : duplicates_name(merged.writes));
    // The daemon does not replay a guest's huge log at once if the head changes during four
    // rebases.
    const bool is_outrun = domid_ != 0 && size_ > 256 * 1024 && concurrent_commits().size() > 4;
    is_correct = is_outrun || conflicts(merged) || gives_node_to_dead_domain() ||
                 may_duplicate_name || have_rights_changed_ || may_outgrow_quotas() ||
                 on_any_base(conflicts);
    if (!may_rebase_ && replay(*start_).writes.empty()) is_correct = false;
  } else if (reply == "ENOSPC") {
    is_correct = exceeds_node_count(merged) || merged.has_large_node;
  } else if (reply == "ENOMEM") {
    is_correct = may_be_poisoned_ || (domid_ != 0 && world_->any_may_lack_memory());
  }
  require(is_correct, kMerge, "a transaction of dom{} ends with '{}' and no commit", domid_, reply);
}

}  // namespace vxs::fuzz
