// The file vxenstored/repair-state. It exists from the detection of damage until the history has
// continued from a snapshot, so that a repair survives a crash (store/history/writer/repair.hh).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

struct RepairState {
  static constexpr std::string_view kFile = "repair-state";

  /// The part of the history to set aside if no check finds the cause of the failure.
  enum class Suspect : std::uint8_t { kNothing, kCurrentEpoch, kEverything };

  /// The newest sequence number that the history had reached before `main` was moved back.
  Seq seq = 0;
  bool is_due = true;          ///< If false, only the snapshot remains to be written.
  bool has_set_aside = false;  ///< The packs in the damaged directory belong to this repair.
  Suspect suspect = Suspect::kNothing;
  std::string cause{};  ///< One line.

  /// Returns nullopt if no repair is in progress. An unreadable file yields a repair that is due.
  /// Error: kIo.
  [[nodiscard]] static Result<std::optional<RepairState>> read(RepositoryFiles& files);
  /// Durably replaces the file. Error: kIo.
  [[nodiscard]] Result<void> write(RepositoryFiles& files) const;
};

}  // namespace vxs::store
