#include "daemon/app/maintenance/history_support.hh"

#include <spdlog/spdlog.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "store/base/numbers.hh"

namespace vxs::daemon {

std::function<history::Snapshot()> snapshot_source(Server& server,
                                                   std::optional<history::Snapshot> imported) {
  return [&server, imported = std::move(imported)]() mutable -> history::Snapshot {
    if (imported) return *std::exchange(imported, std::nullopt);
    const auto durable = server.log().durable_version();
    return {durable.tree, durable.record_seq, server.clock().wall_us(), server.domains().state()};
  };
}

ControlResult handle_history_command(history::HistoryProcess* history, ControlArgs args) {
  if (args.empty()) return tl::unexpected(protocol::ErrorCode::kInval);
  if (history == nullptr) return "error history is disabled in this daemon";
  if (args.size() == 2 && args[0] == "status") {
    const auto command_id = parse_integer<std::uint64_t>(args[1]);
    if (!command_id) return tl::unexpected(protocol::ErrorCode::kInval);
    return history->command_status(*command_id).substr(0, protocol::kMaxPayload - 1);
  }
  return std::to_string(history->add_command({args.begin(), args.end()}));
}

void relieve_history_backlog(history::HistoryProcess& history, Server& server,
                             const store::Journal& journal) {
  if (!history.is_progressing()) server.accounts().trim_history_backlog(journal.last_seq());
  // Guests may be waiting for journal space, which is freed only once the history has the records.
  if (server.accounts().journal_space_low()) history.publish_soon();
}

void release_checkpointed_records(history::HistoryProcess* history, store::Journal& journal,
                                  std::uint64_t max_bytes, Seq seq) {
  if (history == nullptr || history->status().state == history::HistoryProcess::State::kSuspended) {
    return journal.history_done(seq);
  }
  // A lagging history must never make writes fail, so records that it has not consumed in time are
  // discarded and become a single gap commit. The threshold for discarding is higher while the
  // history is making progress, because guests are then throttled to wait for it and only other
  // clients can fill the remaining space.
  const bool low_on_space =
      journal.bytes() > (history->is_progressing() ? max_bytes / 8 * 7 : max_bytes / 2);
  if (low_on_space && history->durable_seq() < seq) {
    spdlog::error(
        "history is lagging (at #{} of #{}) and the journal is close to journal-max-size: "
        "discarding records up to #{}; the history will show a gap commit",
        history->durable_seq(), journal.last_seq(), seq);
    journal.history_done(seq);
  }
}

}  // namespace vxs::daemon
