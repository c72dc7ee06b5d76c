// Builds and parses the per-domain files under `.special/domains`, which record each domain's
// lifecycle (docs/reference/git-format.md, "`.special/`"). These functions work on text and do not
// access the repository.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/state/state_change.hh"

namespace vxs::store {

/// The current state of a domain, used when writing a snapshot commit.
struct DomainSnapshot {
  DomId domid = 0;
  Incarnation incarnation = 0;
  std::array<std::uint8_t, 16> handle{};
  bool is_shut_down = false;
};

inline constexpr std::string_view kDomainFilesPath = ".special/domains";
/// Returns the Git path of a domain's file, such as ".special/domains/~0xx/1".
[[nodiscard]] std::string domain_file_path(DomId domid);

/// The effect of a journal record on a domain's file.
struct DomainFileUpdate {
  DomId domid = 0;
  std::string text;   ///< New file contents; empty to remove the file.
  std::string event;  ///< See DomainEvent.
};
/// Returns the domain whose file `change` may affect, or nullopt for other kinds of change.
[[nodiscard]] std::optional<DomId> affected_domain(const StateChange& change) noexcept;
/// Applies `change` to a domain's file. `text` is the current contents, or empty if there is no
/// file. Returns nullopt if the file does not change.
[[nodiscard]] std::optional<DomainFileUpdate> update_domain_file(std::string_view text,
                                                                 const StateChange& change,
                                                                 std::int64_t time_us);
/// Returns a domain's file for a snapshot commit, where the events since the previous contents
/// `text` are unknown. Times and reasons that cannot be taken from `text` are written as "unknown".
[[nodiscard]] std::string snapshot_domain_file(std::string_view text, const DomainSnapshot& domain);

/// Returns the value of the line "KEY VALUE" in a domain's file, or "" if there is no such line.
[[nodiscard]] std::string_view domain_file_value(std::string_view text,
                                                 std::string_view key) noexcept;

/// Returns the name of a shutdown reason, such as "crash", or "reason-9" if the code has no name.
[[nodiscard]] std::string shutdown_reason_name(std::optional<std::uint8_t> reason);

}  // namespace vxs::store
