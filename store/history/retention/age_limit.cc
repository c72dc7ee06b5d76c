#include "store/history/retention/age_limit.hh"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/damaged_directory.hh"
#include "store/history/retention/commit_copier.hh"

namespace vxs::store {
namespace {

/// A file in vxenstored/ with the value of AgeLimit::oldest().
constexpr std::string_view kOldestChangeFile = "oldest-change";
constexpr std::int64_t kSecondsPerHour = 3600;
/// The cutoff advances in steps of the maximum age divided by this, because each step rewrites the
/// whole history.
constexpr std::int64_t kStepsPerMaxAge = 8;

/// Only a rewrite deletes the commits that a repair has set aside.
bool has_set_aside_commits(RepositoryFiles& files) {
  return files.env().exists(DamagedDirectory(files).path() + "/packed-refs");
}

}  // namespace

Result<void> AgeLimit::open() {
  if (max_age_ == 0) return {};
  const auto text = VXS_TRY(files_.read_state(kOldestChangeFile));
  oldest_ = parse_integer<std::int64_t>(trim(text)).value_or(0);
  is_history_empty_ = main_.head().commit.is_null() && !has_set_aside_commits(files_);
  return {};
}

Result<void> AgeLimit::on_commit(std::int64_t time) {
  return std::exchange(is_history_empty_, false) ? set_oldest(time) : Result<void>{};
}

Result<std::optional<AgeCutoff>> AgeLimit::poll(std::int64_t now) {
  const std::optional<AgeCutoff> none;
  if (max_age_ == 0 || now <= max_age_ || last_hour_ == now / kSecondsPerHour) return none;
  last_hour_ = now / kSecondsPerHour;
  const std::int64_t step =
      std::max<std::int64_t>(1, max_age_ / kStepsPerMaxAge / kSecondsPerHour) * kSecondsPerHour;
  const AgeCutoff cutoff{.time = ((now - max_age_) / step + 1) * step, .now = now};
  // A time in the future is the result of damage or of a wrong clock.
  if (oldest_ >= cutoff.time && oldest_ <= now + kSecondsPerHour) return none;
  const bool is_current = VXS_TRY(holds_only_current_tree());
  return is_current ? none : cutoff;
}

Result<bool> AgeLimit::holds_only_current_tree() {
  if (main_.head().commit.is_null()) return true;
  if (has_set_aside_commits(files_)) return false;
  std::string text;
  const auto head = read_commit(objects_, main_.head().commit, text);
  // Only a rewrite makes the head a root commit without a record of its own.
  if (!head || !head->parents.empty() || !find_trailer(head->message, TrailerKey::kSeq).empty())
    return false;
  const auto conflicts = VXS_TRY(files_.ref_names("refs/conflicts/"));
  return conflicts.empty();
}

Result<void> AgeLimit::set_oldest(std::int64_t time) {
  if (max_age_ == 0) return {};
  VXS_TRY(files_.write_state(kOldestChangeFile, std::to_string(time) + '\n'));
  oldest_ = time;
  return {};
}

}  // namespace vxs::store
