#include "daemon/app/maintenance/directory_monitor.hh"

#include <spdlog/spdlog.h>

#include <string>
#include <vector>

#include "store/base/byte_size.hh"

namespace vxs::daemon {

DirectoryMonitor::DirectoryMonitor(const config::Config& config, const process::Instance& instance,
                                   supervisor::Client* supervisor)
    : supervisor_(supervisor),
      state_(config.state_dir, process::DirectoryKind::kState, instance.state_fd()),
      journal_(config.journal_dir, process::DirectoryKind::kJournal, instance.journal_lock_fd()),
      overflow_(*posix_env_, config.journal_dir,
                process::lock_path(config.journal_dir, process::DirectoryKind::kJournal)),
      env_(overflow_, {&journal_, &state_}),
      direct_env_(*posix_env_, {&journal_, &state_}) {}

void DirectoryMonitor::enable_overflow(Descriptor inherited) {
  if (const auto attached = overflow_.attach(std::move(inherited)); !attached) {
    return spdlog::warn("{}; writes will fail if the file system of {} fills up",
                        attached.error().message, journal_.path());
  }
  supervisor_->keep(kOverflowAreaName, overflow_.descriptor());
}

void DirectoryMonitor::end_overflow_if_possible(store::Journal& journal) {
  if (journal.damaged() || journal_lost_ || !overflow_.can_move_back()) return;
  const std::vector<std::string> files = overflow_.files();
  if (!journal.rotate()) return;  // ends the writes to those files
  for (const std::string& file : files) {
    if (!overflow_.move_back(file)) break;
  }
  log_overflow();
}

void DirectoryMonitor::log_overflow() {
  const std::uint64_t bytes = overflow_.bytes();
  if (std::exchange(overflow_logged_, bytes != 0) == (bytes != 0)) return;
  if (bytes == 0) return spdlog::info("the whole journal is in {} again", journal_.path());
  spdlog::warn(
      "the file system of {} is full; the supervisor holds {} of the journal in memory. Xenstore "
      "is "
      "unaffected. Free some space to move the journal back",
      journal_.path(), format_size(bytes));
}

void DirectoryMonitor::check(const store::Journal& journal) {
  if (journal.damaged()) return;
  log_overflow();
  if (!journal.segment_file_exists()) journal_lost_ = true;
  (void)check(journal_, process::kJournalLock, journal_lost_);
  recreate_requested_ = journal_lost_ && journal_.is_owned();
}

Result<void> DirectoryMonitor::check_state_directory() {
  auto checked = check(state_, process::kStateLock, state_lost_);
  state_lost_ = !checked;
  return checked;
}

Result<void> DirectoryMonitor::check(process::LockedDirectory& directory, const char* lock_name,
                                     bool& lost) {
  if (directory.is_owned()) return {};
  const bool already_logged = std::exchange(lost, true);
  auto recreated = directory.reacquire();
  if (recreated) {
    spdlog::error("directory {} was removed or replaced; locked the new directory",
                  directory.path());
    if (supervisor_ != nullptr) supervisor_->keep(lock_name, directory.lock_fd());
  } else if (!already_logged) {
    spdlog::error("directory {} was removed or replaced and is unusable: {}", directory.path(),
                  recreated.error().message);
  }
  return recreated;
}

void DirectoryMonitor::on_journal_recreated(const Result<void>& result, Seq seq) {
  if (result) {
    journal_lost_ = failure_logged_ = false;
    spdlog::info("recreated the journal in {} with the state at #{}", journal_.path(), seq);
  } else if (!std::exchange(failure_logged_, true)) {  // retried after every check()
    spdlog::error(
        "cannot recreate the journal, so a restart could not recover the state from it: {}",
        result.error().message);
  }
}

}  // namespace vxs::daemon
