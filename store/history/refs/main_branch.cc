#include "store/history/refs/main_branch.hh"

#include <algorithm>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store {
namespace {

/// Converts a timestamp to Git's format, which is non-negative seconds.
std::int64_t git_seconds(std::int64_t time_us) noexcept {
  return std::max<std::int64_t>(0, time_us / kSecondUs);
}

}  // namespace

MainBranch::MainBranch(RepositoryFiles& files, ObjectStore& objects, std::string host,
                       std::string boot_id, Observer observer)
    : files_(files),
      objects_(objects),
      own_host_(std::move(host)),
      own_boot_id_(std::move(boot_id)),
      observer_(std::move(observer)),
      host_(own_host_),
      boot_id_(own_boot_id_),
      window_(std::in_place, objects) {}

Result<void> MainBranch::open() {
  const auto main = VXS_TRY(files_.read_ref(RepositoryFiles::kMain));
  const auto saved = VXS_TRY(files_.read_verified_state("last-seq"));
  if (!main.is_null()) {
    const auto boot = VXS_TRY(load_head(main));
    host_ = parse_commit(scratch_)->host;
    set_boot_id(boot.empty() ? own_boot_id_ : boot);
  }
  last_added_seq_ = head_.seq;
  // The line "<head> <seq> <boot>" also covers records after the head that produced no commit.
  const std::size_t pos = main.is_null() ? std::string::npos : saved.find(main.hex() + ' ');
  if (pos != std::string::npos) {
    last_seq_line_ = saved.substr(pos, saved.find('\n', pos) + 1 - pos);
    std::string_view rest = last_seq_line_;
    std::string_view fields = consume_until(rest, '\n');
    consume_until(fields, ' ');
    std::string_view number = consume_until(fields, ' ');
    last_added_seq_ = std::max(last_added_seq_, consume_integer<Seq>(number).value_or(0));
    if (const auto boot = consume_until(fields, ' '); !boot.empty()) set_boot_id(boot);
  }
  return {};
}

Result<std::string> MainBranch::load_head(const ObjectId& id) {
  VXS_TRY(objects_.read(id, ObjectType::kCommit, scratch_));
  const auto commit = parse_commit(scratch_);
  const Seq seq = commit ? newest_seq_trailer(commit->message) : 0;
  if (seq == 0)
    return rejected("invalid commit " + id.hex() +
                    " on main: expected a vxenstored commit with a Seq or After-Seq trailer");
  head_ = {id, commit->tree, seq, commit->committer_time};
  window_->push({seq, head_.commit, head_.tree, first_seq_trailer(commit->message, seq)});
  return std::string(boot_id_trailer(commit->message));
}

void MainBranch::set_boot_id(std::string_view id) {
  boot_id_ = id;
  if (id == own_boot_id_) host_ = own_host_;
}

ObjectId MainBranch::write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                                  std::string_view author, std::int64_t time_us,
                                  std::string_view message) {
  const std::int64_t time = git_seconds(time_us);
  scratch_.clear();
  const std::string committer = format_daemon_identity(host_);
  append_commit(scratch_, {.tree = tree,
                           .parents = parents,
                           .author = author,
                           .author_time = time,
                           .committer = committer,
                           .committer_time = std::max(time, head_.time),
                           .message = message});
  const ObjectId id = objects_.hasher().hash(ObjectType::kCommit, scratch_);
  objects_.pack().add(id, ObjectType::kCommit, scratch_);
  return id;
}

void MainBranch::advance(const ObjectId& commit, const ObjectId& tree, Seq seq,
                         std::int64_t time_us, Seq first_seq) {
  head_ = {commit, tree, seq, std::max(git_seconds(time_us), head_.time)};
  window_->push({seq, commit, tree, first_seq == 0 ? seq : first_seq});
  has_unpublished_commits_ = true;
  observer_(head_);
}

Result<void> MainBranch::publish(Seq durable_seq) {
  const auto save_position = [this, durable_seq] {
    return last_added_seq_ > durable_seq ? save_last_seq() : Result<void>{};
  };
  if (!has_unpublished_commits_) return save_position();
  VXS_TRY(files_.write_ref(RepositoryFiles::kMain, head_.commit, save_position));
  has_unpublished_commits_ = false;
  return {};
}

Result<void> MainBranch::restart_at(const ObjectId& tip) {
  VXS_TRY(files_.write_ref(RepositoryFiles::kMain, tip));
  // Transactions that started earlier now use `tip` or one of its ancestors as their base, because
  // the previous commits will eventually be deleted.
  window_.emplace(objects_);
  VXS_TRY(load_head(tip));
  return {};
}

Result<void> MainBranch::save_last_seq() {
  std::string line =
      head_.commit.hex() + ' ' + std::to_string(last_added_seq_) + ' ' + boot_id_ + '\n';
  // Sync only if the file covers records that are newer than the head commit; otherwise the file
  // merely speeds up the next start. A power failure may preserve this file but lose the update of
  // `main`, so also keep the line for the previous head.
  auto result = files_.write_state("last-seq", line + last_seq_line_, last_added_seq_ > head_.seq);
  if (result) last_seq_line_ = std::move(line);
  return result;
}

}  // namespace vxs::store
