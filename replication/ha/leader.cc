#include "replication/ha/leader.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vxs::replication {
namespace {

/// A leader resigns after this many TTLs in which it could not read any part of the journal.
constexpr int kMaxStalledTtls = 4;
/// Limit of the back-off after a host has failed to serve, unless the TTL is longer.
constexpr Time kMaxFailureBackoff = std::chrono::seconds(5);
/// The back-off starts again at one TTL if a host has not failed for this long.
constexpr Time kFailureMemory = std::chrono::minutes(1);
/// Limits how often the leadership moves if no member can reach any other.
constexpr Time kUnreachableMemory = std::chrono::minutes(10);
/// The approximate space in etcd for one revision of the leader key.
constexpr std::uint64_t kLeaderKeyCost = 400;

}  // namespace

Leader::Leader(Env& env, ReplicatorOptions replicator, Lineage witnessed, Seq local_seq)
    : Replicator(std::move(replicator)),
      env_(env),
      phase_(Standby{KeyPoller(options())}),
      local_{options().last_written, local_seq},
      witnessed_(std::move(witnessed)) {
  const std::optional<LeaderKey>& written = local_.last_written;
  if (!written) return;
  // The marker in the journal directory is saved more often than the lineage.
  const Lineage::Term own{written->term, written->id, written->seq};
  if (witnessed_ == Lineage()) witnessed_ = {.since = own.number, .terms = {own}};
  if (!witnessed_.terms.empty() && witnessed_.term() == own.number &&
      witnessed_.terms.back().id == own.id) {
    witnessed_.set_seq(std::max(witnessed_.seq(), own.seq));
  }
}

Action Leader::step(Time now) {
  if (is_exiting_ && can_resign()) start_resigning({});
  return std::visit([&](auto& phase) { return this->act(phase, now); }, phase_);
}

void Leader::on_read(Time sent_at, Time now, const Result<Page>& page) {
  has_just_committed_ = false;
  const bool is_membership = std::exchange(membership_.is_being_read, false);
  auto* const standby = std::get_if<Standby>(&phase_);
  auto* const restoring = std::get_if<Restoring>(&phase_);
  if (!page) {
    if (restoring != nullptr) restoring->restorer->reduce_page_size();
    if (standby == nullptr) return;
    standby->poller.record_failure();
    standby->step = Standby::Step::kPoll;
    if (is_membership) membership_.next_read = now;
  } else if (is_membership) {
    membership_.members = parse_members(*page);
    membership_.next_read = now + options().ttl;
  } else if (standby != nullptr) {
    if (standby->step == Standby::Step::kReadReports) return evaluate_reports(*standby, now, *page);
    evaluate_key(*standby, sent_at, now, *page);
  } else if (restoring != nullptr) {
    add_journal_page(*restoring, now, *page);
  } else if (std::holds_alternative<Listing>(phase_)) {
    resume(now, *page);
  } else if (auto* const serving = std::get_if<Serving>(&phase_)) {
    look_for_handover(*serving, now, *page);
  }
}

void Leader::on_committed(const Committed& committed) {
  if (std::holds_alternative<Suspending>(phase_)) {
    phase_ = Standby{KeyPoller(options())};
    return;
  }
  has_just_committed_ = true;
  if (committed.lineage) witnessed_ = *committed.lineage;
  witnessed_.set_seq(key().seq);
  witnessed_.revision = committed.revision;
  witness_members();
  const bool is_serving = key().state == LeaderKey::State::kServing;
  if (is_serving) local_.last_written = key();
  if (const auto* const acquiring = std::get_if<Acquiring>(&phase_)) {
    start_term(acquiring->owns_journal, committed.now);
  } else if (auto* const verifying = std::get_if<Verifying>(&phase_)) {
    phase_ = Installing{std::move(verifying->restored)};
  } else if (auto* const uploading = std::get_if<Uploading>(&phase_)) {
    uploading->upload.confirm(committed.sent_at);
    if (is_serving) phase_ = Serving{std::move(uploading->upload)};
  } else if (auto* const serving = std::get_if<Serving>(&phase_)) {
    serving->upload.confirm(committed.sent_at);
  } else if (auto* const resigning = std::get_if<Resigning>(&phase_)) {
    if (resigning->upload) resigning->upload->confirm(committed.sent_at);
  }
}

void Leader::on_guard_failed(const std::string& reason) {
  const bool was_suspending = std::holds_alternative<Suspending>(phase_);
  if (!was_suspending && !std::holds_alternative<Acquiring>(phase_))
    return interrupt(end_term(reason));
  phase_ = Standby{.poller = KeyPoller(options()), .has_failed_to_suspend = was_suspending};
}

// --- Membership --------------------------------------------------------------

Action Leader::request_members(Time now) {
  membership_.is_being_read = true;
  membership_.next_read = now + options().ttl;
  return members_request();
}

