#include "tests/integration/transactions/merge_cases.hh"

#include <algorithm>
#include <set>
#include <tuple>

#include "protocol/path.hh"
#include "store/state/record.hh"

namespace vxs::transactions::test {
namespace {

using Permissions = std::vector<protocol::PermEntry>;
using Changes = std::vector<const StateGraph::Edge*>;

/// The list of requests ends with the read, the removal and the write that pad a transaction.
constexpr std::size_t kPaddingRequests = 3;

OracleRequest new_request(OperationKind kind, std::string path, std::string value = {},
                          Permissions perms = {}) {
  // The offset of DIRECTORY_PART skips the name "1", but only a part of "10".
  return {kind, std::move(path), std::move(value), std::move(perms),
          kind == OperationKind::kDirectoryPart ? 2U : 0U};
}

/// Values are only compared, so two suffice: "a", which the initial nodes have, and another.
std::vector<OracleRequest> list_requests(const Universe& universe) {
  using enum OperationKind;
  std::vector<OracleRequest> requests;
  for (const std::string& path : universe.paths) {
    requests.push_back(new_request(kGetPerms, path));
    for (const Permissions& perms : universe.permissions)
      requests.push_back(new_request(kSetPerms, path, {}, perms));
    if (protocol::is_special(path)) continue;
    for (const char* value : {"a", "b"}) requests.push_back(new_request(kWrite, path, value));
    for (const auto kind : {kRead, kDirectory, kDirectoryPart, kMkdir, kRm})
      requests.push_back(new_request(kind, path));
  }
  requests.push_back(new_request(kRead, kPaddingRead));
  requests.push_back(new_request(kRm, kPaddingRoot));
  requests.push_back(new_request(kWrite, kPaddingWrite, "b"));
  return requests;
}

std::span<const OracleRequest> without_padding(const std::vector<OracleRequest>& requests) {
  return std::span(requests).first(requests.size() - kPaddingRequests);
}

/// Returns the requests that modify `state`. Of those that have the same effect on the same path,
/// such as a write by dom0 and by the guest, only the first is included.
Changes list_changes(const Universe& universe, StateGraph& graph, const StateGraph::State& state) {
  Changes changes;
  std::set<std::tuple<const void*, std::string_view, bool>> effects;
  for (const Caller* author : {&kDom0, &kGuest}) {
    for (const OracleRequest& request : without_padding(graph.requests())) {
      if (request.kind < OperationKind::kWrite) continue;
      const StateGraph::Edge& edge = graph.run(state, *author, request);
      const bool is_special = universe.has_domain_names && !author->privileged;
      if (edge.wrote && effects.emplace(edge.next, request.path, is_special).second)
        changes.push_back(&edge);
    }
  }
  return changes;
}

/// Returns all sequences of concurrent changes, starting with the empty one.
std::vector<Changes> list_histories(const Sweep& sweep, StateGraph& graph,
                                    const StateGraph::State& initial) {
  std::vector<Changes> histories(1);
  for (std::size_t i = 0; i < histories.size() && histories[i].size() < sweep.changes; ++i) {
    const Changes prefix = histories[i];
    const StateGraph::State& state = prefix.empty() ? initial : *prefix.back()->next;
    for (const StateGraph::Edge* change : list_changes(*sweep.universe, graph, state)) {
      if (sweep.is_one_commit && !prefix.empty() && change->caller != prefix[0]->caller) continue;
      histories.emplace_back(prefix).push_back(change);
    }
  }
  return histories;
}

OracleTree smallest_tree(const Sweep& sweep, const Permissions& perms) {
  using enum OperationKind;
  OracleTree tree(perms, perms, perms);
  for (const std::string& path : sweep.universe->fixed_paths)
    tree.apply(kDom0, new_request(kMkdir, path));
  // The owner of the root counts as the control domain.
  if (sweep.universe->has_domain_names)
    tree.apply(kDom0, new_request(kSetPerms, "/", {}, {{.domid = 0}}));
  if (sweep.padding == Padding::kNone) return tree;
  std::vector<std::string> paths{kPaddingRoot, kPaddingRead, kPaddingWrite, kPaddingFlood};
  if (sweep.padding == Padding::kOverwrites) {
    for (std::size_t i = 0; i < store::TransactionDetails::kMaxOverwrites; ++i)
      paths.push_back(std::string(kPaddingRoot) + '/' + std::to_string(i));
  }
  for (const std::string& path : paths) {
    tree.apply(kDom0, new_request(kWrite, path, std::string(40, 'p')));
    tree.apply(kDom0, new_request(kSetPerms, path, {}, {{.domid = kGuest.domid}}));
  }
  return tree;
}

std::vector<OracleTree> list_trees(const Sweep& sweep, const std::vector<OracleRequest>& requests,
                                   const Permissions& perms) {
  const std::vector<std::string>& paths = sweep.universe->paths;
  std::vector<OracleTree> trees{smallest_tree(sweep, perms)};
  const auto add = [&](const OracleTree& tree) {
    if (std::ranges::find(trees, tree) == trees.end()) trees.push_back(tree);
  };
  for (std::size_t i = 0; i < trees.size(); ++i) {
    for (const std::string& path : paths) {
      const auto blocks_creation = [&](const std::string& other) {
        return other == path
                   ? trees[i].nodes().contains(path)
                   : protocol::is_within(path, other) && !trees[i].nodes().contains(other);
      };
      if (std::ranges::any_of(paths, blocks_creation)) continue;
      OracleTree larger = trees[i];
      larger.apply(kDom0, new_request(OperationKind::kWrite, path, "a"));
      add(larger);
    }
  }
  if (sweep.trees == Trees::kFull) return {trees.back()};
  if (sweep.trees != Trees::kVaried) return trees;
  StateGraph graph(requests);
  for (const OracleTree& shape : std::vector(trees)) {
    for (const StateGraph::Edge* change : list_changes(*sweep.universe, graph, graph.intern(shape)))
      add(change->next->tree);
  }
  return trees;
}

std::size_t padding_reads(const Sweep& sweep, Padding place) {
  return sweep.padding == place ? store::TransactionDetails::kMaxSteps + 2 : 0;
}

/// Returns the transactions, indexed by their length without padding.
std::vector<std::vector<Transaction>> list_transactions(
    const Sweep& sweep, const std::vector<OracleRequest>& requests) {
  const OracleRequest* const read = &requests[requests.size() - kPaddingRequests];
  std::vector<std::vector<Transaction>> by_length(sweep.requests + 1);
  by_length[0].emplace_back(padding_reads(sweep, Padding::kStepsBefore), read);
  for (std::size_t length = 1; length <= sweep.requests; ++length) {
    for (const Transaction& prefix : by_length[length - 1]) {
      for (const OracleRequest& request : without_padding(requests))
        by_length[length].emplace_back(prefix).push_back(&request);
    }
  }
  if (sweep.padding == Padding::kNone) return by_length;
  for (auto& transactions : by_length) {
    for (Transaction& transaction : transactions) {
      transaction.insert(transaction.end(), padding_reads(sweep, Padding::kStepsAfter), read);
      transaction.push_back(sweep.padding == Padding::kOverwrites ? read + 1 : read + 2);
    }
  }
  return by_length;
}

std::string describe_permissions(const Permissions& perms) {
  std::string text;
  protocol::append_perm_entries(perms, text);
  std::ranges::replace(text, '\0', ' ');
  return text;
}

}  // namespace

const StateGraph::State& StateGraph::intern(const OracleTree& tree) {
  std::string key = describe(tree);
  if (const auto found = states_.find(key); found != states_.end()) return found->second;
  return states_.emplace(std::move(key), State{tree, {}}).first->second;
}

const StateGraph::Edge& StateGraph::run(const State& state, const Caller& caller,
                                        const OracleRequest& request) {
  state.edges.resize(2 * requests_.size());
  const auto index = static_cast<std::size_t>(&request - requests_.data());
  const Edge*& known = state.edges[2 * index + (caller.privileged ? 1 : 0)];
  if (known != nullptr) return *known;
  Edge edge{.request = &request,
            .caller = caller.privileged ? &kDom0 : &kGuest,
            .reply = state.tree.reply(caller, request),
            .ancestor_length = state.tree.existing_ancestor(request.path).size(),
            .next = &state};
  if (edge.reply == kOracleOk) {
    OracleTree tree = state.tree;
    edge.wrote = tree.apply(caller, request);
    if (edge.wrote) edge.next = &intern(tree);
  }
  known = &edges_.emplace_back(std::move(edge));
  return *known;
}

void for_each_scenario(const Sweep& sweep, const std::function<void(const Scenario&)>& visit) {
  const Universe& universe = *sweep.universe;
  const std::vector<OracleRequest> requests = list_requests(universe);
  const auto transactions = list_transactions(sweep, requests);
  const std::size_t offset = padding_reads(sweep, Padding::kStepsBefore);
  const auto visit_schedules = [&](StateGraph& graph, const StateGraph::State& initial,
                                   const Caller& caller, const Changes& changes) {
    for (const Action action : sweep.actions) {
      for (std::size_t length = 1; length <= sweep.requests; ++length) {
        for (std::size_t before = sweep.interleaves ? 0 : length; before <= length; ++before) {
          visit({sweep, graph, initial, caller, changes, action, offset + before,
                 transactions[length]});
        }
      }
    }
  };
  for (const Permissions& perms : universe.permissions) {
    const bool is_first = &perms == &universe.permissions.front();
    if (!is_first && sweep.trees < Trees::kAccess) break;
    // Unless it names domains, dom0 only compares and copies permission lists, so the lists are
    // interchangeable.
    const bool includes_dom0 = is_first || universe.has_domain_names || universe.destroys_guest;
    for (const OracleTree& tree : list_trees(sweep, requests, perms)) {
      StateGraph graph(requests);
      const StateGraph::State& initial = graph.intern(tree);
      for (const Changes& changes : list_histories(sweep, graph, initial)) {
        if (includes_dom0) visit_schedules(graph, initial, kDom0, changes);
        if (!universe.destroys_guest) visit_schedules(graph, initial, kGuest, changes);
      }
    }
  }
}

std::string describe(const OracleRequest& request) {
  return std::string(operation_name(request.kind)) + ' ' + request.path + ' ' + request.value +
         describe_permissions(request.perms);
}

std::string describe(const OracleTree& tree) {
  std::string text;
  for (const auto& [path, node] : tree.nodes()) {
    text.append("  ").append(path).append(" = '").append(node.value).append("' ");
    text.append(describe_permissions(node.perms));
    for (const std::string& child : node.children) text.append(" /").append(child);
    text += '\n';
  }
  return text;
}

}  // namespace vxs::transactions::test
