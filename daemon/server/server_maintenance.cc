// Server methods for start-up and periodic maintenance.
#include <algorithm>
#include <utility>

#include "daemon/server/server.hh"

namespace vxs::daemon {

void Server::start(std::function<bool()> write_records) {
  startup_writer_ = std::move(write_records);
  write_startup_records();
}

void Server::write_startup_records() {
  if (startup_writer_ && startup_writer_()) startup_writer_ = nullptr;
}

void Server::recover(store::SystemState state, std::span<const DomainInfo> domain_list,
                     const Lifecycle::AttachHostRing& attach_store_ring) {
  domains_.restore(std::move(state));
  lifecycle_.recover(domain_list, attach_store_ring);
  end_iteration();
}

void Server::clean_up_dead_domains() {
  lifecycle_.clean_up_dead_domains();
  end_iteration();
}

bool Server::tick() {
  if (log_.retry()) {
    // This must precede Lifecycle::retry(), which also appends records.
    write_startup_records();
    (void)write_deferred_records();
  }
  lifecycle_.retry();
  lifecycle_.refresh_handles_if_due();
  (void)lifecycle_.build_index();
  delivery_.backpressure().tick();
  // Replenish the guests' credits and recompute their journal shares, so that apply_throttling()
  // can resume the guests that no longer need to wait.
  wake();
  apply_throttling();
  return rebase_old_transactions();
}

void Server::apply_throttling() {
  if (!accounts_.has_throttling_changes()) return;
  accounts_.apply_throttling(
      [this](DomId domid, bool throttled) { rings_.set_throttled(domid, throttled); });
}

std::optional<std::int64_t> Server::next_wake_us() const noexcept {
  const auto held_us = admission_.next_deadline_us();
  const auto credit_us = accounts_.next_deadline_us();
  if (held_us && credit_us) return std::min(*held_us, *credit_us);
  return held_us ? held_us : credit_us;
}

void Server::wake() { accounts_.advance(journal().bytes()); }

bool Server::rebase_old_transactions() {
  if (branches_.size() == 0) return false;
  const std::int64_t now = clock_.monotonic_us();
  if (journal().durable_seq() == journal().last_seq()) return branches_.enforce(head_, now);
  // Rebase only onto a durable version, because replies to reads within a transaction are not held.
  RecordLog::Version version = log_.durable_version();
  return branches_.enforce(head_.at_version(std::move(version.tree), version.head_seq), now);
}

}  // namespace vxs::daemon
