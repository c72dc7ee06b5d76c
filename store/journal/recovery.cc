#include "store/journal/recovery.hh"

#include <algorithm>
#include <utility>

#include "store/journal/checkpoint.hh"
#include "store/journal/scan.hh"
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
      initial_(tree),
      perms_(perms),
      report_(report),
      hook_(replay),
      decoder_(perms) {}

bool Recovery::same_boot(const SegmentIdentity& identity) const noexcept {
  return identity.boot_id == options_.boot_id;
}

std::string Recovery::path_of(Seq checkpoint) const {
  return options_.directory + "/" + checkpoint_name(checkpoint);
}

void Recovery::set_damage(const std::string& path, std::uint64_t offset, const std::string& what) {
  if (damage_) return;
  JournalError error;
  error.kind = JournalError::Kind::kDamaged;
  error.message = path + " at byte " + std::to_string(offset) + ": " + what +
                  "; the state can only be recovered up to #" + std::to_string(expected_ - 1) +
                  " (no files were modified). Run `vxs fsck` for details";
  damage_ = std::move(error);
}

tl::expected<void, JournalError> Recovery::run() {
  auto survey = survey_directory(env_, options_.directory);
  if (!survey) return io_error(survey.error());
  survey_ = std::move(*survey);
  verdicts_.resize(survey_.segments.size());
  for (std::size_t i = 0; i < survey_.segments.size(); ++i) {
    const FoundSegment& segment = survey_.segments[i];
    if (segment.state == State::kUnsupportedVersion) {
      return unsupported_format(segment.path, "unsupported journal format version " +
                                                  std::to_string(segment.identity.version) +
                                                  " (expected " + std::to_string(kJournalVersion) +
                                                  ")");
    }
    verdicts_[i].remove = segment.state == State::kUnused;
    verdicts_[i].keep = segment.file_bytes;
    if (segment.state == State::kActive) {
      report_.starts = std::max(report_.starts, segment.identity.incarnation);
    }
  }
  compute_limits();
  if (auto loaded = load_newest_checkpoint(); !loaded) return loaded;
  look_at_boot();
  if (options_.begin_above != 0 || (report_.other_boot && !options_.keep_after_reboot)) {
    tree_ = initial_;
    report_.system = {};
    begins_empty_ = true;
    find_highest();
    return {};
  }
  auto replayed = replay();
  if (replayed && stop_before_ != kNoLimit) {
    // A record failed to apply and may be partly applied. Start again and stop before that record.
    tree_ = initial_;
    report_.system = {};
    report_.records_replayed = 0;
    if (auto loaded = load_newest_checkpoint(); !loaded) return loaded;
    replayed = replay();
  }
  if (!replayed) return replayed;
  last_seq_ = expected_ - 1;
  report_.last_seq = last_seq_;
  if (!bad_checkpoints_.empty() && *bad_checkpoints_.rbegin() > last_seq_) {
    set_damage(path_of(*bad_checkpoints_.rbegin()), 0,
               "the checkpoint is damaged, and the records needed to rebuild it are missing");
  }
  report_.fresh = last_seq_ == 0 && !damage_;
  const bool went_on = report_.other_boot || damage_ || last_seq_ != report_.checkpoint_seq;
  if (!went_on) report_.rings = std::move(rings_);
  return {};
}

void Recovery::compute_limits() {
  limits_.assign(survey_.segments.size(), kNoLimit);
  Seq limit = kNoLimit;
  for (std::size_t i = survey_.segments.size(); i-- > 0;) {
    const FoundSegment& segment = survey_.segments[i];
    const auto& lost = options_.lost;
    if (lost && segment.state == State::kActive && segment.identity.incarnation <= lost->start) {
      limit = std::min(limit, lost->safe_seq);
    }
    limits_[i] = limit;
    if (segment.state == State::kActive) limit = std::min(limit, segment.opening.continues_from);
  }
  for (std::size_t i = survey_.segments.size(); i-- > 0;) {
    const FoundSegment& segment = survey_.segments[i];
    if (segment.state != State::kActive || !segment.opening.begins_empty) continue;
    base_ = i;
    base_first_ = segment.opening.first_seq;
    break;
  }
}

