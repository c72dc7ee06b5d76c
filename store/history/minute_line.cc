#include "store/history/minute_line.hh"

#include <algorithm>
#include <cassert>
#include <charconv>
#include <sstream>
#include <utility>

#include "store/history/commit_message.hh"
#include "store/history/time_text.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMinutesPack = 4U << 20U;
/// Commits processed per trimming step. Large enough to outpace new commits.
constexpr std::size_t kRenewedAtOnce = 100;
/// Source commits that the coarser rollup reads per step. Each may list thousands of records.
constexpr std::size_t kMinutesPerStep = 100;
/// If the repository is over its size limit and no epoch is left to expire, then some rollup holds
/// more than 1/kLargeRollupDivisor of the data.
constexpr std::uint64_t kPartsAboveSize = 4;

/// Returns the name of a rollup's state file in vxenstored/: "rollup-1m" for "rollup/1m".
std::string state_file(std::string branch) {
  std::ranges::replace(branch, '/', '-');
  return branch;
}

}  // namespace

MinuteLine::MinuteLine(RepositoryFiles& files, ObjectStore& objects, PackKeeper& keeper, Kind kind,
                       std::unique_ptr<MinuteLine> below)
    : files_(files),
      objects_(objects),
      keeper_(keeper),
      kind_(std::move(kind)),
      ref_("refs/heads/" + kind_.name),
      below_(std::move(below)),
      line_(line_in(0, {})),
      text_(kind_.width_us, kind_.joins_writes) {}

std::unique_ptr<LineWriter> MinuteLine::line_in(Seq number, LineWriter::Tip tip) {
  return std::make_unique<LineWriter>(files_, objects_, keeper_, person(),
                                      kind_.name + ' ' + std::to_string(number), tip);
}

std::optional<Seq> MinuteLine::number_of(std::string_view stretch) const {
  if (!stretch.starts_with(kind_.name + ' ')) return std::nullopt;
  Seq number = 0;
  std::from_chars(stretch.data() + kind_.name.size() + 1, stretch.data() + stretch.size(), number);
  return number;
}

HistoryResult<void> MinuteLine::open(const ObjectId& above) {
  const auto ref = files_.read_ref(ref_);
  if (!ref) return tl::unexpected(ref.error());
  walk_ = above;
  if (auto done = read_place(*ref); !done) return done;
  if (!ref->is_null()) {
    const auto commit = read_commit(objects_, *ref, scratch_);
    if (!commit) return tl::unexpected(commit.error());
    host_ = commit->host;
    ended_ = number_trailer(commit->message, kPreviousEpoch);
    line_ = line_in(place_.number, {*ref, commit->tree, newest_seq_trailer(commit->message),
                                    commit->committer_time});
  }
  return below_ ? below_->open(*ref) : HistoryResult<void>{};
}

/// The state file in vxenstored/ contains "NUMBER SWITCH_SEQ". During a switch to another pack
/// group it also holds the ID of the new tip and the previous two values, which still apply if the
/// ref was not updated.
HistoryResult<void> MinuteLine::read_place(const ObjectId& tip) {
  const auto text = files_.read_own(state_file(kind_.name));
  if (!text) return tl::unexpected(text.error());
  std::istringstream words(*text);
  Place before;
  std::string went_to;
  words >> place_.number >> place_.since;
  if (words >> went_to >> before.number >> before.since && went_to != tip.hex()) place_ = before;
  // Drop the packs of a trim that was never completed.
  for (const std::string& stretch : keeper_.stretches()) {
    if (number_of(stretch).value_or(0) <= place_.number) continue;
    if (auto done = keeper_.drop_stretch(stretch); !done) return done;
  }
  if (went_to.empty()) return {};
  return files_.write_own(state_file(kind_.name), std::to_string(place_.number) + ' ' +
                                                      std::to_string(place_.since) + '\n');
}

HistoryResult<void> MinuteLine::leave_out(const HistoryError& error) {
  if (error.kind != HistoryError::Kind::kDamaged) return tl::unexpected(error);
  damage_ = error;
  damage_->message = "skipped a corrupt commit while updating " + kind_.name + ": " + error.message;
  return {};
}