Result<std::string> Leader::own_address() const {
  const Member* const self = find_member(members(), options().host);
  if (self == nullptr) return rejected(not_a_member(options().host));
  if (!self->address.empty()) return self->address;
  return invalid(fmt::format("invalid value of {} in etcd: expected address=HOST[:PORT]",
                             member_key_name(options().host)));
}

/// Call this only when etcd has just been found intact, so that the list cannot be from a backup.
void Leader::witness_members() {
  if (std::ranges::equal(witnessed_.members, members(), {}, {}, &Member::name)) return;
  witnessed_.members.clear();
  for (const Member& member : members()) witnessed_.members.push_back(member.name);
}

// --- Loading the journal -----------------------------------------------------

void Leader::start_term(bool owns_journal, Time now) {
  obstacle_.clear();
  if (key().state == LeaderKey::State::kUploading) {
    phase_ = Uploading{JournalUpload(env_, options())};
  } else if (owns_journal) {
    phase_ = Listing{now};
  } else {
    phase_ = Restoring{std::make_unique<JournalRestorer>(env_, options().journal_dir + ".new",
                                                         journal_prefix(options().store)),
                       now};
  }
}

/// Returns `request`, unless a heartbeat is due or the reads have stalled.
Action Leader::read_journal(ReadRequest request, Time progress_at, Time now) {
  if (now - progress_at > kMaxStalledTtls * options().ttl) {
    give_up(now, fmt::format("cannot download the journal from etcd: no progress for {} ms",
                             (now - progress_at) / std::chrono::milliseconds(1)));
    return Wait{now};
  }
  if (now >= next_heartbeat() && !has_just_committed_) return send(next_key(key().state));
  return request;
}

Action Leader::act(Restoring& restoring, Time now) {
  // The pages are consistent, because only the holder of the key modifies the journal, and
  // Verifying confirms that this was us.
  return read_journal(restoring.restorer->next(), restoring.progress_at, now);
}

void Leader::add_journal_page(Restoring& restoring, Time now, const Page& page) {
  restoring.progress_at = now;
  const auto is_last = restoring.restorer->add_page(page);
  if (!is_last) return give_up(now, is_last.error().text());
  if (!*is_last) return;
  const Seq seq = restoring.restorer->result().seq;
  if (seq >= key().seq) {
    phase_ = Verifying{restoring.restorer->result()};
    return;
  }
  suspend_store(
      fmt::format("its journal ends at #{}, but the last leader committed #{}", seq, key().seq),
      key(), witnessed_, seq);
}

Action Leader::act(Verifying& /*verifying*/, Time /*now*/) { return send(next_key(key().state)); }

Action Leader::act(Installing& installing, Time /*now*/) {
  return Install{installing.restored.seq, installing.restored.files, installing.restored.bytes};
}

void Leader::on_installed() {
  local_.last_written.reset();
  JournalUpload upload(env_, options());
  upload.files().resume_from(std::get<Installing>(phase_).restored.extents);
  phase_ = Serving{std::move(upload)};
}

Action Leader::act(Listing& listing, Time now) {
  return read_journal(journal_keys_request(options().store), listing.since, now);
}

void Leader::resume(Time now, const Page& page) {
  JournalUpload upload(env_, options());
  if (const auto resumed = upload.files().resume_from(page.keys); !resumed)
    return give_up(now, resumed.error().text());
  phase_ = Serving{std::move(upload)};
}

Action Leader::act(Uploading& uploading, Time now) {
  Batch batch = *uploading.upload.next(now, true);
  if (!uploading.upload.error().empty()) return step_down_at_once(now, uploading.upload.error());
  if (batch.is_complete) return send_as_serving(std::move(batch), now);
  LeaderKey next = next_key(key().state, batch.seq);
  return send(std::move(next), std::move(batch));
}

// --- Serving -----------------------------------------------------------------

Action Leader::act(Serving& serving, Time now) {
  if (const auto address = own_address(); !address)
    return step_down_at_once(now, address.error().text());
  if (std::exchange(has_just_committed_, false) && is_active() && !serving.handover) {
    if (now >= membership_.next_read) return request_members(now);
    if (now >= serving.next_poll) {
      serving.next_poll = now + options().ttl / 3;
      return handover_and_reports_request(options().store);
    }
  }
  auto batch = serving.upload.next(now, !is_active() || now >= next_heartbeat());
  if (serving.upload.failing_for(now) > kMaxStalledTtls * options().ttl)
    return step_down_at_once(now, serving.upload.error());
  if (!batch) return serving.upload.wait(next_heartbeat());
  return send_as_serving(*std::move(batch), now);
}

