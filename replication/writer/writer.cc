#include "replication/writer/writer.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vxs::replication {
namespace {

using State = WriterKey::State;
using Role = WriterOptions::Role;

/// Length of the lease, in tenths of the TTL. The lease expires before another host can fail over,
/// even if the two clocks run at different rates.
constexpr int kGrantedTenths = 8;
/// A leader cannot send heartbeats while etcd is unavailable. Once etcd is back, it has at least
/// this long to send one.
constexpr Time kGrace = std::chrono::milliseconds(300);
/// Initial delay before retrying after an etcd error. It doubles with each error, up to a tenth of
/// the TTL.
constexpr Time kPause = std::chrono::milliseconds(5);

bool is_free(State state) { return state == State::kResigned || state == State::kStopped; }

}  // namespace

Writer::Writer(store::Env& env, WriterOptions options)
    : env_(env),
      options_(std::move(options)),
      key_name_(writer_key_name(options_.store)),
      journal_(journal_prefix(options_.store)),
      last_(options_.last),
      take_over_(options_.take_over),
      pause_(kPause) {
  for (const auto& known : {options_.last, options_.seen}) {
    if (known && std::pair(known->epoch, known->seq) > std::pair(highest_.epoch, highest_.seq)) {
      highest_ = *known;
    }
  }
}

Action Writer::next(Time now, const std::string& clock) {
  if (now < next_try_) return Wait{next_try_, {}};
  if (doubt_ == Doubt::kSend) return Commit{&transaction_};
  if (doubt_ == Doubt::kRead) return Read{.from = key_name_};
  if (resigning_ && phase_ <= Phase::kFencing && options_.role != Role::kPut) return End{};
  switch (phase_) {
    case Phase::kLooking:
      if (now < next_look_) return Wait{next_look_, {}};
      return leader_request(options_.store);
    case Phase::kFencing:
      return Fence{*other_};
    case Phase::kTaking:  // not reached: this phase always has a pending transaction
    case Phase::kRestoring:
      if (resigning_ || now >= next_beat()) return write(clock, {});
      return restore_->next();
    case Phase::kInstalling:
      return Install{restore_->result()};
    case Phase::kListing:
      return Read{.from = journal_, .to = end_of_prefix(journal_), .keys_only = true};
    case Phase::kWriting:
      return copy(now, clock);
    case Phase::kLost:
      return Stop{why_};
    case Phase::kRefusing:
      return Refuse{why_};
    case Phase::kEnded:
      break;
  }
  return End{};
}

/// Returns a Commit with new journal data or a heartbeat, or a Wait if neither is due.
Action Writer::copy(Time now, const std::string& clock) {
  const bool has_to_beat = resigning_ || now >= next_beat() || confirmed_.state != state();
  // Queued changes get their own transaction, because etcd accepts at most 128 operations.
  if (has_more() || (has_to_beat && !copier_)) return write(clock, {});
  if (!copier_) return Wait{next_beat(), {}};
  if (!has_to_beat && !woken_ && now < next_pass_)
    return Wait{std::min(next_pass_, next_beat()), {}};
  woken_ = false;
  auto batch = copier_->next();
  if (!batch && options_.role == Role::kPut) return Refuse{batch.error().what};
  if (!batch) {
    next_pass_ = now + options_.interval;
    if (!has_to_beat) return Wait{next_beat(), batch.error().what};
    return write(clock, {});
  }
  if (batch->empty() && !has_to_beat) {
    next_pass_ = next_beat();
    complete_at_ = now;
    return Wait{next_beat(), {}};
  }
  return write(clock, *std::move(batch));
}

