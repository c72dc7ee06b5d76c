// Gives the journal and the checkpoints a place, whatever happens to their directory.
//
// If the directory is full, or was removed or replaced, new files go to the overflow area that the
// supervisor holds. Only a new daemon process can use a new directory.
#pragma once

#include <memory>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/overflow_env.hh"

namespace vxs::daemon {

/// The name under which the supervisor keeps the journal's overflow area.
inline constexpr const char* kOverflowAreaName = "journal-overflow";

/// Main thread only, except for the Envs.
class JournalFiles {
 public:
  /// Takes the previous daemon's overflow area out of `inherited`. `lock_fd` is the lock on the
  /// journal directory. It and `supervisor` must outlive this object.
  JournalFiles(const config::Config& config, int lock_fd, supervisor::Client& supervisor,
               supervisor::InheritedState& inherited);

  /// Never modifies a journal directory that this daemon has not locked.
  [[nodiscard]] store::OverflowEnv& env() noexcept { return overflow_; }
  /// Like env(), for files that another process must find in the directory.
  [[nodiscard]] Env& env_without_overflow() noexcept { return *directory_env_; }

  /// Moves the checkpoint in `directory`, if there is one, to the journal. A shutdown leaves it
  /// there if the journal has overflowed. Returns true if there was one. Deletes it instead if a
  /// daemon that could not access `directory` has begun a new journal.
  [[nodiscard]] Result<bool> import_checkpoint(const std::string& directory);
  /// Moves the journal back to its directory if that has enough space again, and logs the start and
  /// end of an overflow. REQUIRES: no checkpoint is being written.
  void end_overflow_if_possible(store::Journal& journal);

  /// Returns false if the directory was removed or replaced.
  [[nodiscard]] bool has_directory() const;
  /// True if a daemon started now might not recover the contents of `journal`. Ignores a damaged
  /// journal, so that the administrator can move it away.
  [[nodiscard]] bool is_lost(const store::Journal& journal) const {
    return !journal.damaged() && (!has_directory() || !journal.segment_file_exists());
  }
  /// Ensures that the next daemon has a directory, and that it will find a checkpoint that is
  /// written now. Fails if another process has locked the new directory.
  [[nodiscard]] Result<void> prepare_for_successor();

 private:
  Result<void> enable_overflow(Descriptor area);

  const std::string path_;
  const std::string lock_path_;
  const int lock_fd_;
  supervisor::Client& supervisor_;
  std::unique_ptr<Env> posix_env_ = make_posix_env();
  std::unique_ptr<Env> directory_env_;
  store::OverflowEnv overflow_;
  Descriptor successor_lock_;
  bool is_overflow_logged_ = false;
};

}  // namespace vxs::daemon