tl::expected<void, JournalError> Recovery::load_newest_checkpoint() {
  expected_ = base_first_;
  for (std::size_t i = survey_.checkpoints.size(); i-- > 0;) {
    const Seq seq = survey_.checkpoints[i];
    if (seq < base_first_) break;  // Predates the last state reset.
    if (seq >= stop_before_) continue;
    auto meta = load_checkpoint(env_, path_of(seq), perms_, tree_, report_.system);
    if (meta) {
      expected_ = seq + 1;
      report_.checkpoint_seq = seq;
      report_.starts = std::max(report_.starts, meta->starts);
      report_.last_connection = std::max(report_.last_connection, meta->last_connection);
      report_.history = meta->history;
      rings_ = std::move(meta->rings);
      report_.other_boot = meta->boot_id != options_.boot_id;
      return {};
    }
    if (meta.error().kind != JournalError::Kind::kDamaged) return tl::unexpected(meta.error());
    bad_checkpoints_.insert(seq);
    report_.notes.push_back(meta.error().message +
                            "; replaying the journal from an older state instead");
  }
  return {};
}

Seq Recovery::previous_checkpoint() const noexcept {
  Seq previous = 0;
  for (const Seq seq : survey_.checkpoints) {
    if (seq >= base_first_ && seq < checkpoint_seq()) previous = seq;
  }
  return previous;
}

void Recovery::look_at_boot() {
  for (std::size_t i = survey_.segments.size(); i-- > 0;) {
    if (survey_.segments[i].state != State::kActive) continue;
    report_.other_boot = !same_boot(survey_.segments[i].identity);
    break;
  }
}

// Used when the existing state is discarded. Scans the segments only for their sequence numbers and
// counters, so that new ones can continue from there.
void Recovery::find_highest() {
  if (!survey_.checkpoints.empty()) last_seq_ = survey_.checkpoints.back();
  for (std::size_t i = 0; i < survey_.segments.size(); ++i) {
    const FoundSegment& segment = survey_.segments[i];
    if (segment.state != State::kActive) continue;
    Seq reached = segment.opening.first_seq - 1;
    std::uint64_t keep = segment.file_bytes;
    if (auto file = read_what_is_left(env_, segment.path)) {
      SegmentScan scan(*file, segment.identity, segment.opening.first_seq,
                       same_boot(segment.identity));
      while (scan.next() == SegmentScan::Step::kRecord) {
        reached = scan.frame().seq;
        const Frame& frame = scan.frame();
        if (auto record = decoder_.decode(frame.seq, frame.type, frame.payload)) note(**record);
      }
      keep = scan.offset();
    }
    verdicts_[i].last_seq = std::min(reached, limits_[i]);
    verdicts_[i].keep = keep;
    last_seq_ = std::max(last_seq_, reached);
  }
  report_.checkpoint_seq = 0;
  report_.fresh = false;
  if (options_.begin_above != 0) {  // The caller requested the reset, so no note is needed.
    last_seq_ = std::max(last_seq_, options_.begin_above);
    return;
  }
  report_.notes.push_back(
      "the state from a previous boot was not restored and is kept only in the history; sequence "
      "numbers continue after #" +
      std::to_string(last_seq_));
}

tl::expected<void, JournalError> Recovery::replay() {
  replayed_bytes_ = 0;
  report_.segments = 0;
  bool begun = report_.checkpoint_seq != 0;
  for (std::size_t i = 0; i < survey_.segments.size(); ++i) {
    const FoundSegment& segment = survey_.segments[i];
    if (segment.state == State::kUnused) continue;
    verdicts_[i].last_seq = limits_[i];
    const bool covered = limits_[i] != kNoLimit && limits_[i] < expected_;
    if (i < base_ || covered) continue;
    if (segment.state == State::kBad) {
      unreadable_segment(i);
      return {};
    }
    if (segment.opening.first_seq > expected_) {
      missing_before(i, begun);
      return {};
    }
    begun = true;
    ++report_.segments;  // Excludes segments that are kept only for the history.
    auto more = replay_segment(i);
    if (!more) return tl::unexpected(more.error());
    if (!*more) return {};
  }
  return {};
}

// Returns true if a reboot can explain missing data in segment `index`, which has the given
// identity. This requires that the segment and all later ones were written with
// Durability::kProcess during another boot. A segment started during this boot continues from
// records that were readable at the time, and a synced segment guarantees the records before it.
bool Recovery::may_be_lost(std::size_t index, const SegmentIdentity& identity) const noexcept {
  const auto keeps = [this](const SegmentIdentity& of) {
    return of.durability != Durability::kProcess || same_boot(of);
  };
  return !keeps(identity) &&
         std::none_of(survey_.segments.begin() + static_cast<std::ptrdiff_t>(index),
                      survey_.segments.end(), [&keeps](const FoundSegment& later) {
                        return later.state == State::kActive && keeps(later.identity);
                      });
}

