#include "tests/integration/transactions/merge_check.hh"

#include <algorithm>
#include <optional>
#include <span>
#include <stdexcept>
#include <tuple>

#include "protocol/path.hh"
#include "tests/support/transactions/fake_limits.hh"
#include "tests/support/transactions/resume_helpers.hh"
#include "transactions/fired.hh"
#include "transactions/overwrites.hh"

namespace vxs::transactions::test {
namespace {

using State = StateGraph::State;
using Edge = StateGraph::Edge;
using enum OperationKind;

constexpr Seq kStartSeq = 1;
constexpr BranchStart kStart{.wall_us = 1, .seq = kStartSeq};
constexpr ConnectionId kOwnConnection = 1;
constexpr ConnectionId kOtherConnection = 2;

void require(bool condition, const char* violation) {
  if (!condition) throw std::runtime_error(violation);
}

const OracleNode* find_node(const State& state, const std::string& path) {
  const auto found = state.tree.nodes().find(path);
  return found == state.tree.nodes().end() ? nullptr : &found->second;
}

/// Compares the existence, the value and the permissions of a node.
bool differs(const State& a, const State& b, const std::string& path) {
  const OracleNode* const x = find_node(a, path);
  const OracleNode* const y = find_node(b, path);
  return x == nullptr || y == nullptr ? x != y : x->value != y->value || x->perms != y->perms;
}

bool is_domain_name(const std::string& path) { return path.ends_with("/name"); }

/// One transaction, in the implementation and in the oracle.
struct Trial {
  const Transaction* requests = nullptr;
  std::unique_ptr<Branch> branch{};
  std::string log{};  ///< survives a restart
  const State* view = nullptr;
  std::vector<const Edge*> steps{};
  bool wrote = false;
  const OracleRequest* doomed_by = nullptr;
};

struct Replay {
  const State* result = nullptr;
  std::size_t writes = 0;
  const OracleRequest* first_difference = nullptr;
};

/// A concurrent commit.
struct Commit {
  Seq seq = 0;
  const State* before = nullptr;
  std::span<const Edge* const> changes;
  bool is_recorded = true;  ///< false after a restart or an eviction

  [[nodiscard]] const State& after() const { return *changes.back()->next; }
  [[nodiscard]] const Caller& author() const { return *changes.back()->caller; }
};

/// Runs transactions of one scenario side by side. Each is committed to its own copy of the head.
class Batch {
 public:
  Batch(const Scenario& scenario, std::span<const Transaction> transactions, Coverage& coverage)
      : scenario_(scenario),
        sweep_(scenario.sweep),
        coverage_(coverage),
        state_(&scenario.initial),
        options_{.limits = scenario.caller.privileged ? nullptr : &limits_,
                 .key = kHashKey,
                 .start = kStart} {
    head_.emplace(stats_, table_, initial_tree(), kStartSeq);
    for (const OracleRequest& request : scenario.graph.requests())
      operations_.push_back(make_operation(request, table_));
    trials_.reserve(transactions.size());
    for (const Transaction& requests : transactions) {
      trials_.push_back({.requests = &requests,
                         .branch = std::make_unique<Branch>(kTxId, *head_, caller(), options_),
                         .log = restarts() ? start_entry(kStart) : "",
                         .view = state_});
    }
  }

  void run() {
    const std::span<const Edge* const> changes = scenario_.changes;
    const std::size_t first =
        sweep_.is_one_commit ? changes.size() : std::min<std::size_t>(changes.size(), 1);
    for_each_trial([&](Trial& trial) { execute(trial, scenario_.position); });
    if (scenario_.action == Action::kRestartAndRebase) restart();
    if (first != 0) commit(changes.first(first));
    pad_history();
    if (scenario_.action == Action::kRestart || scenario_.action == Action::kLazyRestart) restart();
    const State& rebase_target = *state_;
    for_each_trial([&](Trial& trial) {
      act(trial);
      execute(trial, trial.requests->size());
    });
    for (std::size_t i = first; i < changes.size(); ++i) commit(changes.subspan(i, 1));
    if (sweep_.universe->destroys_guest)
      table_.hide_entries([](const auto& entry) { return entry.domid == kGuest.domid; });
    for_each_trial([&](Trial& trial) {
      while (scenario_.action == Action::kSlowRebase && trial.branch->is_rebasing())
        rebase(trial, rebase_target, 1);
      check_decision(trial, trial.branch->decide(*head_));
      check_steps(trial);
      trial.branch.reset();
    });
    require(same_content(head_->tree(), state_->tree), "a transaction modified the head");
  }

