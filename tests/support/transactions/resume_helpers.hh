// Helpers for building a branch log, shared by the tests of BranchLoader.
#pragma once

#include <string>

#include "transactions/branch_loader.hh"
#include "transactions/operation.hh"
#include "transactions/reply_hash.hh"

namespace vxs::transactions::test {

inline constexpr HashKey kHashKey{.low = 11, .high = 12};
inline constexpr TxId kTxId = 5;

/// Returns "=" followed by the reply's data, or the name of the error.
inline std::string format_reply(const OperationReply& reply) {
  if (!reply.ok) return std::string(protocol::error_name(reply.error));
  return "=" + std::string(reply.data);
}

inline std::string encoded(const BranchLogEntry& entry) {
  std::string bytes(encoded_size(entry), '\0');
  encode(entry, bytes.data());
  return bytes;
}

/// Returns the encoded start entry for transaction kTxId, with which every log begins.
inline std::string start_entry(const BranchStart& start = {}) {
  return encoded({.tx_id = kTxId, .kind = BranchLogEntry::Kind::kStarted, .start = start});
}

/// Loads and replays transaction kTxId in the smallest possible batches. Throws if it is not open.
inline std::unique_ptr<Branch> restore(std::string_view log, const Head& head, const Caller& caller,
                                       const BranchOptions& options) {
  BranchLoader loader(head, caller, options);
  while (!loader.advance(log, 1).value()) continue;
  auto branch = std::move(loader.take().at(kTxId));
  while (!branch->catch_up(1)) continue;
  return branch;
}

}  // namespace vxs::transactions::test
