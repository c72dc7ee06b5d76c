// Enumerates the small cases of a merge. A case consists of an initial tree, a caller, a
// transaction, a sequence of concurrent changes, and a schedule that interleaves the last two.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "tests/support/transactions/oracle.hh"

namespace vxs::transactions::test {

/// The nodes that requests name, and the permission lists that they set.
struct Universe {
  std::vector<std::string> paths;
  std::vector<std::vector<protocol::PermEntry>> permissions;
  std::vector<std::string> fixed_paths{};  ///< further nodes, which are in every initial tree
  /// The paths include domain names, so privilege matters even where access is permitted.
  bool has_domain_names = false;
  /// The guest is destroyed just before the commit. Only dom0 runs transactions.
  bool destroys_guest = false;
};

/// The initial trees. Each value includes the trees of the earlier ones.
enum class Trees : std::uint8_t {
  kFull,    ///< all paths exist, and have the first permission list
  kShapes,  ///< every subset of the paths, in every order of creation
  kAccess,  ///< every shape with each permission list, on all nodes
  kVaried,  ///< every tree that one more request produces from those
};

/// What happens to the transaction after the first concurrent commit.
enum class Action : std::uint8_t {
  kNone,
  kValidate,  ///< Branch::reads_unchanged_in(), which caches its result
  kRebase,
  kSlowRebase,        ///< one step now, and the others just before the commit
  kUnfinishedRebase,  ///< one step only
  kRestart,           ///< restored from its log, and replayed in the smallest batches
  kLazyRestart,       ///< restored, and replayed by its next request
  kRestartAndRebase,  ///< restored before the concurrent commit, and first replayed by a rebase
};

/// Neutral work that takes a small case across a threshold of the implementation.
enum class Padding : std::uint8_t {
  kNone,
  kWrite,        ///< the transaction ends with an unrelated write, so that its reads matter
  kStepsBefore,  ///< also starts with more reads than StepResults holds
  kStepsAfter,   ///< has those reads at its end instead
  kFlood,        ///< kWrite, and more concurrent commits than RecentChanges or RecentNames holds
  kBulk,         ///< kWrite, and the first concurrent commit has that many changes
  kChurn,        ///< kWrite, and a sibling of the first path is created and removed many times
  kOverwrites,   ///< the transaction ends by removing more changed nodes than Overwrites lists
};

/// A set of cases: the product of all its dimensions.
struct Sweep {
  const char* name;
  const Universe* universe;
  Trees trees = Trees::kFull;
  std::size_t requests = 1;  ///< the maximum length of the transaction
  std::size_t changes = 1;   ///< the maximum number of concurrent changes
  std::vector<Action> actions{Action::kNone};
  /// The first concurrent commit takes every position in the transaction, rather than only the
  /// last. Later commits always follow the last request.
  bool interleaves = false;
  bool is_one_commit = false;  ///< the concurrent changes form one transaction
  Padding padding = Padding::kNone;
};

inline constexpr Caller kDom0{};
inline constexpr Caller kGuest{.domid = 1, .privileged = false};

/// Nodes that only padding accesses.
inline constexpr const char* kPaddingRoot = "/pad";
inline constexpr const char* kPaddingRead = "/pad/read";
inline constexpr const char* kPaddingWrite = "/pad/write";
inline constexpr const char* kPaddingFlood = "/local/domain/99/name";

/// The oracle as a state machine, which evaluates each request on each tree only once.
class StateGraph {
 public:
  struct State;
  struct Edge {
    const OracleRequest* request = nullptr;
    const Caller* caller = nullptr;
    OracleReply reply;
    bool wrote = false;
    std::size_t ancestor_length = 0;  ///< of the nearest node on the path that existed
    const State* next = nullptr;
  };
  struct State {
    OracleTree tree;
    mutable std::vector<const Edge*> edges;
  };

  /// `requests` must outlive the graph.
  explicit StateGraph(const std::vector<OracleRequest>& requests) : requests_(requests) {}

  [[nodiscard]] const State& intern(const OracleTree& tree);
  /// REQUIRES: `caller` is kDom0 or kGuest, and `request` is an element of requests().
  [[nodiscard]] const Edge& run(const State& state, const Caller& caller,
                                const OracleRequest& request);
  [[nodiscard]] const std::vector<OracleRequest>& requests() const { return requests_; }

 private:
  const std::vector<OracleRequest>& requests_;
  std::unordered_map<std::string, State> states_;
  std::deque<Edge> edges_;
};

using Transaction = std::vector<const OracleRequest*>;

/// The cases that differ only in their transaction, and can therefore share a head.
struct Scenario {
  const Sweep& sweep;
  StateGraph& graph;
  const StateGraph::State& initial;
  const Caller& caller;
  const std::vector<const StateGraph::Edge*>& changes;
  Action action;
  std::size_t position;  ///< the number of requests before the first concurrent commit
  const std::vector<Transaction>& transactions;  ///< padded, and of equal length
};

void for_each_scenario(const Sweep& sweep, const std::function<void(const Scenario&)>& visit);

[[nodiscard]] std::string describe(const OracleRequest& request);
[[nodiscard]] std::string describe(const OracleTree& tree);

}  // namespace vxs::transactions::test