 private:
  [[nodiscard]] const Caller& caller() const { return scenario_.caller; }
  [[nodiscard]] bool restarts() const { return scenario_.action >= Action::kRestart; }
  [[nodiscard]] const Operation& operation(const OracleRequest& request) const {
    return operations_[static_cast<std::size_t>(&request - scenario_.graph.requests().data())];
  }
  void note(Seen seen, bool condition = true) {
    coverage_[static_cast<std::size_t>(seen)] |= condition;
  }

  store::Tree initial_tree() {
    const auto perms = [&](const char* path) {
      return table_.intern(find_node(*state_, path)->perms);
    };
    store::Tree tree(stats_, perms("/"), perms("@introduceDomain"), perms("@releaseDomain"));
    std::vector<std::string> paths{"/"};
    for (std::size_t i = 0; i < paths.size(); ++i) {
      const std::string path = paths[i];
      const OracleNode& node = *find_node(*state_, path);
      require(tree.load(path, node.value, table_.intern(node.perms), kStartSeq), "invalid tree");
      for (const std::string& child : node.children)
        paths.push_back((i == 0 ? path : path + '/') + child);
    }
    return tree;
  }

  template <typename Function>
  void for_each_trial(const Function& function) {
    for (Trial& trial : trials_) {
      try {
        function(trial);
      } catch (const std::runtime_error& error) {
        std::string text = std::string(error.what()) + "\ntransaction:\n";
        for (const OracleRequest* request : *trial.requests)
          text += "  " + describe(*request) + '\n';
        throw std::runtime_error(text);
      }
    }
  }

  // --- other clients ---------------------------------------------------------------

  void commit_changes(std::span<const store::Change> changes, const Caller& author) {
    require(head_->commit(changes, head_->seq() + 1, author.domid, kOtherConnection,
                          !author.privileged),
            "cannot apply a concurrent commit");
  }

  static store::Change write_change(std::string_view path, std::string_view value) {
    return {.path = path, .value = value, .perms = {}};
  }

  /// Changes a value, and changes it back.
  void toggle(const std::string& path, const Caller& author) {
    commit_changes(std::array{write_change(path, "q")}, author);
    commit_changes(std::array{write_change(path, find_node(*state_, path)->value)}, author);
  }

  void commit(std::span<const Edge* const> edges) {
    std::vector<store::Change> changes;
    store::Tree tree = head_->tree();
    for (const Edge* edge : edges) {
      const std::size_t applied = changes.size();
      (void)evaluate(tree, table_, *edge->caller, operation(*edge->request), changes, scratch_);
      require(changes.size() > applied && tree.apply_run(std::span(changes).subspan(applied), 0),
              "a concurrent request failed");
    }
    const bool is_bulk = sweep_.padding == Padding::kBulk && commits_.empty();
    if (is_bulk)
      changes.insert(changes.end(), RecentChanges::kCapacity, write_change(kPaddingFlood, "q"));
    commit_changes(changes, *edges.back()->caller);
    commits_.push_back({.seq = head_->seq(), .before = state_, .changes = edges});
    state_ = edges.back()->next;
    if (!is_bulk) return;
    note(Seen::kCollapsedEntries, head_->changes_since(kStartSeq).is_complete());
    commit_changes(
        std::array{write_change(kPaddingFlood, find_node(*state_, kPaddingFlood)->value)}, kGuest);
  }

