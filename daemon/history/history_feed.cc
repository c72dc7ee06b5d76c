#include "daemon/history/history_feed.hh"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/logging/spdlog.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"

namespace vxs::daemon {
namespace {

/// If this much is waiting for the process, it is woken before its next publication, and that
/// publication is not deferred.
constexpr Seq kBatchRecords = 1024;
constexpr std::uint64_t kBatchBytes = 256U << 10;
/// A single sync can take 12 s on a busy disk. vxenstored.service allows 2 min for a shutdown.
constexpr std::chrono::seconds kEndingTimeout{30};
/// The replicator kills its daemon after 10 s. The next leader records the rest, from etcd.
constexpr std::chrono::seconds kHaEndingTimeout{5};

std::function<history::Snapshot()> snapshot_source(Server& server,
                                                   std::optional<history::Snapshot> initial) {
  return [&server, initial = std::move(initial)]() mutable -> history::Snapshot {
    if (initial) return *std::exchange(initial, std::nullopt);
    const auto durable = server.log().durable_version();
    return {durable.tree, durable.record_seq, server.clock().wall_us(), server.domains().state()};
  };
}

bool is_suspended(const history::HistoryProcess& process) {
  return process.status().state == history::HistoryProcess::State::kSuspended;
}

}  // namespace

HistoryFeed::HistoryFeed(Dependencies deps, std::optional<history::HistoryStartInfo> start,
                         std::optional<history::Snapshot> initial)
    : config_(deps.config), server_(deps.server), journal_(deps.journal), overflow_(deps.overflow) {
  if (!start) {
    journal_.history_done(~Seq{0});  // old segments are not needed for the history
    return;
  }
  const auto on_durable = [this](Seq seq) {
    shared_ ? shared_->update() : journal_.history_done(seq);
    server_.accounts().trim_history_backlog(std::min(process_->settled_seq(), journal_.last_seq()));
  };
  process_.emplace(
      history::HistoryProcess::Dependencies{
          .config = config_,
          .program = deps.program,
          .overflow = deps.overflow,
          .state_directory = std::move(deps.state_directory),
          .loop = deps.loop,
          .journal = journal_,
          .tree = server_.head().tree(),
          .take_snapshot = snapshot_source(server_, std::move(initial)),
          .on_durable = on_durable,
          .has_xen = server_.lifecycle().has_xen()},
      *start);
  ending_ = {process(), journal_, config_.ha_store ? kHaEndingTimeout : kEndingTimeout};
  if (deps.sharing_socket)
    shared_.emplace(std::move(deps.sharing_socket), config_, deps.loop, journal_, *process_);
}

bool HistoryFeed::needs_update() const {
  return (process_ && process_->needs_tick()) || has_full_batch();
}

bool HistoryFeed::has_full_batch() const {
  const Seq records = journal_.last_seq() - batch_start_seq_;
  if (records == 0) return false;
  // A checkpoint reduces the byte count.
  const std::uint64_t bytes = journal_.bytes_since_checkpoint();
  return records >= kBatchRecords || bytes < batch_start_bytes_ ||
         bytes - batch_start_bytes_ >= kBatchBytes;
}

void HistoryFeed::update() {
  if (process_ && has_full_batch()) process_->end_deferral();
  batch_start_seq_ = journal_.last_seq();
  batch_start_bytes_ = journal_.bytes_since_checkpoint();
  if (process_) process_->tick();
  if (shared_) shared_->update();
}

bool HistoryFeed::awaits(Seq seq) const {
  return process_ && process_->is_progressing() && process_->durable_seq() < seq;
}

store::LossCause HistoryFeed::gap_cause() const {
  using enum store::LossCause;
  if (!process_) return config_.history_enabled ? kUnknown : kDisabled;
  if (is_suspended(*process_)) return kLowDiskSpace;
  return ending_.has_last_record() ? kDisabled : kUnknown;
}

ControlResult HistoryFeed::handle_command(ControlArgs args) {
  if (args.empty()) return tl::unexpected(protocol::ErrorCode::kInval);
  if (!process_) return "error " + encode_error({.message = "history is disabled in this daemon"});
  if (args.size() == 2 && args[0] == "status") {
    const auto command_id = parse_integer<std::uint64_t>(args[1]);
    if (!command_id) return tl::unexpected(protocol::ErrorCode::kInval);
    const std::string status =
        shared_ ? shared_->command_status(*command_id) : process_->command_status(*command_id);
    return status.substr(0, protocol::kMaxPayload - 1);
  }
  const std::vector<std::string> words(args.begin(), args.end());
  return std::to_string(shared_ ? shared_->add_command(words) : process_->add_command(words));
}

void HistoryFeed::relieve_backlog() {
  if (!process_) return;
  if (!process_->is_progressing()) server_.accounts().trim_history_backlog(journal_.last_seq());
  // Guests may be waiting for journal space, which is freed only once the history has the records.
  if (server_.accounts().journal_space_low()) process_->publish_soon();
  // Nobody must wait for the records of a suspended history, even if no checkpoint is due. The
  // journal may also be on the same full disk.
  if (is_suspended(*process_) &&
      (journal_.bytes() > config_.journal_max_bytes / 2 || server_.has_space_waiters() ||
       journal_.failing() || overflow_.bytes() != 0))
    journal_.history_done(journal_.durable_seq());
}

void HistoryFeed::release_checkpointed_records(Seq seq) {
  if (!process_) return journal_.history_done(seq);
  if (is_suspended(*process_)) return relieve_backlog();
  if (process_->durable_seq() < seq) process_->end_deferral();  // It alone holds the segments now.
  // A lagging history must never make writes fail, so records that it has not consumed in time are
  // discarded and become a single gap commit. The threshold for discarding is higher while the
  // history is making progress, because guests are then throttled to wait for it and only other
  // clients can fill the remaining space.
  const std::uint64_t max_bytes = config_.journal_max_bytes;
  const bool low_on_space =
      journal_.bytes() > (process_->is_progressing() ? max_bytes / 8 * 7 : max_bytes / 2);
  if (low_on_space && process_->durable_seq() < seq) {
    spdlog::error(
        "history is lagging (at #{} of #{}) and the journal is close to journal-max-size: "
        "discarding records up to #{}; the history will show a gap commit",
        process_->durable_seq(), journal_.last_seq(), seq);
    journal_.history_done(seq);
  }
}

}  // namespace vxs::daemon
