// The output of ingestion, and the tree on which it is computed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/history_source.hh"
#include "store/state/record.hh"
#include "store/tree/tree.hh"

namespace vxs::ingest {

struct Snapshot {
  const store::Tree& tree;
  Seq seq = 0;
  std::int64_t time_us = 0;
  bool is_gap = false;
  std::string_view reason;
  std::span<const store::DomainSnapshot> domains{};
};

/// The methods correspond to those of store::HistoryWriter. Their arguments are valid only during
/// the call, and sequence numbers increase. An error ends the ingestion.
class HistorySink {
 public:
  virtual ~HistorySink() = default;
  /// Called once, before the first snapshot, which precedes all records.
  [[nodiscard]] virtual Result<void> open(std::string_view boot_id) = 0;
  [[nodiscard]] virtual Result<void> add_snapshot(const Snapshot& snapshot) = 0;
  [[nodiscard]] virtual Result<void> add(const store::Record& record) = 0;
  [[nodiscard]] virtual Result<void> add_reset(const store::StartRecord& start) = 0;
};

/// A tree with the tables that it refers to. It starts with only "/", whose permissions are
/// unknown.
struct WorkingTree {
  /// Ingestion stops with a warning when the tree has reached this size.
  static constexpr std::size_t kMaxBytes = std::size_t{256} << 20U;

  WorkingTree() = default;
  WorkingTree(const WorkingTree&) = delete;
  WorkingTree& operator=(const WorkingTree&) = delete;

  [[nodiscard]] std::size_t bytes() const noexcept { return tree.bytes() + perms.bytes(); }

  store::TreeStats stats;
  store::PermTable perms;
  store::PermRef unknown = perms.intern(store::kUnknownPermissions);
  store::Tree tree{stats, unknown, unknown, unknown};
};

}  // namespace vxs::ingest