  /// Makes commits that have no net effect.
  void pad_history() {
    if (sweep_.padding == Padding::kFlood) {
      const bool evicts_names = sweep_.universe->has_domain_names;
      const std::size_t capacity = evicts_names ? RecentNames::kCapacity : RecentChanges::kCapacity;
      const std::string path = kPaddingFlood;
      for (std::size_t i = 0; i <= capacity; i += 2) toggle(path, evicts_names ? kDom0 : kGuest);
      for (Commit& commit : commits_) commit.is_recorded = false;
    } else if (sweep_.padding == Padding::kOverwrites) {
      for (const auto& [path, node] : state_->tree.nodes()) {
        if (protocol::is_within(path, kPaddingRoot)) toggle(path, kDom0);
      }
    } else if (sweep_.padding == Padding::kChurn) {
      const std::string parent = parent_of(sweep_.universe->paths.front());
      const store::Node* const node = head_->tree().find(parent);
      if (node == nullptr) return;
      const std::string path = parent + "/100";
      store::Change change{.path = path, .value = {}, .perms = node->perms()};
      for (int i = 0; i < 100; ++i) {
        change.kind = i % 2 == 0 ? store::ChangeKind::kCreate : store::ChangeKind::kRemove;
        commit_changes({&change, 1}, kDom0);
      }
    }
  }

  // --- the open transaction --------------------------------------------------------

  void execute(Trial& trial, std::size_t end) {
    trial.steps.reserve(trial.requests->size());
    while (trial.steps.size() < end) {
      const OracleRequest& request = *(*trial.requests)[trial.steps.size()];
      const Edge& edge = scenario_.graph.run(*trial.view, caller(), request);
      const OperationReply reply = trial.branch->execute(operation(request), scratch_);
      require(to_oracle_reply(request.kind, reply) == edge.reply, "wrong reply");
      if (restarts()) trial.log += encoded(*trial.branch->last_entry());
      trial.steps.push_back(&edge);
      trial.view = edge.next;
      trial.wrote |= edge.wrote;
    }
  }

  /// The merge rule. A request whose reply differs has no effect.
  Replay replay(const Trial& trial, const State& base) {
    Replay replay{.result = &base};
    for (const Edge* step : trial.steps) {
      const Edge& edge = scenario_.graph.run(*replay.result, caller(), *step->request);
      if (edge.reply == step->reply) {
        replay.result = edge.next;
        replay.writes += edge.wrote ? 1 : 0;
      } else if (replay.first_difference == nullptr) {
        replay.first_difference = step->request;
      }
    }
    return replay;
  }

  void move_base(Trial& trial, const State& base) {
    const Replay moved = replay(trial, base);
    trial.view = moved.result;
    trial.wrote = moved.writes != 0;
    if (trial.doomed_by == nullptr) trial.doomed_by = moved.first_difference;
  }

  void rebase(Trial& trial, const State& target, std::size_t steps) {
    trial.branch->rebase(*head_, steps);
    if (trial.branch->is_rebasing()) return note(Seen::kRebaseInProgress);
    move_base(trial, target);
    require(trial.branch->doomed() == (trial.doomed_by != nullptr), "wrong result of a rebase");
  }

  void restart() {
    const Head old = *head_;
    head_.emplace(stats_, table_, old.tree(), old.seq());
    for (Commit& commit : commits_) commit.is_recorded = false;
    for_each_trial([&](Trial& trial) {
      if (scenario_.action == Action::kRestart) {
        trial.branch = restore(trial.log, *head_, caller(), options_);
      } else {
        BranchLoader loader(*head_, caller(), options_);
        require(loader.advance(trial.log, kUnlimitedSteps).value_or(false), "invalid log");
        trial.branch = std::move(loader.take().at(kTxId));
      }
      move_base(trial, *state_);
    });
  }

  void act(Trial& trial) {
    using enum Action;
    const Action action = scenario_.action;
    if (action == kValidate && trial.branch->reads_unchanged_in(*head_))
      require(replay(trial, *state_).first_difference == nullptr, "validated an outdated reply");
    if (action == kRebase || action == kRestartAndRebase) rebase(trial, *state_, kUnlimitedSteps);
    if (action == kSlowRebase || action == kUnfinishedRebase) rebase(trial, *state_, 1);
  }

  // --- the exceptions --------------------------------------------------------------

