#include "daemon/history/shared_history.hh"

#include <algorithm>
#include <utility>

#include "store/state/seq_jump.hh"

namespace vxs::daemon::history {
namespace {

/// The journal grows to at most this size for the sake of copies, because etcd stores it and a new
/// leader must download it.
constexpr std::uint64_t kMaxBytesForCopies = 64U << 20U;

Seq journal_start(const store::Journal& journal) {
  Seq high = journal.durable_seq();
  // The search must not find the records before a jump.
  for (Seq low = high - std::min(high, store::kSeqJump / 2); low < high;) {
    const Seq middle = low + (high - low) / 2;
    if (journal.find_segment(middle + 1)) {
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  return high;
}

bool needs_oldest_segment(const store::Journal& journal, Seq copy) {
  const auto oldest = journal.find_segment(journal_start(journal) + 1);
  return oldest && copy < oldest->info.last_seq;
}

}  // namespace

SharedHistory::SharedHistory(Descriptor socket, const config::Config& config, EventLoop& loop,
                             store::Journal& journal, HistoryProcess& process)
    : config_(config),
      journal_(journal),
      process_(process),
      channel_(std::move(socket)),
      readable_(loop.readable(channel_.fd(), [this] { receive(); })) {
  process_.set_paused(true);
  readable_.enable();
}

void SharedHistory::receive() {
  if (const auto text = channel_.receive()) grant_ = client::HistoryGrant::parse(*text);
  if (!channel_.is_open()) readable_ = {};
  process_.set_shared_rules({grant_.rules.begin(), grant_.rules.end()});
  process_.set_paused(!grant_.may_write);
  process_.tick();
  if (grant_.awaited_seq > process_.durable_seq()) process_.publish_soon();
  update();
}

void SharedHistory::update() {
  const std::vector<std::string> configured = config_.redaction_rules();
  notice_.rules.configured = {configured.begin(), configured.end()};
  notice_.is_writing = grant_.may_write || process_.pid() != 0;
  collect_finished_commands();
  release_records();
  notice_.seq = process_.durable_seq();
  notice_.journal_start = journal_start(journal_);
  channel_.send(notice_.format());
}

void SharedHistory::release_records() {
  const std::uint64_t max_bytes = std::min(kMaxBytesForCopies, config_.journal_max_bytes / 2);
  const Seq written = std::min(process_.durable_seq(), journal_.last_seq());
  if (grant_.keeps_whole_journal && journal_.bytes() <= max_bytes) return;
  for (auto copy = grant_.copies.lower_bound(journal_start(journal_)); copy != grant_.copies.end();
       ++copy) {
    journal_.history_done(std::min(*copy, written));
    if (journal_.bytes() <= max_bytes || !needs_oldest_segment(journal_, *copy)) return;
  }
  journal_.history_done(written);
}

std::uint64_t SharedHistory::add_command(const std::vector<std::string>& args) {
  const std::uint64_t id = process_.add_command(args);
  pending_commands_[id] = args;
  return id;
}

void SharedHistory::collect_finished_commands() {
  for (; !pending_commands_.empty(); pending_commands_.erase(pending_commands_.begin())) {
    const auto& [id, args] = *pending_commands_.begin();
    const std::string status = process_.command_status(id);
    if (status == CommandQueue::kPending) return;
    if (status != CommandQueue::kDone) continue;
    notice_.command = id;
    if (args[0] == "redact") notice_.rules.added.insert(args.begin() + 1, args.end());
    // Several runs of `vxs redact` can overlap, and a drop does not name its rules.
    if (args[0] == "drop") notice_.rules.purged = notice_.rules.added;
  }
}

std::string SharedHistory::command_status(std::uint64_t id) const {
  std::string status = process_.command_status(id);
  if (status == CommandQueue::kDone && id > grant_.command) status = CommandQueue::kPending;
  return status;
}

}  // namespace vxs::daemon::history
