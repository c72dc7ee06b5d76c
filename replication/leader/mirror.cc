#include "replication/leader/mirror.hh"

#include <fmt/format.h>

#include <cassert>
#include <utility>

namespace vxs::replication {

Mirror::Mirror(Env& env, ReplicatorOptions replicator, MirrorBudget* budget)
    : Replicator(std::move(replicator)),
      env_(env),
      budget_(budget),
      last_written_(options().last_written),
      phase_(KeyPoller(options())) {}

void Mirror::queue_changes(Batch changes) {
  assert(!has_queued_changes());
  std::get<Mirroring>(phase_).queued = std::move(changes);
}

bool Mirror::has_queued_changes() const noexcept {
  const auto* const mirroring = std::get_if<Mirroring>(&phase_);
  return mirroring != nullptr && !mirroring->queued.empty();
}

std::optional<Time> Mirror::caught_up_at() const {
  const auto* const mirroring = std::get_if<Mirroring>(&phase_);
  if (mirroring == nullptr || !mirroring->upload) return std::nullopt;
  return mirroring->upload->caught_up_at();
}

Action Mirror::step(Time now) {
  if (const auto* const poller = std::get_if<KeyPoller>(&phase_))
    return is_exiting_ ? Exit{} : poller->next(now);
  if (std::holds_alternative<Listing>(phase_)) return journal_keys_request(options().store);
  auto& mirroring = std::get<Mirroring>(phase_);
  // Queued changes get their own transaction. Combined with a journal batch, they could exceed
  // etcd's limit of 128 operations per transaction.
  mirroring.is_sending_queued = has_queued_changes();
  if (mirroring.is_sending_queued) return send_changes(mirroring.queued, false);
  const bool is_due = is_exiting_ || now >= next_heartbeat();
  if (!mirroring.upload) return is_due ? send_changes({}, is_exiting_) : Wait{next_heartbeat()};
  auto batch = mirroring.upload->next(now, is_due);
  if (!batch) return mirroring.upload->wait(next_heartbeat());
  const bool is_last = is_exiting_ && (batch->has_all_records || batch->is_postponed);
  return send_changes(*std::move(batch), is_last);
}

Action Mirror::send_changes(Batch changes, bool is_last) {
  LeaderKey next =
      next_key(is_last ? LeaderKey::State::kStopped : LeaderKey::State::kMirroring, changes.seq);
  if (budget_ != nullptr) {
    next.journal_bytes = budget_->journal.used();
    next.vm_bytes = budget_->vms.used();
    next.is_throttled = budget_->is_throttled();
  }
  return send(std::move(next), std::move(changes));
}

void Mirror::on_read(Time sent_at, Time now, const Result<Page>& page) {
  Result<void> result;
  if (auto* const poller = std::get_if<KeyPoller>(&phase_)) {
    if (!page) return poller->record_failure();
    result = poller->update(sent_at, now, *page, /*expects_mirror=*/true);
    if (result) try_to_acquire(*poller);
  } else if (page) {
    result = start_mirroring().upload->files().resume_from(page->keys);
    if (!result) phase_ = Listing{};
  }
  if (!result) interrupt(Fail{result.error().text()});
}

void Mirror::try_to_acquire(const KeyPoller& poller) {
  observe(poller.state());
  const bool is_own = poller.is_term_of(last_written_);
  if (!poller.may_take_over(is_own)) {
    if (!poller.has_changed()) return;
    return interrupt(Fail{
        fmt::format("store '{}' is already being mirrored by {} (id {}): either two hosts have the "
                    "same name, or another vxenstored-replicate is running on this host",
                    options().store, latest_seen().host, latest_seen().id)});
  }
  const bool keeps_journal = is_own && !options().journal_dir.empty();
  LeaderKey first = next_term_key(LeaderKey::State::kMirroring);
  Batch changes;
  if (keeps_journal) {
    first.seq = latest_seen().seq;
  } else {
    changes.deleted_prefixes.push_back(journal_prefix(options().store));
  }
  send(std::move(first), std::move(changes));
  phase_ = Acquiring{keeps_journal};
}

Mirror::Mirroring& Mirror::start_mirroring() {
  last_written_ = key();
  std::optional<JournalUpload> upload;
  if (!options().journal_dir.empty()) upload.emplace(env_, options(), budget_);
  return phase_.emplace<Mirroring>(Mirroring{std::move(upload)});
}

void Mirror::on_committed(const Committed& committed) {
  if (auto* const mirroring = std::get_if<Mirroring>(&phase_)) {
    if (mirroring->is_sending_queued) mirroring->queued = {};
    if (mirroring->upload) mirroring->upload->confirm(committed.sent_at);
    if (is_released(key().state)) interrupt(Exit{});
  } else if (std::get<Acquiring>(phase_).keeps_journal) {
    phase_ = Listing{};
  } else {
    start_mirroring();
  }
}

void Mirror::on_guard_failed(const std::string& reason) {
  if (is_active()) interrupt(StepDown{reason});
  phase_ = KeyPoller(options());
}

}  // namespace vxs::replication
