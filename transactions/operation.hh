// Evaluates the eight requests that read or modify nodes against one version of the tree
// (conformance B1..B8, C10..C15). Evaluation never modifies the tree; it returns the request's
// effect as a list of changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.hh"
#include "protocol/wire.hh"
#include "store/tree/change.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"
#include "transactions/rights.hh"

namespace vxs::transactions {

/// kWrite and all later kinds modify the tree. The numeric values are stored in transaction logs,
/// and branch_log.cc rejects values above kSetPerms.
enum class OperationKind : std::uint8_t {
  kRead,
  kDirectory,
  kDirectoryPart,
  kGetPerms,
  kWrite,
  kMkdir,
  kRm,
  kSetPerms,
};

[[nodiscard]] protocol::MessageType message_type(OperationKind kind) noexcept;
/// Returns the protocol name of the request, such as "READ".
[[nodiscard]] std::string_view operation_name(OperationKind kind) noexcept;

/// A parsed request. The caller owns the memory that the views point to.
struct Operation {
  OperationKind kind = OperationKind::kRead;
  /// A canonical absolute path. GET_PERMS and SET_PERMS also accept "@introduceDomain" and
  /// "@releaseDomain".
  std::string_view path;
  std::string_view value;    ///< for kWrite
  store::PermRef perms;      ///< for kSetPerms; incarnations are filled in
  std::uint64_t offset = 0;  ///< for kDirectoryPart: byte offset into the list of names
  /// For kDirectoryPart, the number of bytes available for names, or 0 to derive it from the length
  /// of the generation (B6). A replay passes the capacity of the original evaluation. Otherwise a
  /// generation with more digits would leave less space for names and could change the reply. For
  /// kDirectory, 0 or kLargeDirectory.
  std::size_t names_capacity = 0;
};

/// The reply to an operation.
struct OperationReply {
  bool ok = false;
  protocol::ErrorCode error = protocol::ErrorCode::kInval;  ///< valid if !ok
  /// The reply payload, if ok. Points into the tree, the scratch string or static memory, and is
  /// valid until the tree or the scratch string changes.
  std::string_view data;
  /// For kDirectoryPart, the length of the generation that precedes the names, including its NUL.
  std::size_t generation_length = 0;
};

/// The reply to a successful request that modifies the tree.
inline constexpr std::string_view kOkReply{"OK\0", 3};

/// The maximum size of a reply payload in bytes (A6, B0.6).
inline constexpr std::size_t kMaxReply = 4096;

/// A value of Operation::names_capacity that allows a DIRECTORY reply of up to
/// protocol::kMaxLargeDirectoryReply bytes. It fits the 16-bit field in the branch log.
inline constexpr std::size_t kLargeDirectory = 65'535;

/// Evaluates `operation` for `caller` on `tree` and appends the resulting changes to `changes`.
/// Reads and failed operations append nothing. The changes refer to the operation's strings and to
/// the permissions in `tree`. New permission lists are interned in `table`. `scratch` is
/// overwritten.
///
/// Errors: kAcces or kNoent as specified by C14; k2big if the reply is too large (normally over
/// 4096 bytes); kInval for RM of "/"; kPerm if an unprivileged caller tries to change the owner.
[[nodiscard]] OperationReply evaluate(const store::Tree& tree, store::PermTable& table,
                                      const Caller& caller, const Operation& operation,
                                      std::vector<store::Change>& changes, std::string& scratch);
/// Like the above, where `found` is the result of Tree::lookup() for the operation's path.
[[nodiscard]] OperationReply evaluate(const store::Tree::Lookup& found, store::PermTable& table,
                                      const Caller& caller, const Operation& operation,
                                      std::vector<store::Change>& changes, std::string& scratch);

/// An operation in a branch's log. Its strings are owned by the branch's arena.
struct LoggedOperation {
  Operation operation;
  /// If the node did not exist, the path length of its nearest existing ancestor.
  std::size_t ancestor_length = 0;
  std::uint64_t reply_hash = 0;  ///< see hash_reply()
  /// True if a quota denied the operation. It then has no effect, originally or on replay. A replay
  /// compares the reply that the operation would have had without quotas, so quotas never cause a
  /// conflict.
  bool refused = false;
  bool doomed = false;  ///< the transaction was already doomed
};

}  // namespace vxs::transactions
