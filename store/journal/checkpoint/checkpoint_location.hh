// Location of checkpoint files. They are normally stored in the journal directory, and overflow to
// a directory on disk when the journal's filesystem is short of space.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "store/base/env.hh"

namespace vxs::store {

struct CheckpointLocation {
  // NOLINTBEGIN(google-explicit-constructor): usually just a directory
  CheckpointLocation(std::string journal_directory) : directory(std::move(journal_directory)) {}
  CheckpointLocation(const char* journal_directory) : directory(journal_directory) {}
  // NOLINTEND(google-explicit-constructor)

  /// The journal directory. Every checkpoint has an entry here, either a file or a symbolic link.
  std::string directory;
  /// Directory on another filesystem for checkpoints that do not fit in `directory`; empty if there
  /// is no such directory. These files are used only through their symbolic links in `directory`,
  /// so they become invalid when the segments are lost, for example at a reboot.
  std::string overflow_directory{};
  /// Optional. Returns the number of bytes to keep free in `directory` for future segments. May be
  /// called from any thread.
  std::function<std::uint64_t()> segment_reserve{};
};

/// Returns true if the journal directory has space for the segments and for three checkpoints of
/// `bytes` each: two complete ones and one being written.
[[nodiscard]] bool has_space_for_checkpoints(Env& env, const CheckpointLocation& location,
                                             std::uint64_t bytes);
/// Returns true if `directory` contains a checkpoint link whose target no longer exists.
[[nodiscard]] bool has_dangling_checkpoint(Env& env, const std::string& directory);
/// Removes the checkpoints in the overflow directory that no link refers to.
void remove_unreferenced_checkpoints(Env& env, const CheckpointLocation& location);

}  // namespace vxs::store
