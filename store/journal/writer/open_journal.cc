#include "store/journal/writer/open_journal.hh"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "store/base/result.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/recovery/recovery.hh"
#include "store/journal/writer/mapped_journal.hh"

namespace vxs::store {
namespace {

using State = FoundSegment::State;

// Truncates a segment to `valid_bytes`, which frees its preallocated space and removes a torn tail.
// Returns the resulting size. This is best effort: if it fails, the opening block of the next
// segment still marks where the valid records end.
std::uint64_t truncate_segment(Env& env, const FoundSegment& segment, std::uint64_t valid_bytes) {
  if (valid_bytes >= segment.file_bytes) return segment.file_bytes;
  auto file = env.open_file(segment.path, true);
  if (!file || !(*file)->truncate(valid_bytes)) return segment.file_bytes;
  return valid_bytes;
}

// Registers the recovered segments with `store`. If `may_modify` is set, also removes or truncates
// their files according to the recovery's plans.
void adopt_segments(Env& env, const Recovery& recovery, SegmentStore& store, bool may_modify) {
  const auto& segments = recovery.journal_scan().segments;
  for (std::size_t i = 0; i < segments.size(); ++i) {
    const FoundSegment& found = segments[i];
    const Recovery::SegmentPlan& plan = recovery.plans()[i];
    if (found.state == State::kUnused && may_modify) (void)env.remove_file(found.path);
    if (found.state != State::kActive) continue;
    auto segment = std::make_shared<Segment>();
    segment->identity = found.identity;
    segment->seed = found.identity.seed();
    segment->path = found.path;
    segment->opening = found.opening;
    segment->last_seq = std::min(plan.last_seq, recovery.last_seq());
    segment->bytes = may_modify ? truncate_segment(env, found, plan.valid_bytes) : found.file_bytes;
    store.adopt(std::move(segment));
  }
}

// After the state is reset, the old checkpoints must not be mistaken for those of the new state.
void remove_old_checkpoints(Env& env, const JournalOptions& options, const JournalScan& scan) {
  for (const Seq seq : scan.checkpoints) {
    (void)env.remove_file(options.directory + "/" + checkpoint_name(seq));
  }
}

}  // namespace

Result<std::unique_ptr<Journal>> open_journal(Env& env, const JournalOptions& options,
                                              PermTable& perms, Tree& tree, RecoveryReport& report,
                                              const ReplayHook& replay) {
  report = {};
  VXS_TRY(env.make_directories(options.directory));
  Recovery recovery(env, options, perms, tree, report, replay);
  VXS_TRY(recovery.run());
  if (recovery.damage() && !options.accept_damage) return tl::unexpected(*recovery.damage());
  if (replay.confirm) {
    if (auto confirmed = replay.confirm(tree, report); !confirmed) {
      return io_error(confirmed.error().text(), ECANCELED);
    }
  }

  const JournalScan& scan = recovery.journal_scan();
  const std::uint64_t next_number = scan.segments.empty() ? 1 : scan.segments.back().number + 1;
  auto store = std::make_unique<SegmentStore>(env, options, report.start_count + 1, next_number);
  adopt_segments(env, recovery, *store, !recovery.damage());
  // Ensure that the budget allows a new segment, which this run needs immediately. The existing
  // segments may already exceed the budget if the previous run had a larger one.
  store->raise_budget(store->bytes() + 2 * options.segment_bytes);
  if (recovery.damage()) {
    report.damage = recovery.damage()->text();
    return MappedJournal::read_only(std::move(store), recovery.last_seq(),
                                    Error{Error::Kind::kIo, EIO, report.damage});
  }
  report.interrupted_checkpoint = !scan.temporary_files.empty();
  for (const std::string& path : scan.temporary_files) (void)env.remove_file(path);
  // Remove the corrupt checkpoints, now that the state has been recovered without them. Otherwise
  // the next checkpoint would keep a corrupt one as its fallback and delete the valid one.
  for (const Seq seq : recovery.bad_checkpoints()) {
    (void)env.remove_file(options.directory + "/" + checkpoint_name(seq));
  }

  auto journal =
      std::make_unique<MappedJournal>(std::move(store), recovery.last_seq(), options.needs_quorum);
  journal->set_checkpoint(recovery.checkpoint_seq(), recovery.previous_checkpoint(),
                          recovery.bytes_since_checkpoint());
  journal->start({recovery.last_seq() + 1, recovery.last_seq(), recovery.starts_empty()});
  if (journal->failing()) {
    report.notes.push_back(
        "cannot create a journal segment; writes are rejected until a retry succeeds");
  } else if (recovery.starts_empty()) {
    remove_old_checkpoints(env, options, scan);
  }
  return journal;
}

std::unique_ptr<Journal> make_read_only_journal(Env& env, const JournalOptions& options,
                                                Seq last_seq, Error failure) {
  auto store = std::make_unique<SegmentStore>(env, options, 0, 1);
  return MappedJournal::read_only(std::move(store), last_seq, std::move(failure));
}

}  // namespace vxs::store