  [[nodiscard]] bool depends_on_destroyed_guest(const Trial& trial) const {
    const auto is_guest = [](const auto& entry) { return entry.domid == kGuest.domid; };
    return sweep_.universe->destroys_guest &&
           std::ranges::any_of(trial.steps, [&](const Edge* step) {
             const OracleRequest& request = *step->request;
             if (!step->reply.starts_with('=')) return false;
             // GET_PERMS would now omit the guest's entry, unless the guest is the owner.
             if (request.kind == kGetPerms) {
               const auto& perms = find_node(*step->next, request.path)->perms;
               return std::any_of(perms.begin() + 1, perms.end(), is_guest);
             }
             return request.kind == kSetPerms && (is_guest(request.perms.front()) ||
                                                  (request.path == "/local/domain/1" &&
                                                   std::ranges::any_of(request.perms, is_guest)));
           });
  }

  /// Returns whether the name that `write` writes counts as given to the domain of `other`.
  [[nodiscard]] bool is_name_taken(const OracleRequest& write, const std::string& other) const {
    const auto has_name = [&](const State& state) {
      const OracleNode* const node = find_node(state, other);
      return node != nullptr && node->value == write.value;
    };
    bool is_complete = true;
    bool is_modified = false;
    for (const Commit& commit : commits_) {
      if (commit.is_recorded && commit.author().privileged && !has_name(*commit.before) &&
          has_name(commit.after())) {
        return true;
      }
      is_complete &= commit.is_recorded;
      for (const Edge* change : commit.changes) is_modified |= change->request->path == other;
    }
    // Without a complete record, RecentNames::find_duplicate() infers the author from the head.
    if (is_complete) return false;
    OracleRequest rename = write;
    rename.path = other;
    return is_modified && has_name(*state_) && state_->tree.reply(kGuest, rename) != kOracleOk;
  }

  [[nodiscard]] bool writes_taken_name(const Trial& trial) const {
    if (!sweep_.universe->has_domain_names || !caller().privileged) return false;
    for (const OracleRequest* request : *trial.requests) {
      if (request->kind != kWrite || !is_domain_name(request->path)) continue;
      for (const std::string& other : sweep_.universe->paths) {
        if (other != request->path && is_domain_name(other) && is_name_taken(*request, other))
          return true;
      }
    }
    return false;
  }

  // --- the outcome -----------------------------------------------------------------

  void check_decision(const Trial& trial, const Decision& decision) {
    using Kind = Decision::Kind;
    const auto expect = [&](Kind kind) {
      require(decision.kind == kind, kind == Kind::kConflict            ? "lost conflict"
                                     : decision.kind == Kind::kConflict ? "needless conflict"
                                     : kind == Kind::kCommit            ? "lost write"
                                                                        : "wrong kind of success");
    };
    if (trial.doomed_by == nullptr && !trial.wrote) return expect(Kind::kNoChanges);
    const Replay merged = replay(trial, *state_);
    if (depends_on_destroyed_guest(trial)) {
      expect(Kind::kConflict);
      note(Seen::kDestroyedDomain, merged.first_difference == nullptr);
    } else if (trial.doomed_by != nullptr || merged.first_difference != nullptr) {
      expect(Kind::kConflict);
      note(trial.doomed_by != nullptr ? Seen::kDoomed : Seen::kConflict);
      check_cause(*decision.conflict,
                  trial.doomed_by != nullptr ? *trial.doomed_by : *merged.first_difference);
    } else if (writes_taken_name(trial)) {
      expect(Kind::kConflict);
      require(decision.conflict->is_duplicate_name && find_commit(decision.conflict->blocking_seq),
              "wrong cause of a duplicate name");
      note(decision.conflict->blocking_domid == kDomIdInvalid ? Seen::kUnrecordedName
                                                              : Seen::kDuplicateName);
    } else if (merged.writes == 0) {
      expect(Kind::kAlreadyApplied);
      note(Seen::kAlreadyApplied);
    } else {
      expect(Kind::kCommit);
      check_commit(trial, decision, merged);
    }
  }

  [[nodiscard]] const Commit* find_commit(Seq seq) const {
    const auto found = std::ranges::find(commits_, seq, &Commit::seq);
    return found == commits_.end() ? nullptr : &*found;
  }

