// Where checkpoints lie: beside the segments, or on a disk where there is no room for them.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "store/env.hh"

namespace vxs::store {

struct CheckpointPlace {
  // NOLINTBEGIN(google-explicit-constructor): most places are a directory
  CheckpointPlace(std::string journal) : directory(std::move(journal)) {}
  CheckpointPlace(const char* journal) : directory(journal) {}
  // NOLINTEND(google-explicit-constructor)

  std::string directory;  ///< the journal's: every checkpoint has its name here
  /// A directory on another file system, for checkpoints that `directory` has no room for. They
  /// count only through a symbolic link in `directory`, so that they are lost together with the
  /// segments, as at a reboot. Empty: there is none.
  std::string disk{};
  /// The bytes that segments may still take beside `directory`. Any thread. May be empty.
  std::function<std::uint64_t()> for_segments{};
};

/// Whether `directory` takes the segments, two checkpoints and one that is being written, if each
/// has so many bytes.
[[nodiscard]] bool has_room_for_checkpoints(Env& env, const CheckpointPlace& place,
                                            std::uint64_t bytes);
/// A checkpoint's name is in `directory`, and its file on the disk is gone.
[[nodiscard]] bool has_lost_checkpoint(Env& env, const std::string& directory);
/// Removes the files of `disk` that no link names any more.
void remove_unlinked_checkpoints(Env& env, const CheckpointPlace& place);

}  // namespace vxs::store