// Handles a gap before segment `index`. Checkpoints and the first segment after a state reset are
// always synced together with their directory entries. If neither was found (`has_base_state` is
// false), the gap is therefore damage in every durability mode.
void Recovery::missing_before(std::size_t index, bool begun) {
  const FoundSegment& segment = survey_.segments[index];
  const std::string what = "the segment starts at #" + std::to_string(segment.opening.first_seq) +
                           ", but record #" + std::to_string(expected_) + " is missing";
  if (!begun || !may_be_lost(index, segment.identity)) {
    set_damage(segment.path, 0, what);
    return;
  }
  report_.notes.push_back(segment.path + ": " + what + "; journal truncated after #" +
                          std::to_string(expected_ - 1));
  drop_from(index);
}

// Handles a segment with an unreadable header. This is damage unless a reboot can explain it.
void Recovery::unreadable_segment(std::size_t index) {
  const FoundSegment& segment = survey_.segments[index];
  const SegmentIdentity* near = nullptr;
  for (std::size_t i = 0; i < survey_.segments.size(); ++i) {
    if (survey_.segments[i].state != State::kActive) continue;
    if (near == nullptr || i < index) near = &survey_.segments[i].identity;
  }
  // If there is no other segment, the earlier ones were removed because a checkpoint covers them,
  // so use the boot ID of that checkpoint.
  const bool lost = near != nullptr
                        ? may_be_lost(index, *near)
                        : options_.durability == Durability::kProcess && report_.other_boot;
  if (lost) {
    report_.notes.push_back(segment.path +
                            ": the segment header was lost in the reboot; records from #" +
                            std::to_string(expected_) + " onwards are lost");
    drop_from(index);
    return;
  }
  set_damage(segment.path, 0, "the segment header is damaged");
}

void Recovery::drop_from(std::size_t index) {
  for (std::size_t i = index; i < survey_.segments.size(); ++i) {
    if (verdicts_[i].remove) continue;
    verdicts_[i].remove = true;
    report_.bytes_cut += survey_.segments[i].file_bytes;
    report_.notes.push_back(survey_.segments[i].path +
                            ": segment discarded because earlier records are lost");
  }
}

// For a mapped segment of this boot, reads only up to the published length. The remainder, up to 16
// MiB, is unused.
IoResult<std::string> Recovery::read_segment(const FoundSegment& segment) const {
  const bool bounded = segment.identity.kind == SegmentKind::kMapped &&
                       same_boot(segment.identity) && segment.published >= kSegmentHeaderBytes &&
                       segment.published < segment.file_bytes;
  return read_what_is_left(env_, segment.path, bounded ? segment.published : segment.file_bytes);
}

tl::expected<bool, JournalError> Recovery::replay_segment(std::size_t index) {
  const FoundSegment& segment = survey_.segments[index];
  auto file = read_segment(segment);
  if (!file) return io_error(file.error());
  if (segment.opening_inferred) {
    report_.notes.push_back(
        segment.path + ": the opening block is unreadable; reconstructed it from the first record");
  }
  SegmentScan scan(*file, segment.identity, segment.opening.first_seq, same_boot(segment.identity));
  const bool batches = segment.identity.kind == SegmentKind::kWritten;
  Seq reached = segment.opening.first_seq - 1;
  std::string_view batch;
  for (;;) {
    const std::uint64_t at = scan.offset();
    const SegmentScan::Step step = scan.next();
    if (step == SegmentScan::Step::kRecord && scan.frame().seq <= limits_[index]) {
      auto taken = take(segment, scan.frame(), at);
      if (!taken) return tl::unexpected(taken.error());
      if (!*taken) return false;
      reached = scan.frame().seq;
      verdicts_[index].keep = scan.offset();
      if (batches) batch = scan.batch_so_far();
      continue;
    }
    verdicts_[index].last_seq = reached;
    last_batch_ = reached > report_.checkpoint_seq ? batch : std::string_view();
    if (step == SegmentScan::Step::kRecord) {
      // The remaining records were abandoned or carried over to the next segment. Keep carried-over
      // records, because this may be their only copy on disk.
      const bool may_count = segment.identity.durability == Durability::kDisk;
      verdicts_[index].keep = may_count ? file->find_last_not_of('\0') + 1 : at;
      return true;
    }
    if (reached == segment.opening.first_seq - 1) verdicts_[index].keep = kSegmentHeaderBytes;
    const std::string_view rest = std::string_view(*file).substr(
        std::min<std::size_t>(static_cast<std::size_t>(scan.offset()), file->size()));
    const std::size_t last = rest.find_last_not_of('\0');
    const std::uint64_t cut = last == std::string_view::npos ? 0 : last + 1;
    return segment_ended(index, reached, step == SegmentScan::Step::kTorn,
                         step == SegmentScan::Step::kDamaged, scan.offset(), cut, scan.reason());
  }
}

