// A domain's file below `.special/domains` of the repository (docs/git-layout.md, "`.special/`").
// Converts texts and does not touch the repository.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/state_change.hh"

namespace vxs::store {

/// A domain that is there now, for a tree that is written as a whole.
struct DomainLife {
  DomId domid = 0;
  Incarnation incarnation = 0;
  std::array<std::uint8_t, 16> handle{};
  bool is_shut_down = false;
};

/// Its file in the repository: ".special/domains/~0xx/1".
[[nodiscard]] std::string life_path(DomId domid);

/// What a record does to a domain's file, and how its commit says it.
struct LifeStep {
  DomId domid = 0;
  std::string text;   ///< the new file; "": none
  std::string event;  ///< "introduced", "shutdown crash", "resumed", "uuid-changed", "released"
};
/// The domain that a change may be about; nothing for any other change.
[[nodiscard]] std::optional<DomId> life_of(const StateChange& change) noexcept;
/// Nothing if the file stays as it is. `text` is the domain's file, "" if it has none.
[[nodiscard]] std::optional<LifeStep> next_life(std::string_view text, const StateChange& change,
                                                std::int64_t time_us);
/// The file of a domain of which only the present state is known, and `text` from before.
[[nodiscard]] std::string present_life(std::string_view text, const DomainLife& life);

/// The value of a line "KEY VALUE" of such a file; "" if it has none.
[[nodiscard]] std::string_view life_value(std::string_view text, std::string_view key) noexcept;

/// "crash"; "reason-9" for one that has no name.
[[nodiscard]] std::string shutdown_name(std::optional<std::uint8_t> reason);

}  // namespace vxs::store