/// The first such transaction of a term adds the term to the lineage. It also declares this host's
/// journal format, before the daemon can write in that format.
Action Leader::send_as_serving(Batch batch, Time now) {
  LeaderKey next = next_key(LeaderKey::State::kServing, batch.seq);
  next.journal_format = kJournalFormat;
  next.address = own_address().value_or("");
  // Heartbeats are free, because delaying the clients would not reduce their number.
  if (!batch.empty()) budget_.spend(ByteBudget::cost(batch) + kLeaderKeyCost, now);
  next.overdraft_ms =
      static_cast<std::uint32_t>(budget_.overdraft(now) / std::chrono::milliseconds(1));
  std::optional<Lineage> lineage;
  if (key().state != next.state) {
    lineage = witnessed_;
    lineage->add({next.term, next.id, next.seq});
  }
  return send(std::move(next), std::move(batch), std::move(lineage));
}

void Leader::look_for_handover(Serving& serving, Time now, const Page& page) const {
  std::string successor = parse_handover(page, key());
  const bool is_requested = !successor.empty();
  if (!is_requested) {
    std::vector<MemberReport> reports = parse_reports(page);
    std::erase_if(reports, [this](const MemberReport& report) {
      return find_member(members(), report.host) == nullptr;
    });
    successor = serving.reachability.find_successor(now, key(), reports);
  }
  if (!successor.empty()) serving.handover = Handover{std::move(successor), !is_requested};
}

void Leader::wake() noexcept {
  if (auto* const serving = std::get_if<Serving>(&phase_)) serving->upload.wake();
}

bool Leader::is_active() const noexcept {
  return std::holds_alternative<Serving>(phase_) && key().state == LeaderKey::State::kServing;
}

std::optional<Time> Leader::caught_up_at() const {
  const auto* const serving = std::get_if<Serving>(&phase_);
  return serving != nullptr ? serving->upload.caught_up_at() : std::nullopt;
}

std::optional<Handover> Leader::due_handover() const {
  const auto* const serving = std::get_if<Serving>(&phase_);
  return serving != nullptr ? serving->handover : std::nullopt;
}

// --- Ending a term -----------------------------------------------------------

void Leader::hand_over(Time now) {
  const std::optional<Handover> handover = due_handover();
  if (!handover) return;
  backoff_.failure.clear();
  // If the successor does not take over within a TTL, the other members have priority.
  backoff_.until = now + 2 * options().ttl;
  if (handover->is_unreachable) backoff_.unreachable_until = now + kUnreachableMemory;
  start_resigning(handover->successor);
}

void Leader::give_up(Time now, const std::string& reason) {
  if (!can_resign()) return;
  record_failure(now, reason);
  start_resigning({});
}

/// Uploading must finish first, because kResigned declares that the journal in etcd is complete.
bool Leader::can_resign() const noexcept {
  return std::holds_alternative<Restoring>(phase_) || std::holds_alternative<Verifying>(phase_) ||
         std::holds_alternative<Installing>(phase_) || std::holds_alternative<Listing>(phase_) ||
         std::holds_alternative<Serving>(phase_);
}

void Leader::start_resigning(std::string successor) {
  std::optional<JournalUpload> upload;
  if (auto* const serving = std::get_if<Serving>(&phase_)) upload = std::move(serving->upload);
  phase_ = Resigning{std::move(upload), std::move(successor)};
}

Action Leader::act(Resigning& resigning, Time now) {
  if (is_released(key().state)) {
    if (is_exiting_) return Exit{};
    return end_term(
        key().successor.empty()
            ? fmt::format("resigned as the leader of store '{}'", options().store)
            : fmt::format("handed store '{}' over to {}", options().store, key().successor));
  }
  Batch batch = resigning.upload ? *resigning.upload->next(now, true) : Batch();
  const bool is_last =
      !resigning.upload || batch.has_all_records || !resigning.upload->error().empty();
  LeaderKey next = next_key(is_last ? LeaderKey::State::kResigned : key().state, batch.seq);
  if (is_last) next.successor = resigning.successor;
  return send(std::move(next), std::move(batch));
}

void Leader::record_failure(Time now, const std::string& reason) {
  obstacle_ = backoff_.failure = reason;
  if (now - kFailureMemory > backoff_.until) backoff_.delay = {};
  backoff_.delay = std::max(options().ttl, std::min(2 * backoff_.delay, kMaxFailureBackoff));
  backoff_.until = now + backoff_.delay;
}

/// Leaves the key to expire. The state kResigned would declare that the journal is complete and
/// that the daemon has stopped.
StepDown Leader::step_down_at_once(Time now, const std::string& reason) {
  record_failure(now, reason);
  return end_term(fmt::format("resigned as the leader of store '{}'", options().store));
}

StepDown Leader::end_term(std::string reason) {
  // The journal may be the cause of a failure, or contain records that the new leader lacks.
  local_.may_resume = false;
  phase_ = Standby{KeyPoller(options())};
  return {std::move(reason)};
}

}  // namespace vxs::replication
