// Marks the commits that `vxs ingest` made from another daemon's dump or log
// (docs/reference/git-format.md, "Ingested histories"). Such input has no boot ID, so the `Boot:`
// trailer describes the source instead, as in "ingested-access-log-partial-1.filtered".
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/permissions.hh"

namespace vxs::store {

/// An omission or assumption of an ingestion, which a diagnosis must state.
enum class Caveat : std::uint8_t {
  /// Any change may be missing from the log, even for a domain whose creation it shows, so a node's
  /// last value may be out of date. Implies HistorySource::is_partial.
  kFiltered,
  kSkipped,
  kMasked,
  kSuperseded,  ///< Only in histories from version 0.4.0 or earlier.
  kMerged,
  kAssumedDom0,
  kAssumedCommits,
  kDisordered,    ///< Comes with kFiltered.
  kSeveralHosts,  ///< Comes with kFiltered.
};

/// A log identifies a process only by its connection, so its command is this prefix and a number.
inline constexpr std::string_view kAnonymousCommandPrefix = "socket-";

struct HistorySource {
  enum class Kind : std::uint8_t {
    kDaemon,     ///< Written by vxenstored.
    kDump,       ///< The output of xenstore-ls.
    kAccessLog,  ///< The access log of oxenstored.
    kTraceLog,   ///< The trace log of C xenstored.
  };
  Kind kind = Kind::kDaemon;
  /// The absence of a node proves nothing, because the dump is damaged or covers only a subtree, or
  /// because the log began after the daemon had started.
  bool is_partial = false;
  /// False for a dump without -p. Single nodes of other sources may also have unknown permissions.
  bool has_permissions = true;
  std::vector<Caveat> caveats{};  ///< Distinct, and in the order of the trailer.

  [[nodiscard]] bool is_ingested() const noexcept { return kind != Kind::kDaemon; }
  /// If false, the time of the commit is 0 and must not be shown.
  [[nodiscard]] bool has_times() const noexcept { return kind != Kind::kDump; }
  [[nodiscard]] bool has(Caveat caveat) const noexcept;
  /// Returns true if the input may omit nodes or VMs.
  [[nodiscard]] bool is_excerpt() const noexcept {
    return is_partial || (has_times() && has(Caveat::kSkipped));
  }
  /// xenstore-ls ends a value with "..." if it cuts it, and oxenstored with "..".
  [[nodiscard]] bool may_have_cut(std::string_view value) const noexcept {
    return value.ends_with(kind == Kind::kDump ? "..." : "..") &&
           (kind == Kind::kDump || kind == Kind::kAccessLog);
  }
  /// Returns true if the input does not show one host's changes in their order.
  [[nodiscard]] bool is_mixed() const noexcept {
    return has(Caveat::kDisordered) || has(Caveat::kSeveralHosts);
  }
  /// Returns a clause in lower case for each caveat.
  [[nodiscard]] std::vector<std::string> describe_caveats() const;

  friend bool operator==(const HistorySource&, const HistorySource&) = default;
};

/// Returns the `Boot:` trailer for the `boot`th run of the daemon in the input, counting from 1.
/// REQUIRES: source.is_ingested().
[[nodiscard]] std::string ingested_boot_id(const HistorySource& source, std::uint64_t boot);
/// The inverse of ingested_boot_id(). Any other boot ID gives kDaemon. Ignores unknown caveats.
[[nodiscard]] HistorySource parse_history_source(std::string_view boot_id);

/// The permissions of a node for which the input has none. They deny nothing, so that no reader
/// concludes that a request was forbidden, and their second entry names no domain.
inline constexpr std::array<protocol::PermEntry, 2> kUnknownPermissions{
    {{.domid = 0, .access = protocol::Access::kBoth},
     {.domid = kDomIdInvalid, .access = protocol::Access::kBoth}}};
[[nodiscard]] bool are_permissions_unknown(std::span<const protocol::PermEntry> entries) noexcept;

}  // namespace vxs::store
