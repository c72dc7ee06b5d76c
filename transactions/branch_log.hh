// Serialises the requests of open transactions so that they survive a daemon restart.
// Branch::resume() restores a transaction from these entries.
//
// A log holds the transactions of one connection, interleaved in arrival order. There is one entry
// for the start of a transaction, one for each operation and one for the end. The log does not
// store its length, so the caller must track it. The reader validates every entry and is safe on
// arbitrary input.
//
// Integers are little-endian. Every entry starts with these fields (offset, size, meaning):
//
//   0  4  size of the entry
//   4  4  transaction ID, nonzero
//   8  1  kind (BranchLogEntry::Kind)
//   9  1  flags: bit 0 is set if the transaction is poisoned as of this entry
//  10  1  operation (OperationKind); 0 in start and end entries
//  11  1  0
//
// Start and end entries have no further fields. An operation entry continues with:
//
//  12  2  path length of the nearest existing ancestor
//  14  2  capacity for names (DIRECTORY_PART); 65535 for a DIRECTORY that allows a large reply
//  16  8  hash of the reply
//  24  8  offset (DIRECTORY_PART)
//  32  2  size of the path
//  34  2  size of the value
//  36  2  number of permission entries
//  38  2  0
//  40     path, value, permission entries (2 bytes domid, 1 access, 1 zero, 8 incarnation)
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/tree/perm_set.hh"
#include "transactions/operation.hh"

namespace vxs::transactions {

struct BranchLogEntry {
  enum class Kind : std::uint8_t {
    kStarted = 1,   ///< the transaction started
    kExecuted = 2,  ///< an operation was evaluated normally
    kRefused = 3,   ///< denied by a quota; `reply_hash` covers the reply it would have had
    kNotRun = 4,    ///< denied before evaluation, which poisoned the transaction
    kEnded = 5,     ///< committed or aborted; its earlier entries are obsolete
  };

  TxId tx_id = 0;
  Kind kind = Kind::kStarted;
  /// True if the transaction is poisoned as of this entry (Branch::poisoned()).
  bool poisoned = false;
  /// Set for kExecuted, kRefused and kNotRun. The views point into memory that the entry's creator
  /// owns.
  Operation operation{};
  std::size_t ancestor_length = 0;  ///< see LoggedOperation
  std::uint64_t reply_hash = 0;     ///< result of hash_reply(); 0 for kNotRun

  [[nodiscard]] bool has_operation() const noexcept {
    return kind != Kind::kStarted && kind != Kind::kEnded;
  }
};

/// Returns the number of bytes that encode() writes, or 0 if the operation is larger than any valid
/// request and cannot be encoded.
[[nodiscard]] std::size_t encoded_size(const BranchLogEntry& entry) noexcept;
/// Writes the entry to `out`. REQUIRES: encoded_size(entry) is nonzero and `out` has space for that
/// many bytes.
void encode(const BranchLogEntry& entry, char* out) noexcept;

/// Describes a corrupt log: the byte offset of the invalid entry and a static message.
struct BranchLogError {
  std::size_t offset = 0;
  std::string_view reason;
};

/// Decodes the first entry and removes it from `bytes`. The entry's views point into the input, its
/// permissions are interned in `table`, and its operation is safe to pass to evaluate(). Fails on
/// any input that encode() would not produce for a valid request; the error's offset is then 0 and
/// `bytes` is unchanged.
[[nodiscard]] Result<BranchLogEntry, BranchLogError> decode_entry(std::string_view& bytes,
                                                                  store::PermTable& table);

/// A transaction that is still open at the end of a log.
struct OpenTransaction {
  TxId id = 0;
  std::vector<BranchLogEntry> entries;  ///< its operation entries, in order
};

/// Returns the transactions that are still open at the end of a log, in the order in which they
/// started. Views point into `bytes`. Fails if decode_entry() fails, if an open transaction is
/// started again, or if an operation or end entry refers to a transaction that is not open.
[[nodiscard]] Result<std::vector<OpenTransaction>, BranchLogError> read_branch_log(
    std::string_view bytes, store::PermTable& table);

}  // namespace vxs::transactions