// Handles the end of a segment's readable records by recording damage or truncating the log if
// necessary. Returns true if the replay continues with the next segment.
bool Recovery::segment_ended(std::size_t index, Seq reached, bool torn, bool damaged,
                             std::uint64_t offset, std::uint64_t cut, const std::string& reason) {
  const FoundSegment& segment = survey_.segments[index];
  const bool last = limits_[index] == kNoLimit &&
                    std::none_of(survey_.segments.begin() + static_cast<std::ptrdiff_t>(index) + 1,
                                 survey_.segments.end(),
                                 [](const FoundSegment& s) { return s.state == State::kBad; });
  if (limits_[index] != kNoLimit && reached >= limits_[index]) {
    return true;  // Any corruption is in the abandoned tail.
  }
  const bool clean = !torn && !damaged;
  if (clean && limits_[index] == kNoLimit) return true;
  // If a clean end is followed by an unreadable segment, the missing records are in that segment,
  // so report that one instead.
  if (clean && index + 1 < survey_.segments.size() &&
      survey_.segments[index + 1].state == State::kBad) {
    return true;
  }
  // With Durability::kProcess, power loss can destroy any data written since boot, including whole
  // blocks.
  const bool may_cut =
      !damaged && (torn || !last) && (last || may_be_lost(index, segment.identity));
  if (!may_cut) {
    set_damage(segment.path, offset,
               reason.empty()
                   ? "the segment ends at #" + std::to_string(reached) +
                         ", but a later segment continues from #" + std::to_string(limits_[index])
                   : reason);
    return false;
  }
  report_.bytes_cut += cut;
  report_.notes.push_back(
      segment.path + " at byte " + std::to_string(offset) + ": " +
      (reason.empty() ? "the rest of the segment was lost in the reboot" : reason) +
      "; journal truncated after #" + std::to_string(reached));
  drop_from(index + 1);
  return false;
}

tl::expected<bool, JournalError> Recovery::take(const FoundSegment& segment, const Frame& frame,
                                                std::uint64_t at) {
  if (frame.seq < expected_) return true;  // Covered by the checkpoint.
  if (frame.seq >= stop_before_) {
    set_damage(segment.path, at, "the record is inconsistent with the state");
    return false;
  }
  auto record = decoder_.decode(frame.seq, frame.type, frame.payload);
  if (record) {
    const bool hooked = hook_.from && frame.seq > *hook_.from && frame.seq > seen_;
    const bool is_commit = std::holds_alternative<CommitRecord>(**record);
    std::optional<Tree> before;
    if (hooked && hook_.tell && is_commit) before = tree_;
    const bool was_introduced = hooked && had_ring(**record);
    if (!apply(**record)) {
      stop_before_ = frame.seq;
      return false;
    }
    ++report_.records_replayed;
    if (hooked) {
      note_carried_out(**record);
      if (hook_.tell && (is_commit || std::holds_alternative<StateRecord>(**record))) {
        hook_.tell({**record, before ? *before : tree_, tree_, report_.system, was_introduced});
      }
    }
    seen_ = std::max(seen_, frame.seq);
  } else if (record.error() == RecordDecoder::Failure::kMalformed) {
    set_damage(segment.path, at, "the record cannot be decoded");
    return false;
  } else if ((frame.flags & kFrameMaySkip) == 0) {
    return unsupported_format(segment.path, "record #" + std::to_string(frame.seq) +
                                                " has unsupported type " +
                                                std::to_string(frame.type));
  }
  replayed_bytes_ += frame.bytes;
  ++expected_;
  return true;
}

bool Recovery::apply(const Record& record) {
  note(record);
  if (const auto* state = std::get_if<StateRecord>(&record)) {
    return report_.system.apply(state->change);
  }
  const auto* commit = std::get_if<CommitRecord>(&record);
  if (commit == nullptr) return true;
  for (std::span<const Change> rest = commit->changes; !rest.empty();) {
    if (!tree_.apply_run(take_run(rest), commit->seq)) return false;
  }
  return true;
}

}  // namespace vxs::store
