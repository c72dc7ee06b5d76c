#include "store/history/retention/rollup_branch.hh"

#include <algorithm>
#include <cassert>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kFlushBytes = 4U << 20U;
/// The number of commits processed per trimming step. It is large enough for trimming to outpace
/// new commits.
constexpr std::size_t kTrimCommitsPerStep = 100;
/// The number of source commits that the coarser rollup reads per step. It is small because each
/// commit may list thousands of records.
constexpr std::size_t kCoarserCommitsPerStep = 100;
/// If the repository is over its size limit and no epoch is left to expire, then some rollup holds
/// more than 1/kLargeRollupDivisor of the data.
constexpr std::uint64_t kLargeRollupDivisor = 4;

/// Returns the name of a rollup's state file in vxenstored/: "rollup-1m" for "rollup/1m".
std::string state_file(std::string branch) {
  std::ranges::replace(branch, '/', '-');
  return branch;
}

}  // namespace

RollupBranch::RollupBranch(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
                           Options options, std::unique_ptr<RollupBranch> coarser)
    : files_(files),
      objects_(objects),
      compactor_(compactor),
      options_(std::move(options)),
      ref_("refs/heads/" + options_.name),
      coarser_(std::move(coarser)),
      writer_(make_writer(0, {})),
      copier_(objects),
      message_(options_.interval_us, options_.coalesces_writes) {}

std::unique_ptr<ChainWriter> RollupBranch::make_writer(Seq number, ChainWriter::Tip tip) {
  return std::make_unique<ChainWriter>(files_, objects_, compactor_, daemon_identity(),
                                       options_.name + ' ' + std::to_string(number), tip);
}

std::optional<Seq> RollupBranch::group_number(std::string_view pack_group) const {
  if (!consume_prefix(pack_group, options_.name + ' ')) return std::nullopt;
  return consume_integer<Seq>(pack_group).value_or(0);
}

Result<void> RollupBranch::open(const ObjectId& source_head) {
  const auto ref = VXS_TRY(files_.read_ref(ref_));
  copier_.start({.end = source_head});
  VXS_TRY(load_group_state(ref));
  if (!ref.is_null()) {
    const auto commit = VXS_TRY(read_commit(objects_, ref, scratch_));
    host_ = commit.host;
    ended_epoch_ = previous_epoch_trailer(commit.message);
    writer_ = make_writer(group_.number, {ref, commit.tree, newest_seq_trailer(commit.message),
                                          commit.committer_time});
  } else {  // The branch may have expired. It then continues in the same pack group.
    writer_ = make_writer(group_.number, {});
  }
  return coarser_ ? coarser_->open(ref) : Result<void>{};
}

/// The state file in vxenstored/ contains "NUMBER SWITCH_SEQ". During a switch to another pack
/// group it also holds the ID of the new tip and the previous two values, which still apply if the
/// ref was not updated.
Result<void> RollupBranch::load_group_state(const ObjectId& tip) {
  const auto text = VXS_TRY(files_.read_state(state_file(options_.name)));
  const auto fields = split_words(text);
  const auto state_at = [&fields](std::size_t index) {
    return GroupState{.number = parse_integer<Seq>(fields[index]).value_or(0),
                      .switch_seq = parse_integer<Seq>(fields[index + 1]).value_or(0)};
  };
  if (fields.size() >= 2) group_ = state_at(0);
  const std::string_view new_tip = fields.size() >= 3 ? fields[2] : std::string_view();
  if (fields.size() >= 5 && new_tip != tip.hex()) group_ = state_at(3);
  // Drop the packs of a trim that was never completed.
  for (const std::string& pack_group : compactor_.pack_groups()) {
    if (group_number(pack_group).value_or(0) <= group_.number) continue;
    VXS_TRY(compactor_.drop_group(pack_group));
  }
  if (new_tip.empty()) return {};
  return files_.write_state(
      state_file(options_.name),
      std::to_string(group_.number) + ' ' + std::to_string(group_.switch_seq) + '\n');
}

Result<void> RollupBranch::skip_if_corrupt(const Error& error) {
  if (error.kind != Error::Kind::kDamaged) return tl::unexpected(error);
  corruption_error_ = error;
  corruption_error_->message =
      "skipped a corrupt commit while updating " + options_.name + ": " + error.message;
  return {};
}

