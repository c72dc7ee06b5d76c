// 64-bit hashes of replies, which show whether replaying a transaction produces the replies that
// the client has already received.
#pragma once

#include <cstdint>
#include <string_view>

#include "transactions/operation.hh"

namespace vxs::transactions {

/// The key for hash_reply(), shared by the old and the new daemon process. It must be random and
/// secret. A guest that knew the key could construct two values with the same hash, so that a
/// transaction that read one of them would commit after the node had changed to the other.
struct HashKey {
  std::uint64_t low = 0;
  std::uint64_t high = 0;
  friend bool operator==(const HashKey&, const HashKey&) = default;
};

/// Returns the SipHash-2-4 of `bytes` followed by the byte `last`.
[[nodiscard]] std::uint64_t keyed_hash(const HashKey& key, std::string_view bytes,
                                       char last) noexcept;

/// Hashes the part of a reply that a replay compares: the whole reply, except for the
/// generation in a DIRECTORY_PART reply.
[[nodiscard]] std::uint64_t hash_reply(const HashKey& key, OperationKind kind,
                                       const OperationReply& reply) noexcept;

}  // namespace vxs::transactions