HistoryResult<void> MinuteLine::walk_back() {
  const auto commit = read_commit(objects_, walk_, scratch_);
  if (!commit) {
    walk_ = {};  // its ancestors are unreachable
    return leave_out(commit.error());
  }
  const Seq seq = newest_seq_trailer(commit->message);
  const bool is_known = seq < tip().seq || (seq == tip().seq && commit->tree == tip().tree);
  if (!is_known) {
    waiting_.push_front(walk_);
    // A repository cloned from main only has no rollup refs. From an epoch boundary backwards, main
    // is identical to rollup/1m, so those commits are copied unchanged. rollup/1h is rebuilt.
    const bool is_end = below_ && number_trailer(commit->message, kPreviousEpoch) != 0;
    if (own_ != 0 || is_end) ++own_;
  }
  walk_ = is_known || commit->parents.empty() ? ObjectId{} : commit->parents.front();
  return {};
}

HistoryResult<void> MinuteLine::take_in(std::size_t most) {
  for (; most > 0 && !walk_.is_null(); --most) {
    if (auto done = walk_back(); !done) return done;
  }
  for (; most > 0 && !waiting_.empty(); --most) {
    const bool is_own = own_ != 0;
    if (is_own) --own_;
    auto done = take(waiting_.front(), is_own);
    if (!done) done = leave_out(done.error());
    if (!done) return done;
    waiting_.pop_front();
  }
  return below_ ? below_->take_in(kMinutesPerStep) : HistoryResult<void>{};
}