Result<CommitCopier::Selection> RollupBranch::select(const ObjectId& /*id*/,
                                                     const Result<ParsedCommit>& commit) {
  if (!commit) {
    VXS_TRY(skip_if_corrupt(commit.error()));
    return CommitCopier::Selection{};  // its ancestors are unreachable
  }
  const Seq seq = newest_seq_trailer(commit->message);
  const bool is_covered = seq < tip().seq || (seq == tip().seq && commit->tree == tip().tree);
  if (is_covered) return CommitCopier::Selection{};
  // A clone that fetched only `main` has no rollup refs. From an epoch boundary backwards, `main`
  // is identical to `rollup/1m`, so those commits are copied unchanged. `rollup/1h` is then
  // rebuilt from them.
  const bool is_epoch_end = coarser_ && previous_epoch_trailer(commit->message) != 0;
  if (queued_rollups_ != 0 || is_epoch_end) ++queued_rollups_;
  return CommitCopier::Selection{.is_selected = true, .next = first_parent_of(*commit)};
}

Result<void> RollupBranch::copy(const ObjectId& id) {
  const bool is_rollup = queued_rollups_ != 0;
  if (is_rollup) --queued_rollups_;
  const auto result = process_commit(id, is_rollup);
  // `main` continues from `rollup/1m`, so that rollup cannot do without a tree.
  return result || coarser_ ? result : skip_if_corrupt(result.error());
}

Result<void> RollupBranch::process_queue(std::size_t budget) {
  VXS_TRY(copier_.step(*this, budget));
  return coarser_ ? coarser_->process_queue(kCoarserCommitsPerStep) : Result<void>{};
}

Result<void> RollupBranch::process_commit(const ObjectId& id, bool is_rollup) {
  auto read = read_commit(objects_, id, scratch_);
  if (!read) return skip_if_corrupt(read.error());
  ParsedCommit& commit = *read;
  std::string_view message = commit.message;
  if (is_rollup) {
    host_ = commit.host;
    ended_epoch_ = previous_epoch_trailer(message);
    return writer_->write(commit, std::string(message));
  }
  if (is_boundary_commit(message)) return {};
  ended_epoch_ = 0;
  const std::int64_t time_us = time_trailer(message).value_or(commit.author_time * kSecondUs);
  // Merge aggregate commits into the hourly commit. Otherwise an over-quota guest would make
  // `rollup/1h` as long as `rollup/1m`.
  const bool absorb_aggregate = options_.coalesces_writes && !message_.empty() &&
                                message_.accepts(message, time_us) && is_aggregate_commit(message);
  if (RollupMessage::is_standalone(message) && !absorb_aggregate) {
    VXS_TRY(close_interval());
    host_ = commit.host;
    return writer_->write(commit, std::string(message));
  }
  if (commit.parents.size() > 1) {  // a merge: the transaction's commit lists the changes
    const auto branch = read_commit(objects_, commit.parents[1], branch_scratch_);
    if (!branch) return skip_if_corrupt(branch.error());
    message = branch->message;
  }
  if (!message_.empty() && !message_.accepts(message, time_us)) {
    VXS_TRY(close_interval());
  }
  message_.add(message, time_us);
  author_ = commit.author;
  host_ = commit.host;
  last_commit_ = std::move(commit);
  return {};
}

Result<void> RollupBranch::close_interval() {
  if (message_.empty()) return {};
  const std::string daemon = daemon_identity();
  last_commit_.author = message_.domain() == "multiple" ? daemon : author_;
  last_commit_.host = host_;
  const std::string text = message_.message();
  message_.clear();  // Free the records first, because they can take megabytes.
  return writer_->write(last_commit_, text);
}

Result<void> RollupBranch::publish_if_due() {
  const bool is_due =
      writer_->pending_commits() >= options_.batch_size || writer_->bytes() >= kFlushBytes;
  if (is_due) VXS_TRY(publish());
  VXS_TRY(continue_trim());
  return coarser_ ? coarser_->publish_if_due() : Result<void>{};
}

Result<void> RollupBranch::continue_trim() {
  auto result = trimmer_ ? trimmer_->step(kTrimCommitsPerStep) : Result<void>{};
  if (result || result.error().kind != Error::Kind::kDamaged) return result;
  // The branch continues untrimmed. The next HistoryWriter tries again.
  corruption_error_ = result.error();
  corruption_error_->message =
      "cannot trim the older half of " + options_.name + ": " + corruption_error_->message;
  options_.max_bytes = 0;
  const std::string pack_group = trimmer_->pack_group();
  trimmer_.reset();
  return compactor_.drop_group(pack_group);
}

void RollupBranch::release_memory() noexcept {
  last_commit_.message = last_commit_.author = last_commit_.host = {};  // these point into scratch_
  std::string().swap(scratch_);
  std::string().swap(branch_scratch_);
  copier_.release_memory();
  message_.release_memory();
  writer_->release_memory();
  if (coarser_) coarser_->release_memory();
}

