// The output of ingestion, and the tree on which it is computed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/history_source.hh"
#include "store/state/record.hh"
#include "store/tree/tree.hh"

namespace vxs::ingest {

/// The first commit, which has the sequence number 1.
struct Snapshot {
  std::string boot_id;
  const store::Tree& tree;
  std::int64_t time_us = 0;
  std::string_view reason;
  std::span<const store::DomainSnapshot> domains{};
  /// No watch exists yet, and the log shows the start and the end of every later one.
  bool has_all_watches = false;
};

/// The methods correspond to those of store::HistoryWriter. Their arguments are valid only during
/// the call, and sequence numbers increase. An error ends the ingestion.
class HistorySink {
 public:
  virtual ~HistorySink() = default;
  /// Called once, before the other methods.
  [[nodiscard]] virtual Result<void> open(const Snapshot& snapshot) = 0;
  [[nodiscard]] virtual Result<void> add_gap(Seq seq, std::int64_t time_us,
                                             std::string_view reason) = 0;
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