Action Writer::write(const std::string& clock, std::optional<Batch> batch) {
  written_ = confirmed_;
  written_.time = clock;
  ++written_.beat;
  written_.state = state();
  has_batch_ = batch.has_value();
  has_all_records_ = batch && batch->has_all_records;
  transaction_ = {.guard = key_name_, .guard_revision = revision_, .removed = {}, .puts = {}};
  if (batch) {
    // A batch may not cover the whole journal, so its `seq` can be lower than the previous one.
    // etcd still has those records.
    written_.seq = std::max(written_.seq, batch->seq);
    const bool is_enough =
        options_.role == Role::kPut ? batch->is_complete : batch->has_all_records;
    if (resigning_ && !is_enough) written_.state = confirmed_.state;
    transaction_.removed = std::move(batch->removed);
    transaction_.puts = std::move(batch->puts);
  } else if (has_more()) {
    // Do not resign yet: the journal's last records may still have to be uploaded.
    written_.state = confirmed_.state;
    transaction_.removed = more_.removed;
    transaction_.puts = more_.puts;
    sends_more_ = true;
  }
  transaction_.puts.push_back({key_name_, to_text(written_)});
  first_sent_.reset();
  doubt_ = Doubt::kSend;
  return Commit{&transaction_};
}

void Writer::answer(Time sent, Time now, const Committed& committed) {
  if (!first_sent_) first_sent_ = sent;
  if (committed.outcome == Committed::Outcome::kDone) return done(sent, committed.revision);
  doubt_ = Doubt::kRead;
  next_try_ = now;
}

void Writer::answer(Time sent, Time now, const tl::expected<Page, std::string>& page) {
  if (!page) {
    was_blind_ = true;
    if (restore_) restore_->missed();
    pause(now);
    return;
  }
  if (doubt_ != Doubt::kNone) return resolve(sent, now, *page);
  if (phase_ == Phase::kLooking) return consider(sent, now, *page);
  if (phase_ == Phase::kRestoring) {
    const auto is_last = restore_->take(*page);
    if (!is_last) return refuse(is_last.error());
    if (*is_last) check_restored();
  } else if (phase_ == Phase::kListing) {
    copier_.emplace(env_, options_.journal_dir, journal_);
    if (const auto adopted = copier_->adopt(page->keys); !adopted) return refuse(adopted.error());
    phase_ = Phase::kWriting;
  }
}

/// Determines from the leader key whether a rejected or unanswered transaction was committed.
void Writer::resolve(Time sent, Time now, const Page& page) {
  const KeyValue* const key = page.keys.empty() ? nullptr : &page.keys.front();
  if (key != nullptr && key->value == transaction_.puts.back().value) {
    return done(*first_sent_, key->revision);
  }
  if ((key == nullptr ? 0 : key->revision) == transaction_.guard_revision) {
    // The key is unchanged, but the transaction may still be in flight. Resending is safe: only one
    // of the two can pass the guard, and both write the same value.
    doubt_ = Doubt::kSend;
    pause(now);
    return;
  }
  doubt_ = Doubt::kNone;
  if (phase_ == Phase::kTaking) {
    phase_ = Phase::kLooking;
    return consider(sent, now, page);
  }
  const auto other = key == nullptr ? std::nullopt : parse_writer_key(key->value);
  why_ = other
             ? fmt::format("lost leadership: {} is now the leader of store '{}' (term {})",
                           other->host, options_.store, other->epoch)
             : fmt::format(
                   "lost leadership: the leader key of store '{}' is missing from etcd or invalid",
                   options_.store);
  phase_ = Phase::kLost;
}

void Writer::pause(Time now) {
  next_try_ = now + pause_;
  pause_ = std::min(2 * pause_, options_.ttl / 10);
}

void Writer::done(Time sent, std::int64_t revision) {
  doubt_ = Doubt::kNone;
  pause_ = kPause;
  revision_ = revision;
  confirmed_ = highest_ = written_;
  confirmed_at_ = sent;
  if (std::exchange(sends_more_, false)) more_ = {};
  if (is_free(confirmed_.state)) {
    phase_ = Phase::kEnded;
  } else if (phase_ == Phase::kTaking) {
    enter();
  } else if (phase_ == Phase::kWriting && has_batch_) {
    copier_->confirm();
    if (has_all_records_) complete_at_ = sent;
    next_pass_ = copier_->is_complete() ? sent + options_.interval : sent;
  }
}

