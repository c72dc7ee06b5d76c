#include "store/journal/recovery/recovery.hh"

#include <algorithm>
#include <utility>

#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/recovery/segment_scan.hh"
#include "store/journal/unreadable.hh"

namespace vxs::store {
namespace {

using State = FoundSegment::State;

}  // namespace

Recovery::Recovery(Env& env, const JournalOptions& options, PermTable& perms, Tree& tree,
                   RecoveryReport& report, const ReplayHook& replay)
    : env_(env),
      options_(options),
      tree_(tree),
      initial_tree_(tree),
      perms_(perms),
      report_(report),
      hook_(replay),
      decoder_(perms) {}

bool Recovery::same_boot(const SegmentIdentity& identity) const noexcept {
  return identity.boot_id == options_.boot_id;
}

std::string Recovery::checkpoint_path(Seq checkpoint) const {
  return options_.directory + "/" + checkpoint_name(checkpoint);
}

void Recovery::set_damage(const std::string& path, std::uint64_t offset,
                          const std::string& problem) {
  if (damage_) return;
  Error error;
  error.kind = Error::Kind::kDamaged;
  error.message = path + " at byte " + std::to_string(offset) + ": " + problem +
                  "; the state can only be recovered up to #" + std::to_string(next_seq_ - 1) +
                  " (no files were modified)";
  error.hint = "run 'vxs fsck' for details";
  damage_ = std::move(error);
}

Result<void> Recovery::run() {
  journal_scan_ = VXS_TRY(scan_journal_directory(env_, options_.directory));
  plans_.resize(journal_scan_.segments.size());
  for (std::size_t i = 0; i < journal_scan_.segments.size(); ++i) {
    const FoundSegment& segment = journal_scan_.segments[i];
    if (segment.state == State::kUnsupportedVersion) {
      return unsupported_format(segment.path, "unsupported journal format version " +
                                                  std::to_string(segment.identity.version) +
                                                  " (expected " + std::to_string(kJournalVersion) +
                                                  ")");
    }
    plans_[i].valid_bytes = segment.file_bytes;
    if (segment.state == State::kActive) {
      report_.start_count = std::max(report_.start_count, segment.identity.incarnation);
    }
  }
  compute_seq_limits();
  VXS_TRY(load_newest_checkpoint());
  detect_other_boot();
  if (options_.reset_above != 0 || (report_.from_other_boot && !options_.restore_on_reboot)) {
    tree_ = initial_tree_;
    report_.system = {};
    starts_empty_ = true;
    find_highest_seq();
    return {};
  }
  auto replayed = replay();
  if (replayed && stop_before_ != kNoLimit) {
    // A record failed to apply and may be partly applied. Start again and stop before that record.
    tree_ = initial_tree_;
    report_.system = {};
    report_.records_replayed = 0;
    VXS_TRY(load_newest_checkpoint());
    replayed = replay();
  }
  if (!replayed) return replayed;
  last_seq_ = next_seq_ - 1;
  report_.last_seq = last_seq_;
  if (!bad_checkpoints_.empty() && *bad_checkpoints_.rbegin() > last_seq_) {
    set_damage(checkpoint_path(*bad_checkpoints_.rbegin()), 0,
               "the checkpoint is damaged, and the records needed to rebuild it are missing");
  }
  report_.is_fresh = last_seq_ == 0 && !damage_;
  const bool rings_are_stale =
      report_.from_other_boot || damage_ || last_seq_ != report_.checkpoint_seq;
  if (!rings_are_stale) report_.rings = std::move(rings_);
  return {};
}

void Recovery::compute_seq_limits() {
  seq_limits_.assign(journal_scan_.segments.size(), kNoLimit);
  Seq limit = kNoLimit;
  for (std::size_t i = journal_scan_.segments.size(); i-- > 0;) {
    const FoundSegment& segment = journal_scan_.segments[i];
    seq_limits_[i] = limit;
    if (segment.state == State::kActive) limit = std::min(limit, segment.opening.continues_from);
  }
  for (std::size_t i = journal_scan_.segments.size(); i-- > 0;) {
    const FoundSegment& segment = journal_scan_.segments[i];
    if (segment.state != State::kActive || !segment.opening.starts_empty) continue;
    base_segment_ = i;
    base_seq_ = segment.opening.first_seq;
    break;
  }
}

Result<void> Recovery::load_newest_checkpoint() {
  next_seq_ = base_seq_;
  for (std::size_t i = journal_scan_.checkpoints.size(); i-- > 0;) {
    const Seq seq = journal_scan_.checkpoints[i];
    if (seq < base_seq_) break;  // Predates the last state reset.
    if (seq >= stop_before_) continue;
    auto meta = load_checkpoint(env_, checkpoint_path(seq), perms_, tree_, report_.system);
    if (meta) {
      next_seq_ = seq + 1;
      report_.checkpoint_seq = seq;
      report_.is_imported = meta->is_imported;
      report_.start_count = std::max(report_.start_count, meta->start_count);
      report_.last_connection = std::max(report_.last_connection, meta->last_connection);
      report_.history = meta->history;
      rings_ = std::move(meta->rings);
      report_.from_other_boot = meta->boot_id != options_.boot_id;
      return {};
    }
    if (meta.error().kind != Error::Kind::kDamaged) return tl::unexpected(meta.error());
    bad_checkpoints_.insert(seq);
    report_.notes.push_back(meta.error().message +
                            "; replaying the journal from an older state instead");
  }
  return {};
}

Seq Recovery::previous_checkpoint() const noexcept {
  Seq previous = 0;
  for (const Seq seq : journal_scan_.checkpoints) {
    if (seq >= base_seq_ && seq < checkpoint_seq()) previous = seq;
  }
  return previous;
}

void Recovery::detect_other_boot() {
  for (std::size_t i = journal_scan_.segments.size(); i-- > 0;) {
    if (journal_scan_.segments[i].state != State::kActive) continue;
    report_.from_other_boot = !same_boot(journal_scan_.segments[i].identity);
    break;
  }
}

// Used when the existing state is discarded. Scans the segments only for their sequence numbers and
// counters, so that new ones can continue from there.
void Recovery::find_highest_seq() {
  if (!journal_scan_.checkpoints.empty()) last_seq_ = journal_scan_.checkpoints.back();
  for (std::size_t i = 0; i < journal_scan_.segments.size(); ++i) {
    const FoundSegment& segment = journal_scan_.segments[i];
    if (segment.state != State::kActive) continue;
    Seq last_read = segment.opening.first_seq - 1;
    std::uint64_t valid_bytes = segment.file_bytes;
    if (auto file = read_tolerating_errors(env_, segment.path)) {
      SegmentScan scan(*file, segment.identity, segment.opening.first_seq,
                       same_boot(segment.identity));
      while (scan.next() == SegmentScan::Step::kRecord) {
        last_read = scan.frame().seq;
        const Frame& frame = scan.frame();
        if (auto record = decoder_.decode(frame.seq, frame.type, frame.payload))
          update_report(**record);
      }
      valid_bytes = scan.offset();
    }
    plans_[i].last_seq = std::min(last_read, seq_limits_[i]);
    plans_[i].valid_bytes = valid_bytes;
    last_seq_ = std::max(last_seq_, last_read);
  }
  report_.checkpoint_seq = 0;
  report_.is_imported = false;
  report_.is_fresh = false;
  if (options_.reset_above != 0) {  // The caller requested the reset, so no note is needed.
    last_seq_ = std::max(last_seq_, options_.reset_above);
    return;
  }
  report_.notes.push_back(
      "the state from a previous boot was not restored and is kept only in the history; sequence "
      "numbers continue after #" +
      std::to_string(last_seq_));
}

Result<void> Recovery::replay() {
  replayed_bytes_ = 0;
  report_.segments_replayed = 0;
  for (std::size_t i = 0; i < journal_scan_.segments.size(); ++i) {
    const FoundSegment& segment = journal_scan_.segments[i];
    if (segment.state == State::kUnused) continue;
    plans_[i].last_seq = seq_limits_[i];
    const bool covered = seq_limits_[i] != kNoLimit && seq_limits_[i] < next_seq_;
    if (i < base_segment_ || covered) continue;
    if (segment.state == State::kBad) {
      set_damage(segment.path, 0, "the segment header is damaged");
      return {};
    }
    if (segment.opening.first_seq > next_seq_) {
      set_damage(segment.path, 0,
                 "the segment starts at #" + std::to_string(segment.opening.first_seq) +
                     ", but record #" + std::to_string(next_seq_) + " is missing");
      return {};
    }
    ++report_.segments_replayed;  // Excludes segments that are kept only for the history.
    auto should_continue = VXS_TRY(replay_segment(i));
    if (!should_continue) return {};
  }
  return {};
}

// For a segment of this boot, reads only up to the published length. The remainder, up to 16 MiB,
// is unused.
Result<std::string> Recovery::read_segment(const FoundSegment& segment) const {
  const bool bounded = same_boot(segment.identity) &&
                       segment.published_length >= kSegmentHeaderBytes &&
                       segment.published_length < segment.file_bytes;
  return read_tolerating_errors(env_, segment.path,
                                bounded ? segment.published_length : segment.file_bytes);
}

Result<bool> Recovery::replay_segment(std::size_t index) {
  const FoundSegment& segment = journal_scan_.segments[index];
  auto file = VXS_TRY(read_segment(segment));
  if (segment.opening_inferred) {
    report_.notes.push_back(
        segment.path + ": the opening block is unreadable; reconstructed it from the first record");
  }
  SegmentScan scan(file, segment.identity, segment.opening.first_seq, same_boot(segment.identity));
  Seq last_read = segment.opening.first_seq - 1;
  for (;;) {
    const std::uint64_t frame_offset = scan.offset();
    const SegmentScan::Step step = scan.next();
    if (step == SegmentScan::Step::kRecord && scan.frame().seq <= seq_limits_[index]) {
      auto replayed = VXS_TRY(replay_frame(segment, scan.frame(), frame_offset));
      if (!replayed && scan.frame().seq > seq_limits_[index]) {  // refused by the hook
        plans_[index].valid_bytes = file.size();  // the next segment marks the rest as abandoned
        plans_[index].last_seq = last_read;
        return true;
      }
      if (!replayed) return false;
      last_read = scan.frame().seq;
      plans_[index].valid_bytes = scan.offset();
      continue;
    }
    plans_[index].last_seq = last_read;
    if (step == SegmentScan::Step::kRecord) {
      plans_[index].valid_bytes = frame_offset;  // The remaining records were abandoned.
      return true;
    }
    if (last_read == segment.opening.first_seq - 1) plans_[index].valid_bytes = kSegmentHeaderBytes;
    return handle_segment_end(index, scan, step);
  }
}

// Handles the end of a segment's readable records by recording damage or truncating the log if
// necessary. Returns true if the replay continues with the next segment.
bool Recovery::handle_segment_end(std::size_t index, const SegmentScan& scan,
                                  SegmentScan::Step step) {
  const Seq last_read = plans_[index].last_seq;
  const FoundSegment& segment = journal_scan_.segments[index];
  const bool is_last =
      seq_limits_[index] == kNoLimit &&
      std::none_of(journal_scan_.segments.begin() + static_cast<std::ptrdiff_t>(index) + 1,
                   journal_scan_.segments.end(),
                   [](const FoundSegment& s) { return s.state == State::kBad; });
  if (seq_limits_[index] != kNoLimit && last_read >= seq_limits_[index]) {
    return true;  // Any corruption is in the abandoned tail.
  }
  const bool clean = step == SegmentScan::Step::kEnd;
  if (clean && seq_limits_[index] == kNoLimit) return true;
  // If a clean end is followed by an unreadable segment, the missing records are in the unreadable
  // segment. Continue, so that the problem is reported there.
  if (clean && index + 1 < journal_scan_.segments.size() &&
      journal_scan_.segments[index + 1].state == State::kBad) {
    return true;
  }
  if (step != SegmentScan::Step::kTorn || !is_last) {
    set_damage(segment.path, scan.offset(),
               clean ? "the segment ends at #" + std::to_string(last_read) +
                           ", but a later segment continues from #" +
                           std::to_string(seq_limits_[index])
                     : scan.reason());
    return false;
  }
  report_.bytes_truncated = segment.file_bytes - std::min(segment.file_bytes, scan.offset());
  report_.notes.push_back(segment.path + " at byte " + std::to_string(scan.offset()) + ": " +
                          scan.reason() + "; journal truncated after #" +
                          std::to_string(last_read));
  return false;
}

Result<bool> Recovery::replay_frame(const FoundSegment& segment, const Frame& frame,
                                    std::uint64_t offset) {
  if (frame.seq < next_seq_) return true;  // Covered by the checkpoint.
  if (frame.seq >= stop_before_) {
    set_damage(segment.path, offset, "the record is inconsistent with the state");
    return false;
  }
  auto record = decoder_.decode(frame.seq, frame.type, frame.payload);
  if (record) {
    const bool report_to_hook =
        hook_.from && frame.seq > *hook_.from && frame.seq > highest_applied_;
    if (report_to_hook && !hook_allows(**record)) {
      for (Seq& limit : seq_limits_) limit = std::min(limit, frame.seq - 1);
      return false;
    }
    const bool is_commit = std::holds_alternative<CommitRecord>(**record);
    std::optional<Tree> before;
    if (report_to_hook && hook_.on_record && is_commit) before = tree_;
    const bool was_introduced = report_to_hook && is_domain_introduced(**record);
    if (!apply(**record)) {
      stop_before_ = frame.seq;
      return false;
    }
    ++report_.records_replayed;
    if (report_to_hook) {
      record_executed_request(**record);
      if (hook_.on_record && (is_commit || std::holds_alternative<StateRecord>(**record))) {
        hook_.on_record(
            {**record, before ? *before : tree_, tree_, report_.system, was_introduced});
      }
    }
    highest_applied_ = std::max(highest_applied_, frame.seq);
  } else if (record.error() == RecordDecoder::Failure::kMalformed) {
    set_damage(segment.path, offset, "the record cannot be decoded");
    return false;
  } else if ((frame.flags & kFrameMaySkip) == 0) {
    return unsupported_format(segment.path, "record #" + std::to_string(frame.seq) +
                                                " has unsupported type " +
                                                std::to_string(frame.type));
  }
  replayed_bytes_ += frame.bytes;
  ++next_seq_;
  return true;
}

bool Recovery::apply(const Record& record) {
  update_report(record);
  if (const auto* state = std::get_if<StateRecord>(&record)) {
    return report_.system.apply(state->change);
  }
  const auto* commit = std::get_if<CommitRecord>(&record);
  if (commit == nullptr) return true;
  for (std::span<const Change> remaining = commit->changes; !remaining.empty();) {
    if (!tree_.apply_run(pop_run(remaining), commit->seq)) return false;
  }
  return true;
}

void Recovery::update_report(const Record& record) {
  const Origin* origin = nullptr;
  if (const auto* start = std::get_if<StartRecord>(&record)) {
    report_.start_count = std::max(report_.start_count, start->incarnation);
    report_.history = start->history;
  } else if (const auto* attempt = std::get_if<AttemptRecord>(&record)) {
    origin = &attempt->origin;
  } else if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    origin = &commit->origin;
  } else if (const auto* state = std::get_if<StateRecord>(&record)) {
    update_report(*state);
  }
  if (origin != nullptr) {
    report_.last_connection = std::max(report_.last_connection, origin->connection);
  }
}

