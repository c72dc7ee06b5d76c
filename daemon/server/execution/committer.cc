#include "daemon/server/execution/committer.hh"

#include <algorithm>
#include <cassert>
#include <optional>
#include <variant>

namespace vxs::daemon {

using protocol::ErrorCode;

namespace {

/// The estimated cost, in bytes, of writing one directory on a changed path to the history.
constexpr std::uint64_t kHistoryBytesPerDirectory = 32;

}  // namespace

Committer::Committer(transactions::Head& head, const Domains& domains, RecordLog& log,
                     Accounts& accounts, Delivery& delivery, NodeIndex* node_index, Clock& clock,
                     Observer& observer)
    : head_(head),
      domains_(domains),
      log_(log),
      accounts_(accounts),
      delivery_(delivery),
      node_index_(node_index),
      clock_(clock),
      observer_(observer) {}

store::CommitRecord Committer::new_commit(const store::Origin& origin,
                                          std::span<const store::Change> changes) {
  return {.seq = log_.next_seq(),
          .time_us = clock_.wall_us(),
          .origin = origin,
          .kind = store::CommitKind::kSingle,
          .tx_id = 0,
          .base_seq = 0,
          .changes = changes,
          .note = {}};
}

Result<void, ErrorCode> Committer::append(const store::Record& record, const Connection* payer) {
  if (journal_full_ && !std::holds_alternative<store::StateRecord>(record)) {
    return tl::unexpected(ErrorCode::kNospc);
  }
  const auto bytes = VXS_TRY(log_.append(record));
  if (payer != nullptr && payer->account)
    payer->account->record_write(add_to_backlog(record, bytes), log_.journal().bytes());
  return {};
}

std::uint64_t Committer::add_to_backlog(const store::Record& record, std::uint64_t bytes) {
  std::span<const store::Change> changes;
  if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
    changes = commit->changes;
  } else if (const auto* attempt = std::get_if<store::AttemptRecord>(&record)) {
    changes = attempt->changes;
  }
  for (const auto& change : changes) {
    bytes += kHistoryBytesPerDirectory;
    if (change.implicit) continue;  // its directories are counted with its descendant
    const auto depth = std::count(change.path.begin(), change.path.end(), '/');
    bytes += kHistoryBytesPerDirectory * static_cast<std::uint64_t>(depth);
  }
  accounts_.add_history_backlog(store::record_seq(record), bytes);
  return bytes;
}

void Committer::apply(const store::CommitRecord& record, transactions::Branch* branch) {
  // Determine the event paths first, because they depend on the old tree.
  const bool has_watches = delivery_.has_watches();
  const auto before = has_watches ? delivery_.collect_events(record.changes, branch) : std::nullopt;
  if (branch != nullptr) branch->release_trees();
  if (observer_.wants(logging::TraceSwitch::kTdb)) {
    for (const auto& change : record.changes) observer_.node_changed(record.seq, change);
  }
  const Connection* guest = delivery_.requesting_guest();
  Account* const payer = guest != nullptr ? guest->account.get() : nullptr;
  const std::size_t old_bytes = payer != nullptr ? head_.old_version_bytes() : 0;
  [[maybe_unused]] const bool applied =
      record.is_cleanup()
          ? head_.commit(record.changes, record.seq, domains_.store_domid())
          : head_.commit(record.changes, record.seq, record.origin.domid, record.origin.connection,
                         /*is_by_guest=*/guest != nullptr);
  assert(applied);  // the changes were evaluated on this version of the tree
  if (payer != nullptr && head_.old_version_bytes() > old_bytes)
    payer->add_superseded(head_.old_version_bytes() - old_bytes, record.seq);
  if (node_index_ != nullptr) node_index_->apply(record.changes);
  ++commit_count_;
  if (has_watches) delivery_.fire(record, before);
}

Result<void, ErrorCode> Committer::commit_daemon(std::span<const store::Change> changes,
                                                 std::string_view note, DomId dead_guest) {
  store::Origin origin{.domid = domains_.store_domid()};
  if (const Domain* const guest = domains_.find(dead_guest);
      guest != nullptr && guest->introduced) {
    origin = {
        .domid = dead_guest, .incarnation = guest->incarnation, .connection = guest->connection};
  }
  store::CommitRecord record = new_commit(origin, changes);
  record.kind = store::CommitKind::kDaemon;
  record.note = note;
  const auto bytes = VXS_TRY(log_.append(record));
  if (record.is_cleanup()) add_to_backlog(record, bytes);
  apply(record);
  return {};
}

Result<void, ErrorCode> Committer::record_start(std::string_view boot_id, std::uint64_t incarnation,
                                                std::string_view version,
                                                store::HistoryMark history) {
  return append(store::StartRecord{.seq = log_.next_seq(),
                                   .time_us = clock_.wall_us(),
                                   .boot_id = boot_id,
                                   .incarnation = incarnation,
                                   .version = version,
                                   .history = history},
                nullptr);
}

}  // namespace vxs::daemon
