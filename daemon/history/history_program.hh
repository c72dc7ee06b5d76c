// Finds and starts vxenstored-history, and runs the queries that the daemon needs at start-up. The
// daemon itself never parses the repository.
#pragma once

#include <chrono>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/history/protocol/channel.hh"
#include "daemon/history/protocol/snapshot.hh"
#include "daemon/supervisor/client/remote_process.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon::history {

namespace pb {
class Answer;
class Log;
class Task;
}  // namespace pb

/// The name under which the supervisor keeps the binary.
inline constexpr const char* kProgramName = "history-program";

/// An open binary of vxenstored-history that has exactly this daemon's version. It remains usable
/// after a package upgrade has replaced the file. If it can no longer be loaded, the supervisor
/// starts the installed version instead. Not thread-safe.
class HistoryProgram {
 public:
  /// Uses the file in `directory` if it has the right version, and otherwise `inherited`, the
  /// previous daemon's binary. If neither does, error() is set and every method fails with it.
  HistoryProgram(const config::Config& config, supervisor::SubmitRequest submit,
                 Descriptor inherited = {}, const std::string& directory = own_directory());

  /// Returns -1 if no binary was found.
  [[nodiscard]] int fd() const noexcept { return binary_ ? binary_->get() : -1; }
  /// REQUIRES: fd() < 0.
  [[nodiscard]] const Error& error() const noexcept { return binary_.error(); }

  /// Returns the path of the installed program if that is no longer this binary, and otherwise "".
  [[nodiscard]] std::string replaced_path() const;

  struct Child {
    supervisor::RemoteProcess process;
    Channel channel;
  };
  /// Requests a process and sends it `task`, with a copy of `file` unless that is negative. The
  /// supervisor starts it, because only root can change to the history's user.
  [[nodiscard]] Result<Child> start(pb::Task task, int file = -1) const;

  /// Returns false if the repository is known to be missing.
  [[nodiscard]] bool may_have_repository() const;

  // Each query runs a process that cannot modify the repository, and waits for it with a timeout.

  /// Returns the newest sequence number in the repository, or 0 if it is missing or empty.
  [[nodiscard]] Result<Seq> newest_seq() const;
  /// Like newest_seq(), but this process does not access the repository's file system at all.
  [[nodiscard]] Result<Seq> newest_seq_within(std::chrono::seconds timeout) const;
  /// Returns the boot ID of the newest commit.
  [[nodiscard]] Result<std::string> newest_boot_id() const;
  /// Returns the validated tree of the newest commit, numbered kSeqJump after that commit. Values
  /// that the history lacks are taken from `older` if possible, and logged. `stats` and `perms`
  /// must outlive the result.
  [[nodiscard]] Result<Snapshot> restore(const Snapshot& older, store::TreeStats& stats,
                                         store::PermTable& perms) const;

 private:
  [[nodiscard]] static std::string own_directory();
  [[nodiscard]] Result<pb::Answer> query(const pb::Task& task, std::chrono::seconds timeout,
                                         int file = -1) const;

  std::string repository_;
  bool confine_;
  Result<Descriptor> binary_;
  supervisor::SubmitRequest submit_;
};

/// Writes an untrusted message of the history process to the daemon's log.
void write_to_log(const pb::Log& log);

/// Checks that a restored snapshot holds only what clients could have written, and that its
/// sequence number follows the history's `newest_seq` without reusing one. Error: kDamaged.
[[nodiscard]] Result<void> validate_restored(const Snapshot& snapshot, Seq newest_seq);

}  // namespace vxs::daemon::history