void Recovery::update_report(const StateRecord& record) {
  ConnectionId connection = 0;
  if (const auto* watch = std::get_if<WatchAdded>(&record.change)) connection = watch->connection;
  if (const auto* reset = std::get_if<ConnectionReset>(&record.change)) {
    connection = reset->connection;
  }
  if (const auto* introduced = std::get_if<DomainIntroduced>(&record.change)) {
    connection = introduced->connection;
  }
  connection = std::max(connection, record.request.connection);
  report_.last_connection = std::max(report_.last_connection, connection);
}

bool Recovery::hook_allows(const Record& record) const {
  RequestId request;
  if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    request = {commit->origin.connection, commit->origin.ordinal};
  } else if (const auto* state = std::get_if<StateRecord>(&record)) {
    request = state->request;
  }
  return request.connection == 0 || !hook_.may_apply || hook_.may_apply(request);
}

void Recovery::record_executed_request(const Record& record) {
  RequestId request;
  ExecutedRequest executed{.seq = record_seq(record)};
  if (const auto* commit = std::get_if<CommitRecord>(&record)) {
    request = {commit->origin.connection, commit->origin.ordinal};
    executed.tx_id = commit->tx_id;
  } else if (const auto* attempt = std::get_if<AttemptRecord>(&record)) {
    request = {attempt->origin.connection, attempt->origin.ordinal};
    executed.tx_id = attempt->tx_id;
    if (attempt->outcome == AttemptOutcome::kConflict) executed.error = protocol::ErrorCode::kAgain;
    if (attempt->outcome == AttemptOutcome::kRefused) executed.error = attempt->error;
  } else if (const auto* state = std::get_if<StateRecord>(&record)) {
    request = state->request;
  }
  if (request.connection == 0 || request.ordinal == 0) return;
  executed.ordinal = request.ordinal;
  ExecutedRequest& newest = report_.executed_requests[request.connection];
  if (executed.ordinal >= newest.ordinal) newest = executed;
}

/// Returns true if `record` is a DomainIntroduced or DomainRemoved for a domain that is currently
/// introduced.
bool Recovery::is_domain_introduced(const Record& record) const {
  const auto* state = std::get_if<StateRecord>(&record);
  if (state == nullptr) return false;
  std::optional<DomId> domid;
  if (const auto* gone = std::get_if<DomainRemoved>(&state->change)) domid = gone->domid;
  if (const auto* introduced = std::get_if<DomainIntroduced>(&state->change))
    domid = introduced->domid;
  if (!domid) return false;
  const auto found = report_.system.domains.find(*domid);
  return found != report_.system.domains.end() && found->second.introduced;
}

}  // namespace vxs::store
