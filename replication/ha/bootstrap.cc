#include "replication/ha/bootstrap.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/state/seq_jump.hh"

namespace vxs::replication {

Bootstrap::Bootstrap(Env& env, ReplicatorOptions replicator, Seq seq,
                     std::optional<std::uint64_t> replace_term)
    : Replicator(std::move(replicator)),
      env_(env),
      seq_(seq),
      replace_term_(replace_term),
      phase_(KeyPoller(options())) {}

Action Bootstrap::step(Time now) {
  if (const auto* const poller = std::get_if<KeyPoller>(&phase_)) return poller->next(now);
  auto& upload = std::get<JournalUpload>(phase_);
  Batch batch = *upload.next(now, true);
  if (!upload.error().empty()) return Fail{upload.error()};
  LeaderKey next = next_key(
      batch.is_complete ? LeaderKey::State::kResigned : LeaderKey::State::kUploading, batch.seq);
  return send(std::move(next), std::move(batch));
}

void Bootstrap::on_read(Time sent_at, Time now, const Result<Page>& page) {
  auto& poller = std::get<KeyPoller>(phase_);
  if (!page) return poller.record_failure();
  auto result = poller.update(sent_at, now, *page, /*expects_agent=*/false);
  if (result) result = try_to_acquire(poller);
  if (!result) interrupt(Fail{result.error().text()});
}

Result<void> Bootstrap::try_to_acquire(const KeyPoller& poller) {
  observe(poller.state());
  const std::optional<LeaderKey>& previous = poller.state().key;
  if (previous && previous->term != replace_term_) {
    return rejected(fmt::format(
        "store '{}' already exists in etcd (host {}, #{}): use --replace {} to overwrite it",
        options().store, previous->host, previous->seq, previous->term));
  }
  if (!poller.may_take_over(false)) {
    if (!poller.has_changed()) return {};
    return rejected(
        fmt::format("{} is serving store '{}': stop vxenstored-ha.service on that host first",
                    previous->host, options().store));
  }
  LeaderKey first = next_term_key(LeaderKey::State::kUploading);
  first.seq = seq_;
  first.journal_format = kJournalFormat;
  Lineage lineage{.terms = {{first.term, first.id, seq_}}};
  // Creating a missing store must not supersede a newer state that the members have witnessed.
  if (previous) {
    lineage.generation = poller.state().lineage.generation + 1;
    lineage.min_seq = std::max(seq_, previous->seq) + store::kSeqJump;
  }
  send(std::move(first), {.deleted_prefixes = {journal_prefix(options().store)}, .puts = {}},
       std::move(lineage));
  return {};
}

void Bootstrap::on_committed(const Committed& committed) {
  if (!is_active()) phase_ = JournalUpload(env_, options());
  std::get<JournalUpload>(phase_).confirm(committed.sent_at);
  if (is_released(key().state)) interrupt(Exit{});
}

void Bootstrap::on_guard_failed(const std::string& reason) {
  // The next read reports the term to pass to --replace.
  if (is_active()) interrupt(StepDown{reason});
  phase_ = KeyPoller(options());
}

}  // namespace vxs::replication