HistoryResult<void> MinuteLine::take(const ObjectId& id, bool is_own) {
  auto commit = read_commit(objects_, id, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  std::string_view message = commit->message;
  if (is_own) {
    host_ = commit->host;
    ended_ = number_trailer(message, kPreviousEpoch);
    return line_->write(*commit, std::string(message));
  }
  if (is_seam(message)) return {};
  ended_ = 0;
  const std::int64_t time_us =
      parse_utc_time(text_trailer(message, "Time")).value_or(commit->author_time * kSecondUs);
  // Merge aggregate commits into the hourly commit. Otherwise an over-quota guest would make
  // rollup/1h as long as rollup/1m.
  const bool joins = kind_.joins_writes && !text_.empty() && text_.takes(message, time_us) &&
                     !text_trailer(message, "Aggregated").empty();
  if (MinuteText::stands_alone(message) && !joins) {
    if (auto done = end_minute(); !done) return done;
    host_ = commit->host;
    return line_->write(*commit, std::string(message));
  }
  if (commit->parents.size() > 1) {  // a merge: the transaction's commit lists the changes
    const auto branch = read_commit(objects_, commit->parents[1], branch_);
    if (!branch) return tl::unexpected(branch.error());
    message = branch->message;
  }
  if (!text_.empty() && !text_.takes(message, time_us)) {
    if (auto done = end_minute(); !done) return done;
  }
  text_.add(message, time_us);
  author_ = commit->author;
  host_ = commit->host;
  last_ = *std::move(commit);
  return {};
}

HistoryResult<void> MinuteLine::end_minute() {
  if (text_.empty()) return {};
  const std::string daemon = person();
  last_.author = text_.domain() == "multiple" ? daemon : author_;
  last_.host = host_;
  auto done = line_->write(last_, text_.message());
  text_.clear();
  return done;
}

HistoryResult<void> MinuteLine::publish_if_due() {
  const bool is_due = line_->commits() >= kind_.together || line_->bytes() >= kMinutesPack;
  if (auto done = is_due ? publish() : HistoryResult<void>{}; !done) return done;
  if (auto done = renew(); !done) return done;
  return below_ ? below_->publish_if_due() : HistoryResult<void>{};
}

HistoryResult<void> MinuteLine::renew() {
  const auto done = renewal_ ? renewal_->step(kRenewedAtOnce) : HistoryResult<void>{};
  if (done || done.error().kind != HistoryError::Kind::kDamaged) return done;
  // The branch continues untrimmed. The next HistoryWriter tries again.
  damage_ = done.error();
  damage_->message = "cannot trim the older half of " + kind_.name + ": " + damage_->message;
  kind_.share = 0;
  const std::string stretch = renewal_->stretch();
  renewal_.reset();
  return keeper_.drop_stretch(stretch);
}

void MinuteLine::rest() noexcept {
  last_.message = last_.author = last_.host = {};  // these point into scratch_
  std::string().swap(scratch_);
  std::string().swap(branch_);
  text_.rest();
  line_->rest();
  if (below_) below_->rest();
}

std::optional<HistoryError> MinuteLine::take_damage() {
  if (damage_ || !below_) return std::exchange(damage_, std::nullopt);
  return below_->take_damage();
}

HistoryResult<void> MinuteLine::end_epoch(Seq seq, std::string_view boot_id) {
  assert(!is_behind());
  if (auto done = end_minute(); !done) return done;
  if (seq != ended_) {  // already written if the previous writer crashed after this step
    const std::string author = person();
    ParsedCommit last;
    last.tree = tip().tree;
    last.author = author;
    last.host = host_;
    last.author_time = last.committer_time = tip().time;
    const std::string message = make_epoch_message(seq, tip().time * kSecondUs, boot_id);
    if (auto done = line_->write(last, message); !done) return done;
    ended_ = seq;
  }
  return publish();
}

HistoryResult<void> MinuteLine::publish() {
  const auto written = line_->flush();
  if (!written) return tl::unexpected(written.error());
  if (written->empty()) return {};
  if (auto done = files_.write_ref(ref_, tip().commit); !done) return done;
  for (const ObjectId& commit : *written) {
    if (below_) below_->follow(commit);
    if (renewal_) renewal_->follow(commit);
  }
  if (below_) {
    if (auto done = below_->take_in(kMinutesPerStep); !done) return done;
  }
  return renewal_ ? HistoryResult<void>{} : begin_renewal();
}

HistoryResult<void> MinuteLine::begin_renewal() {
  if (kind_.share == 0 || keeper_.bytes_of(line_->stretch()) < kind_.share) return {};
  // Do not trim history that the coarser rollup has not processed yet.
  if (below_ && below_->has_more()) return {};
  // Trimming temporarily needs space for both copies. When over the size limit, expire individual
  // commits first, as long as they take up most of the space.
  if (keeper_.is_above_size() &&
      keeper_.bytes_in_use() > kPartsAboveSize * keeper_.bytes_of(line_->stretch())) {
    return {};
  }
  // wait while the previous pack group is in use
  for (const std::string& stretch : keeper_.stretches()) {
    if (number_of(stretch) && stretch != line_->stretch()) return {};
  }
  ObjectId base;
  if (below_) {
    if (auto done = below_->publish(); !done) return done;
    base = below_->tip().commit;
    if (base.is_null()) return {};
  }
  renewal_ = std::make_unique<LineRenewal>(objects_, line_in(tip().seq, {}), tip().commit, base);
  return {};
}

HistoryResult<void> MinuteLine::go_over(Seq seq) {
  if (below_) {
    if (auto done = below_->go_over(seq); !done) return done;
  }
  if (!renewal_ || !renewal_->ends_within(kRenewedAtOnce)) return {};
  if (auto done = renew(); !done || !renewal_) return done;
  std::unique_ptr<LineWriter> next = std::exchange(renewal_, nullptr)->take_line();
  if (const auto done = next->flush(); !done) return tl::unexpected(done.error());
  const auto text = [](const Place& place) {
    return std::to_string(place.number) + ' ' + std::to_string(place.since);
  };
  const Seq number = number_of(next->stretch()).value_or(0);
  const Place before = std::exchange(place_, Place{number, seq});
  const ObjectId tip = next->tip().commit;
  const std::string both = text(place_) + ' ' + tip.hex() + ' ' + text(before) + '\n';
  if (auto done = files_.write_own(state_file(kind_.name), both); !done) return done;
  if (auto done = files_.write_ref(ref_, tip); !done) return done;
  line_ = std::move(next);
  return files_.write_own(state_file(kind_.name), text(place_) + '\n');
}

HistoryResult<void> MinuteLine::drop_unused(std::optional<Seq> oldest) {
  std::optional<Seq> first;
  for (const std::string& stretch : keeper_.stretches()) {
    const auto number = number_of(stretch);
    if (!number) continue;
    const bool is_needed = (oldest && *oldest <= place_.since) || stretch == line_->stretch() ||
                           (renewal_ && stretch == renewal_->stretch());
    if (is_needed) {
      first = std::min(*number, first.value_or(*number));
    } else if (auto done = keeper_.drop_stretch(stretch); !done) {
      return done;
    }
  }
  return below_ ? below_->drop_unused(first) : HistoryResult<void>{};
}

}  // namespace vxs::store
