// Server methods for start-up and periodic maintenance.
#include <algorithm>
#include <utility>

#include "daemon/server/server.hh"

namespace vxs::daemon {

void Server::begin_with(std::function<bool()> records) {
  beginning_ = std::move(records);
  record_beginning();
}

void Server::record_beginning() {
  if (beginning_ && beginning_()) beginning_ = nullptr;
}

void Server::recover(store::SystemState state, std::span<const DomainInfo> now,
                     const Lifecycle::AttachOwn& attach_own) {
  domains_.begin_with(std::move(state));
  lifecycle_.recover(now, attach_own);
  end_of_pass();
}

void Server::clean_up_dead_domains() {
  lifecycle_.clean_up_dead_domains();
  end_of_pass();
}

bool Server::tick() {
  if (log_.retry()) {
    // This must precede Lifecycle::retry(), which also appends records.
    record_beginning();
    (void)write_owed_records();
  }
  lifecycle_.retry();
  lifecycle_.refresh_handles_if_due();
  (void)lifecycle_.build_index();
  delivery_.backpressure().tick();
  wake();
  apply_pauses();
  return move_old_bases();
}

void Server::apply_pauses() {
  if (!accounts_.has_pauses_to_apply()) return;
  accounts_.apply_pauses([this](DomId domid, bool paused) { rings_.pause(domid, paused); });
}

std::optional<std::int64_t> Server::next_wake_us() const noexcept {
  const auto held = admission_.next_us();
  const auto credit = accounts_.next_us();
  if (held && credit) return std::min(*held, *credit);
  return held ? held : credit;
}

void Server::wake() { accounts_.advance(journal().bytes()); }

bool Server::move_old_bases() {
  if (branches_.size() == 0) return false;
  const std::int64_t now = clock_.monotonic_us();
  if (journal().safe_seq() == journal().last_seq()) return branches_.enforce(head_, now);
  // Rebase only onto a durable version, because replies to reads within a transaction are not held.
  RecordLog::Version version = log_.safe_version();
  return branches_.enforce(head_.at(std::move(version.tree), version.head_seq), now);
}

}  // namespace vxs::daemon
