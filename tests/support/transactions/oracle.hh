// A deliberately naive reference implementation of the store requests, which the tests use as an
// oracle for transactions/. A tree is a map of strings, and a snapshot is a full copy.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/permissions.hh"
#include "store/tree/tree.hh"
#include "transactions/operation.hh"
#include "transactions/rights.hh"

namespace vxs::transactions::test {

struct OracleNode {
  std::string value;
  std::vector<protocol::PermEntry> perms;
  std::vector<std::string> children;  ///< in creation order

  friend bool operator==(const OracleNode&, const OracleNode&) = default;
};

/// A request that owns its strings.
struct OracleRequest {
  OperationKind kind = OperationKind::kRead;
  std::string path;
  std::string value;
  std::vector<protocol::PermEntry> perms;
  std::uint64_t offset = 0;
};

/// An error name such as "EACCES", or "=" followed by the payload. For DIRECTORY_PART, the payload
/// contains only the names.
using OracleReply = std::string;

inline const OracleReply kOracleOk("=OK\0", 4);

[[nodiscard]] std::string parent_of(const std::string& path);
[[nodiscard]] bool may_read(const Caller& caller, const std::vector<protocol::PermEntry>& perms);

class OracleTree {
 public:
  OracleTree(std::vector<protocol::PermEntry> root, std::vector<protocol::PermEntry> introduce,
             std::vector<protocol::PermEntry> release);

  /// Executes a request and returns its reply. Sets `wrote` to true if the request modified the
  /// tree.
  OracleReply run(const Caller& caller, const OracleRequest& request, bool& wrote);
  /// The two halves of run(). apply() requires a successful reply, and returns whether it wrote.
  [[nodiscard]] OracleReply reply(const Caller& caller, const OracleRequest& request) const;
  bool apply(const Caller& caller, const OracleRequest& request);

  /// Returns `path` itself if it exists.
  [[nodiscard]] std::string existing_ancestor(std::string path) const;

  friend bool operator==(const OracleTree&, const OracleTree&) = default;
  [[nodiscard]] const std::map<std::string, OracleNode>& nodes() const { return nodes_; }

 private:
  void create(const Caller& caller, const std::string& path);
  void remove(const std::string& path);
  [[nodiscard]] OracleReply read(const Caller& caller, const OracleRequest& request) const;
  /// Returns the error for a request that cannot access `path`: ENOENT if the node is missing and
  /// its nearest existing ancestor grants the caller one of the `required` rights, otherwise
  /// EACCES.
  [[nodiscard]] OracleReply access_error(const Caller& caller, const std::string& path,
                                         int required) const;

  std::map<std::string, OracleNode> nodes_;
};

/// Converts a request to an Operation, whose string views point into `request`.
inline Operation make_operation(const OracleRequest& request, store::PermTable& table) {
  return Operation{.kind = request.kind,
                   .path = request.path,
                   .value = request.value,
                   .perms = request.kind == OperationKind::kSetPerms ? table.intern(request.perms)
                                                                     : store::PermRef{},
                   .offset = request.offset};
}

/// Converts a reply from the real implementation to the oracle's format.
[[nodiscard]] OracleReply to_oracle_reply(OperationKind kind, const OperationReply& reply);

/// Returns true if `tree` has the same contents as `oracle`, including the order of children.
[[nodiscard]] bool same_content(const store::Tree& tree, const OracleTree& oracle);

}  // namespace vxs::transactions::test
