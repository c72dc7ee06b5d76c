#include "daemon/app/maintenance/directory_monitor.hh"

#include <spdlog/spdlog.h>

#include <vector>

#include "daemon/host/process/instance.hh"
#include "store/journal/checkpoint/checkpoint_location.hh"

namespace vxs::daemon {

DirectoryMonitor::DirectoryMonitor(const config::Config& config, supervisor::Client* supervisor)
    : supervisor_(supervisor),
      state_(config.state_dir),
      journal_(config.journal_dir),
      env_(make_posix_env(), std::vector<const process::LockedDirectory*>{&state_, &journal_}) {}

void DirectoryMonitor::check(const store::Journal& journal) {
  check(state_, process::kStateLock, state_lost_);
  if (journal.damaged()) return;
  if (!journal.segment_file_exists() || store::has_dangling_checkpoint(env_, journal_.path())) {
    journal_lost_ = true;
  }
  check(journal_, process::kJournalLock, journal_lost_);
  recreate_requested_ = journal_lost_ && journal_.is_owned();
}

void DirectoryMonitor::check(process::LockedDirectory& directory, const char* lock_name,
                             bool& lost) {
  if (directory.is_owned()) return;
  const bool already_logged = std::exchange(lost, true);
  if (const auto recreated = directory.reacquire(); !recreated) {
    if (already_logged) return;
    spdlog::error("directory {} was removed or replaced and is unusable: {}", directory.path(),
                  recreated.error().message);
    return;
  }
  spdlog::error("directory {} was removed or replaced; locked the new directory", directory.path());
  if (supervisor_ != nullptr) supervisor_->keep(lock_name, directory.lock_fd());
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
