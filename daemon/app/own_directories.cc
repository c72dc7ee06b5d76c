#include "daemon/app/own_directories.hh"

#include <spdlog/spdlog.h>

#include <vector>

#include "daemon/host/process/instance.hh"
#include "store/journal/checkpoint_place.hh"

namespace vxs::daemon {

OwnDirectories::OwnDirectories(const config::Config& config, supervisor::Client* supervisor)
    : supervisor_(supervisor),
      state_(config.state_dir),
      journal_(config.journal_dir),
      env_(store::make_posix_env(), std::vector<const process::OwnDirectory*>{&state_, &journal_}) {
}

void OwnDirectories::look(const store::Journal& journal) {
  look(state_, process::kStateLock, state_lost_);
  if (journal.damaged()) return;
  if (!journal.is_in_place() || store::has_lost_checkpoint(env_, journal_.path())) {
    journal_lost_ = true;
  }
  look(journal_, process::kJournalLock, journal_lost_);
  journal_due_ = journal_lost_ && journal_.is_ours();
}

void OwnDirectories::look(process::OwnDirectory& directory, const char* lock, bool& lost) {
  if (directory.is_ours()) return;
  const bool logged = std::exchange(lost, true);
  if (const auto renewed = directory.renew(); !renewed) {
    if (logged) return;
    spdlog::error("directory {} was removed or replaced and is unusable: {}", directory.path(),
                  renewed.error().text);
    return;
  }
  spdlog::error("directory {} was removed or replaced; using it again", directory.path());
  if (supervisor_ != nullptr) supervisor_->keep(lock, directory.lock_fd());
}

void OwnDirectories::journal_written(const store::IoResult<void>& result, Seq seq) {
  if (result) {
    journal_lost_ = failure_logged_ = false;
    spdlog::info("recreated the journal in {} with the state at #{}", journal_.path(), seq);
  } else if (!std::exchange(failure_logged_, true)) {  // each look tries again
    spdlog::error(
        "cannot recreate the journal, so a restart could not recover the state from it: {}",
        result.error().what);
  }
}

}  // namespace vxs::daemon