  void check_cause(const Conflict& conflict, const OracleRequest& request) {
    require(!conflict.is_duplicate_name && conflict.path == request.path &&
                conflict.request == request.kind,
            "the conflict names the wrong request");
    if (conflict.blocking_seq == 0) {
      require(!commits_.front().is_recorded, "the conflict has no cause");
      return note(Seen::kUnknownCause);
    }
    // The churn itself changes the directory, and may hide an earlier change.
    if (sweep_.padding == Padding::kChurn && request.path == parent_of(sweep_.universe->paths[0]) &&
        (request.kind == kDirectory || request.kind == kDirectoryPart)) {
      return;
    }
    const Commit* const cause = find_commit(conflict.blocking_seq);
    require(cause != nullptr && cause->before != &cause->after() &&
                cause->author().domid == conflict.blocking_domid,
            "the conflict has the wrong cause");
  }

  void check_commit(const Trial& trial, const Decision& decision, const Replay& merged) {
    const bool is_merge = head_->seq() != kStartSeq;
    require((decision.commit == store::CommitKind::kMerge) == is_merge, "wrong kind of commit");
    store::Tree tree = head_->tree();
    for (auto rest = decision.changes; !rest.empty();)
      require(tree.apply_run(store::pop_run(rest), head_->seq() + 1), "cannot apply the changes");
    require(same_content(tree, merged.result->tree), "wrong tree after the commit");
    if (decision.changes.data() != trial.branch->attempt().changes.data()) {
      note(Seen::kReplayedMerge);
    } else {
      note(Seen::kFastMerge, decision.base_seq != head_->seq());
    }
    note(Seen::kCollapsedWrites, decision.changes.size() < merged.writes);
    check_events(trial, decision, tree);
    check_overwrites(trial, decision, *merged.result);
  }

  /// Each path that a request changed fires once, in the order of first access (D11), unless the
  /// node exists neither before nor after the commit (D13).
  void check_events(const Trial& trial, const Decision& decision, const store::Tree& after) {
    const store::Tree& before = head_->tree();
    const auto first_access = [&](std::string_view path) {
      return std::ranges::find_if(trial.steps, [&](const Edge* step) {
        return protocol::is_within(step->request->path, path) &&
               !protocol::is_special(step->request->path) && path.size() >= step->ancestor_length;
      });
    };
    events_.clear();
    const State* state = state_;
    for (const OracleRequest* request : *trial.requests) {
      const Edge& edge = scenario_.graph.run(*state, caller(), *request);
      state = edge.next;
      const std::string_view path = request->path;
      if (!edge.wrote || protocol::is_special(path)) continue;
      const bool existed = before.find(path) != nullptr;
      if (!existed && after.find(path) == nullptr) continue;
      auto event = std::ranges::find(events_, path, &Event::path);
      if (event == events_.end()) event = events_.insert(event, {.path = path});
      event->removed |= existed && request->kind == kRm;
    }
    // A request accesses its node before the ancestors.
    std::ranges::sort(events_, [&](const Event& a, const Event& b) {
      return std::pair(first_access(a.path), b.path.size()) <
             std::pair(first_access(b.path), a.path.size());
    });

    fired_.clear();
    fired_by_transaction(before, decision.changes, trial.branch->log(), fired_);
    std::erase_if(fired_, [&](const FiredPath& fired) {
      return fired.may_be_transient && after.find(fired.path) == nullptr;
    });
    const auto matches = [&](const FiredPath& fired, const Event& event) {
      const store::Node* const old = before.find(event.path);
      return fired.path == event.path && fired.removed == event.removed &&
             fired.old_perms.get() == (old != nullptr ? old->perms().get() : nullptr);
    };
    require(std::ranges::equal(fired_, events_, matches), "wrong watch events");
  }

