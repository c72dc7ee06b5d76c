#include "daemon/history/follower/queries.hh"

#include <fmt/format.h>

#include <string>
#include <vector>

#include "daemon/confinement/confinement.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/reader/load_tree.hh"

namespace vxs::daemon::history {
namespace {

Result<void> read_head(const pb::Task& task, pb::Answer& answer) {
  const auto env = make_posix_env();
  if (!env->exists(task.repository() + "/HEAD")) return {};
  answer.set_seq(VXS_TRY(store::newest_history_seq(*env, task.repository())));
  if (!task.read_head().with_boot_id()) return {};
  answer.set_boot_id(VXS_TRY(store::newest_history_boot_id(*env, task.repository())));
  return {};
}

Result<void> restore(DaemonLink& daemon, const std::string& repository, const Descriptor& file) {
  store::TreeStats stats;
  store::PermTable perms;
  const Snapshot older = VXS_TRY(read_snapshot(file, stats, perms));
  const store::OlderState older_state{older.tree, older.seq};
  Snapshot restored{.tree = older.tree};
  std::vector<std::string> missing;
  restored.seq = VXS_TRY(
      store::load_tree_from_history(repository, perms, restored.tree, missing, &older_state));
  for (const std::string& path : missing) {
    std::string text = "the history does not contain the value of " + path;
    if (!restored.tree.find(path)->value().empty()) {
      text += fmt::format("; using its value at #{}, which may be stale", older.seq);
    }
    daemon.log(pb::Log::LEVEL_WARNING, text);
  }
  return write_snapshot(file, restored);
}

}  // namespace

void answer_query(DaemonLink& daemon, const pb::Task& task, const Descriptor& file) {
  const auto owner =
      confinement::assign_directories(confinement::kHistoryUser, {task.repository()});
  if (task.confine()) {
    (void)confinement::confine_history(owner.user, task.repository(), false);
  } else {
    confinement::change_history_user(owner.user);
  }
  pb::Report report;
  pb::Answer& answer = *report.mutable_answer();
  const auto result =
      task.has_restore() ? restore(daemon, task.repository(), file) : read_head(task, answer);
  if (!result) answer.set_error(result.error().text());
  daemon.send(report);
}

}  // namespace vxs::daemon::history
