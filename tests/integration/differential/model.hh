// A deliberately simple reference model of transactions. A transaction copies the whole tree, and a
// commit replays every request (docs/explanation/architecture.md, "Transactions").
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/support/wire_client.hh"

namespace vxs::differential {

// The store as seen by a privileged client. Supports only well-formed READ, WRITE, MKDIR, RM,
// DIRECTORY, GET_PERMS and SET_PERMS requests.
class ModelTree {
 public:
  ModelTree();

  // Executes a request and returns the reply, with req_id and tx_id set to 0.
  support::Frame execute(uint32_t type, const std::string& payload);

  // Returns true if the last request modified the tree: a successful WRITE or SET_PERMS, a MKDIR of
  // a missing node, or an RM of an existing node.
  [[nodiscard]] bool wrote() const { return wrote_; }

  // Returns true if the node at `path` differs in existence, value or permissions.
  [[nodiscard]] bool differs_at(const std::string& path, const ModelTree& other) const;

  // Returns the paths of all nodes in lexicographical order.
  [[nodiscard]] std::vector<std::string> paths() const;

 private:
  struct Node {
    std::string value;
    std::string perms;
    std::vector<std::string> children;  // In creation order.
  };

  void create(const std::string& path);
  support::Frame remove(const std::string& path);
  support::Frame write(uint32_t type, const std::string& path, const std::string& data);

  std::map<std::string, Node> nodes_;
  bool wrote_ = false;
};

// A transaction, consisting of a private copy of the tree and a log of requests and replies.
class ModelTransaction {
 public:
  explicit ModelTransaction(const ModelTree& head) : view_(head) {}

  support::Frame execute(uint32_t type, const std::string& payload);

  // Replays the requests on `head`. If all replies match the log, updates `head` and returns true.
  // Otherwise leaves `head` unchanged and returns false (EAGAIN). Read-only transactions always
  // succeed.
  bool commit(ModelTree& head);

  // Returns the paths of the requests that modified the tree during the replay. Valid after
  // commit().
  [[nodiscard]] const std::set<std::string>& modified_paths() const { return modified_paths_; }
  // Returns the subset of modified_paths() that was removed by RM.
  [[nodiscard]] const std::set<std::string>& removed_paths() const { return removed_paths_; }

 private:
  struct LoggedRequest {
    uint32_t type;
    std::string payload;
    support::Frame reply;
  };

  ModelTree view_;
  std::vector<LoggedRequest> log_;
  std::set<std::string> modified_paths_;
  std::set<std::string> removed_paths_;
  bool wrote_ = false;
};

// The required and allowed event paths for a watch on `/m` when a commit changes the tree from
// `before` to `after` (D4, D5, D11, D13). Each changed node must be reported, either directly or
// through the removal of an ancestor.
struct ExpectedEvents {
  std::set<std::string> required;
  std::set<std::string> allowed;
};
ExpectedEvents expected_events(const ModelTransaction& transaction, const ModelTree& before,
                               const ModelTree& after);

}  // namespace vxs::differential