  /// Each reported overwrite is a concurrent change to a node that the commit changes again. The
  /// last
  /// concurrent change must be reported if the transaction replaces it and never reads the node.
  void check_overwrites(const Trial& trial, const Decision& decision, const State& after) {
    overwrites_.find(*head_, *trial.branch, kOwnConnection, decision.changes);
    if (sweep_.padding == Padding::kOverwrites) {
      require(overwrites_.is_incomplete() &&
                  overwrites_.list().size() == store::TransactionDetails::kMaxOverwrites,
              "the overwrites do not end at their limit");
      note(Seen::kOverwriteLimit);
    }
    for (const store::Overwrite& overwrite : overwrites_.list()) {
      if (sweep_.padding == Padding::kOverwrites &&
          protocol::is_within(overwrite.path, kPaddingRoot))
        continue;
      const Commit* const commit = find_commit(overwrite.seq);
      const std::string path(overwrite.path);
      const auto names_path = [&](const Edge* change) { return change->request->path == path; };
      require(commit != nullptr && differs(*state_, after, path) &&
                  (differs(*commit->before, commit->after(), path) ||
                   std::ranges::any_of(commit->changes, names_path)),
              "false overwrite");
      note(Seen::kOverwrite);
    }
    if (commits_.empty()) return;
    const Commit& last = commits_.back();
    const std::string& path = last.changes.back()->request->path;
    const OracleNode* const old = find_node(*last.before, path);
    const OracleNode* const now = find_node(*state_, path);
    const OracleNode* const next = find_node(after, path);
    if (old == nullptr || now == nullptr) return;
    const bool is_lost = (old->value != now->value && (!next || next->value != now->value)) ||
                         (old->perms != now->perms && (!next || next->perms != now->perms));
    const auto reads_node = [&](const OracleRequest* request) {
      return (request->kind == kRead || request->kind == kGetPerms) && request->path == path;
    };
    if (!is_lost || std::ranges::any_of(*trial.requests, reads_node)) return;
    const auto listed = overwrites_.list();
    require(std::ranges::find(listed, path, &store::Overwrite::path) != listed.end() ||
                (overwrites_.is_incomplete() && !commits_.front().is_recorded),
            "unreported overwrite");
  }

  void check_steps(const Trial& trial) {
    trial.branch->list_steps(steps_);
    const std::size_t expected = std::min(trial.steps.size(), store::TransactionDetails::kMaxSteps);
    require(steps_.size() == expected || (restarts() && trial.doomed_by != nullptr),
            "wrong number of recorded steps");
    note(Seen::kOmittedSteps, steps_.size() < trial.steps.size() && trial.doomed_by == nullptr);
    for (std::size_t i = 0; i < steps_.size(); ++i) {
      const store::TransactionStep& step = steps_[i];
      const Edge& edge = *trial.steps[i];
      const std::string_view reply = edge.reply;
      require(step.path == edge.request->path &&
                  (step.error ? protocol::error_name(*step.error) == reply : reply.front() == '='),
              "wrong recorded step");
      if (edge.request->kind == kRead && !step.error && step.omitted_bytes == 0)
        require(step.data == reply.substr(1), "wrong recorded value");
    }
  }

  struct Event {
    std::string_view path;
    bool removed = false;
  };

  const Scenario& scenario_;
  const Sweep& sweep_;
  Coverage& coverage_;
  const State* state_;  ///< the oracle's head
  store::TreeStats stats_;
  store::PermTable table_;
  FakeLimits limits_;
  BranchOptions options_;
  std::optional<Head> head_;
  std::vector<Operation> operations_;  ///< parallel to StateGraph::requests()
  std::vector<Commit> commits_;
  std::vector<Trial> trials_;

  // Buffers.
  std::string scratch_;
  std::vector<Event> events_;
  std::vector<FiredPath> fired_;
  std::vector<store::TransactionStep> steps_;
  Overwrites overwrites_;
};

}  // namespace

void check_scenario(const Scenario& scenario, Coverage& coverage) {
  constexpr std::size_t kBatchSize = 256;  // fits the CPU's cache
  try {
    for (std::span<const Transaction> rest = scenario.transactions; !rest.empty();) {
      const auto transactions = rest.first(std::min(kBatchSize, rest.size()));
      Batch(scenario, transactions, coverage).run();
      rest = rest.subspan(transactions.size());
    }
  } catch (const std::runtime_error& error) {
    std::string text = std::string(error.what()) + "\ncaller: dom" +
                       std::to_string(scenario.caller.domid) +
                       "\nconcurrent changes, from position " + std::to_string(scenario.position) +
                       ", with Action " + std::to_string(static_cast<int>(scenario.action)) + ":\n";
    for (const Edge* change : scenario.changes)
      text +=
          "  dom" + std::to_string(change->caller->domid) + ' ' + describe(*change->request) + '\n';
    throw std::runtime_error(text + "initial tree:\n" + describe(scenario.initial.tree));
  }
}

}  // namespace vxs::transactions::test
