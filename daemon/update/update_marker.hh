// The update marker records the progress of a live update. The old daemon writes it to a memfd,
// which the supervisor keeps until the requester has received its reply. The new daemon reads it,
// as does the old binary after a rollback.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "protocol/ids.hh"
#include "store/base/descriptor.hh"

namespace vxs::daemon {

/// The name under which the supervisor keeps the marker.
inline constexpr const char* kUpdateMarkerName = "update";

struct UpdateMarker {
  enum class Stage : std::uint32_t {
    kPrepared = 1,   ///< The new binary has not taken over yet.
    kTakenOver = 2,  ///< The new binary has taken over.
    kFailed = 3,     ///< The update was rolled back. `text` contains the reason.
  };
  Stage stage = Stage::kPrepared;
  /// Identifies the `live-update -s` request to reply to. Connection 0 matches the next such
  /// request from any client. This is needed because oxenstored does not record the requester,
  /// which repeats its request once a second.
  ConnectionId connection = 0;
  std::uint64_t ordinal = 0;
  /// The state that the new daemon must recover: the last sequence number, Tree::state_hash(), and
  /// store::state_hash() of the system state.
  Seq seq = 0;
  std::uint64_t tree_hash = 0;
  std::uint64_t system_hash = 0;
  std::int64_t stopped_us = 0;  ///< When the old daemon stopped serving (CLOCK_MONOTONIC).
  std::string version{};        ///< Version of the old binary.
  /// In kPrepared, the error reported by the new binary, if any. In later stages, the complete
  /// reply for the requester.
  std::string text{};

  /// Writes the marker to a new memfd. Returns an empty descriptor if memory or descriptors are
  /// exhausted.
  [[nodiscard]] Descriptor write() const;
  /// Overwrites the marker in `fd`. Long strings are truncated.
  [[nodiscard]] bool write_to(int fd) const;
  /// Returns nullopt if `fd` does not contain an intact marker with a supported layout.
  [[nodiscard]] static std::optional<UpdateMarker> read(int fd);
  /// Records why the new binary is giving up, so that the old one can report it. Does nothing once
  /// the new binary has taken over.
  static void record_failure(int fd, const std::string& reason);
};

}  // namespace vxs::daemon