/// Selects the next phase after this host has acquired the leader key.
void Writer::enter() {
  next_pass_ = confirmed_at_;
  if (is_own_) {
    phase_ = Phase::kListing;
  } else if (options_.role == Role::kServe) {
    restore_.emplace(env_, options_.journal_dir + ".new", journal_);
    phase_ = Phase::kRestoring;
  } else {
    if (!options_.journal_dir.empty()) copier_.emplace(env_, options_.journal_dir, journal_);
    phase_ = Phase::kWriting;
  }
}

void Writer::check_restored() {
  if (restore_->result().seq < confirmed_.seq) {
    return refuse(fmt::format(
        "cannot restore store '{}': its journal in etcd ends at #{}, but the last leader committed "
        "#{}. Its keys were modified externally; the local journal is unchanged",
        options_.store, restore_->result().seq, confirmed_.seq));
  }
  phase_ = Phase::kInstalling;
}

void Writer::consider(Time sent, Time now, const Page& page) {
  const auto leader = parse_leader_reply(options_.store, page);
  if (!leader) return refuse(leader.error());
  const std::optional<WriterKey>& key = *leader;
  const std::int64_t revision = key ? page.keys.front().revision : 0;
  const bool is_first = revision_ < 0, has_changed = revision != revision_;
  if (has_changed) unchanged_since_ = now;
  // The current leader may be configured with a longer TTL than ours.
  const Time ttl = std::max<Time>(options_.ttl, std::chrono::milliseconds(key ? key->ttl_ms : 0));
  if (was_blind_) unchanged_since_ = std::max(unchanged_since_, now - ttl + kGrace);
  was_blind_ = false;
  revision_ = revision;
  other_ = key;
  next_look_ = now + options_.ttl / 10;
  if (auto may = may_take(key); !may) return refuse(std::move(may.error()));
  is_own_ = options_.role != Role::kPut && key && last_ && key->id == last_->id &&
            key->epoch == last_->epoch;
  if (key && key->epoch >= highest_.epoch) highest_ = *key;
  if (!key || is_own_ || is_free(key->state) || take_over_) return take();
  if (options_.role == Role::kCopy && has_changed && !is_first) {
    return refuse(
        fmt::format("store '{}' is already being mirrored by {} (id {}): either two hosts have the "
                    "same name, or another vxenstored-replicate is running on this host",
                    options_.store, key->host, key->id));
  }
  if (options_.role == Role::kPut && has_changed && !is_first) {
    return refuse(
        fmt::format("{} is serving store '{}': stop vxenstored-ha.service on that host first",
                    key->host, options_.store));
  }
  if (sent - unchanged_since_ >= ttl) phase_ = Phase::kFencing;
}