std::optional<Error> RollupBranch::take_corruption_error() {
  if (corruption_error_ || !coarser_) return std::exchange(corruption_error_, std::nullopt);
  return coarser_->take_corruption_error();
}

Result<void> RollupBranch::end_epoch(Seq seq, std::string_view boot_id) {
  assert(!is_behind());
  VXS_TRY(close_interval());
  if (seq != ended_epoch_) {  // already written if the previous writer crashed after this step
    const std::string author = daemon_identity();
    ParsedCommit last;
    last.tree = tip().tree;
    last.author = author;
    last.host = host_;
    last.author_time = last.committer_time = tip().time;
    const std::string message = make_epoch_message(seq, tip().time * kSecondUs, boot_id);
    VXS_TRY(writer_->write(last, message));
    ended_epoch_ = seq;
  }
  return publish();
}

Result<void> RollupBranch::publish() {
  const auto written = VXS_TRY(writer_->flush());
  if (written.empty()) return {};
  VXS_TRY(files_.write_ref(ref_, tip().commit));
  for (const ObjectId& commit : written) {
    if (coarser_) coarser_->enqueue(commit);
    if (trimmer_) trimmer_->enqueue(commit);
  }
  if (coarser_) {
    VXS_TRY(coarser_->process_queue(kCoarserCommitsPerStep));
  }
  return trimmer_ ? Result<void>{} : maybe_start_trim();
}

Result<void> RollupBranch::maybe_start_trim() {
  if (options_.max_bytes == 0 || compactor_.group_bytes(writer_->pack_group()) < options_.max_bytes)
    return {};
  // Do not trim history that the coarser rollup has not processed yet.
  if (coarser_ && coarser_->has_pending_work()) return {};
  // Trimming temporarily needs space for both copies. When over the size limit, expire individual
  // commits first, as long as they take up most of the space.
  if (compactor_.exceeds_size_limit() &&
      compactor_.bytes_in_use() >
          kLargeRollupDivisor * compactor_.group_bytes(writer_->pack_group())) {
    return {};
  }
  // Wait while the pack group that the previous trim replaced is still in use.
  for (const std::string& pack_group : compactor_.pack_groups()) {
    if (group_number(pack_group) && pack_group != writer_->pack_group()) return {};
  }
  ObjectId base;
  if (coarser_) {
    VXS_TRY(coarser_->publish());
    base = coarser_->tip().commit;
    if (base.is_null()) return {};
  }
  trimmer_ =
      std::make_unique<RollupTrimmer>(objects_, make_writer(tip().seq, {}), tip().commit, base);
  return {};
}

Result<void> RollupBranch::switch_to_trimmed(Seq seq) {
  if (coarser_) {
    VXS_TRY(coarser_->switch_to_trimmed(seq));
  }
  if (!trimmer_ || !trimmer_->finishes_within(kTrimCommitsPerStep)) return {};
  VXS_TRY(continue_trim());
  if (!trimmer_) return {};
  std::unique_ptr<ChainWriter> next = std::exchange(trimmer_, nullptr)->take_writer();
  VXS_TRY(next->flush());
  const auto format_state = [](const GroupState& state) {
    return std::to_string(state.number) + ' ' + std::to_string(state.switch_seq);
  };
  const Seq number = group_number(next->pack_group()).value_or(0);
  const GroupState previous = std::exchange(group_, GroupState{number, seq});
  const ObjectId tip = next->tip().commit;
  const std::string transition =
      format_state(group_) + ' ' + tip.hex() + ' ' + format_state(previous) + '\n';
  VXS_TRY(files_.write_state(state_file(options_.name), transition));
  VXS_TRY(files_.write_ref(ref_, tip));
  writer_ = std::move(next);
  return files_.write_state(state_file(options_.name), format_state(group_) + '\n');
}

Result<void> RollupBranch::drop_unused(std::optional<Seq> oldest) {
  std::optional<Seq> first;
  for (const std::string& pack_group : compactor_.pack_groups()) {
    const auto number = group_number(pack_group);
    if (!number) continue;
    const bool is_needed = (oldest && *oldest <= group_.switch_seq) ||
                           pack_group == writer_->pack_group() ||
                           (trimmer_ && pack_group == trimmer_->pack_group());
    if (is_needed) {
      first = std::min(*number, first.value_or(*number));
    } else {
      VXS_TRY(compactor_.drop_group(pack_group));
    }
  }
  return coarser_ ? coarser_->drop_unused(first) : Result<void>{};
}

}  // namespace vxs::store