/// Returns an error if this host must not become the leader, whether or not the current leader is
/// alive.
tl::expected<void, std::string> Writer::may_take(const std::optional<WriterKey>& key) const {
  const bool is_shared = options_.role != Role::kCopy;
  if (key && is_copy(key->state) == is_shared) {
    return tl::unexpected(
        fmt::format("store '{}' already exists in etcd as {}: choose another name", options_.store,
                    is_shared ? "a host's mirror" : "an HA store"));
  }
  if (!is_shared) return {};
  if (options_.role == Role::kPut) {
    if (!key || key->epoch == options_.replaced_epoch) return {};
    return tl::unexpected(fmt::format(
        "store '{}' already exists in etcd (host {}, #{}): use --replace {} to overwrite it",
        options_.store, key->host, key->seq, key->epoch));
  }
  if (!key && (options_.local_seq > 0 || highest_.epoch > 0)) {
    const Seq seq = std::max(options_.local_seq, highest_.seq);
    const bool is_here = options_.local_seq > 0 || highest_.host == options_.host;
    const std::string owner = is_here ? "this host has records" : highest_.host + " had records";
    const std::string place = is_here ? "on this host" : "on " + highest_.host;
    return tl::unexpected(fmt::format(
        "store '{0}' is missing from etcd, but {1} up to #{2}: run `vxs fleet bootstrap {0} "
        "--journal-dir {3}` {4} to upload them. To start with an empty store instead, remove that "
        "directory and the file `last-leader` in the state directory on every host",
        options_.store, owner, seq, options_.journal_dir, place));
  }
  const bool is_older = key && (key->epoch < highest_.epoch ||
                                (key->epoch == highest_.epoch && key->seq < highest_.seq));
  if (!is_older) return {};
  return tl::unexpected(
      fmt::format("etcd has term {} and #{} for store '{}', but this host has seen term {} and "
                  "#{}: etcd was probably restored from a backup. Run `vxs fleet bootstrap {} "
                  "--replace {} --journal-dir {}` to upload this host's journal",
                  key->epoch, key->seq, options_.store, highest_.epoch, highest_.seq,
                  options_.store, key->epoch, options_.journal_dir));
}

void Writer::take() {
  const bool keeps_copy = is_own_ || options_.role == Role::kServe;
  take_over_ = false;
  phase_ = Phase::kTaking;
  written_ = {.host = options_.host,
              .id = options_.id,
              .epoch = std::max(other_ ? other_->epoch : 0, highest_.epoch) + 1,
              .beat = 1,
              .seq = keeps_copy && other_ ? other_->seq : 0,
              .state = options_.role == Role::kCopy ? State::kCopying : State::kRestoring,
              .time = other_ ? other_->time : std::string()};
  if (options_.role != Role::kCopy) {
    written_.ttl_ms = static_cast<std::uint64_t>(options_.ttl / std::chrono::milliseconds(1));
  }
  // Record the final sequence number now. If the upload is interrupted, check_restored() then
  // prevents any host from serving the partial journal.
  if (options_.role == Role::kPut) written_.seq = options_.local_seq;
  transaction_ = {.guard = key_name_, .guard_revision = revision_, .removed = {}, .puts = {}};
  if (!keeps_copy) transaction_.removed.push_back(journal_);
  transaction_.puts.push_back({key_name_, to_text(written_)});
  first_sent_.reset();
  doubt_ = Doubt::kSend;
}

void Writer::fenced(Time now, bool ok) {
  if (ok) return take();
  phase_ = Phase::kLooking;
  next_look_ = now + options_.ttl;
}

void Writer::installed() {
  copier_.emplace(env_, options_.journal_dir, journal_);
  copier_->adopt(restore_->result().extents);
  phase_ = Phase::kWriting;
}

void Writer::stopped() {
  phase_ = Phase::kLooking;
  complete_at_.reset();
  more_ = {};
  sends_more_ = false;
  revision_ = -1;
  next_look_ = Time::min();
  // A mirror can resume where it stopped. The journal of an HA store may contain records that the
  // new leader does not have, so it must be restored from etcd.
  last_ = options_.role == Role::kCopy ? std::optional(confirmed_) : std::nullopt;
}

void Writer::abandon() noexcept {
  doubt_ = Doubt::kNone;
  next_try_ = Time::min();
  phase_ = Phase::kEnded;
}

void Writer::refuse(std::string why) {
  phase_ = Phase::kRefusing;
  why_ = std::move(why);
}

Grant Writer::grant() const {
  return {confirmed_.seq, confirmed_at_ + options_.ttl * kGrantedTenths / 10};
}

WriterKey::State Writer::state() const noexcept {
  if (options_.role == Role::kCopy) return resigning_ ? State::kStopped : State::kCopying;
  if (resigning_) return State::kResigned;
  return phase_ == Phase::kWriting ? State::kServing : State::kRestoring;
}

}  // namespace vxs::replication
