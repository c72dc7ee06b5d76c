#include "store/history/refs/branches.hh"

#include <algorithm>
#include <utility>

#include "store/base/time_text.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store {
namespace {

/// Converts a timestamp to Git's format, which is non-negative seconds.
std::int64_t git_seconds(std::int64_t time_us) noexcept {
  return std::max<std::int64_t>(0, time_us / kSecondUs);
}

/// `git log --since` stops at the first commit that is too old, so the date should not decrease. It
/// does after a large correction, because it would otherwise stay in the future.
std::int64_t committer_date(std::int64_t time_us, std::int64_t parent_date) noexcept {
  constexpr std::int64_t kMaxLeadSeconds = 86'400;
  const std::int64_t time = git_seconds(time_us);
  const bool is_correction = parent_date > time + kMaxLeadSeconds && time_us >= kEarliestSetClockUs;
  return is_correction ? time : std::max(time, parent_date);
}

}  // namespace

Branches::Branches(RepositoryFiles& files, ObjectStore& objects, std::string host,
                   std::string boot_id, Observer observer)
    : files_(files),
      objects_(objects),
      own_host_(std::move(host)),
      own_boot_id_(std::move(boot_id)),
      observer_(std::move(observer)),
      host_(own_host_),
      boot_id_(own_boot_id_) {}

Result<void> Branches::open(const Epoch& current) {
  for (const BranchIndex branch : kBranches)
    published_[branch] = VXS_TRY(files_.read_ref(branch_ref(branch)));
  head_.commit = published_[kMainBranch];
  failed_ = published_[kFailedBranch];
  window_.emplace(objects_, current.start.heads[kMainBranch]);
  last_added_seq_ = current.start.seq;
  if (head_.commit.is_null() || current.awaits_snapshot()) return {};
  VXS_TRY(load_head());
  VXS_TRY(load_failed(failed_));
  last_added_seq_ = published_head_seq_ = head_.seq;
  const auto recorded = VXS_TRY(read_recorded_heads(files_));
  for (const RecordedHead& line : recorded) {
    if (line.heads[kMainBranch] != head_.commit) continue;
    last_seq_line_ = line.format();
    last_added_seq_ = std::max(last_added_seq_, line.seq);
    if (!line.boot_id.empty()) set_boot_id(line.boot_id);
    return load_failed(line.heads[kFailedBranch]);
  }
  return {};
}

Result<void> Branches::load_head() {
  const ParsedCommit commit = VXS_TRY(objects_.read_commit(head_.commit, scratch_));
  const Seq seq = newest_seq_trailer(commit.message);
  if (seq == 0) {
    return rejected("invalid commit " + head_.commit.hex() +
                    " on main: expected a vxenstored commit with a Seq or After-Seq trailer");
  }
  head_ = {head_.commit, commit.tree, seq, commit.committer_time, commit.latest_time};
  window_->push({seq, head_.commit, head_.tree, first_seq_trailer(commit.message, seq)});
  host_ = commit.host;
  const std::string_view boot = boot_id_trailer(commit.message);
  set_boot_id(boot.empty() ? own_boot_id_ : boot);
  return {};
}

Result<void> Branches::load_failed(const ObjectId& commit) {
  if (commit.is_null()) return {};
  const auto read = objects_.read(commit, ObjectType::kCommit, scratch_);
  if (!read) return read.error().kind == Error::Kind::kDamaged ? Result<void>{} : read;
  if (const Seq seq = newest_seq_trailer(scratch_); seq > failed_seq_) {
    failed_ = commit;
    failed_seq_ = seq;
  }
  return {};
}

void Branches::set_boot_id(std::string_view id) {
  boot_id_ = id;
  if (id == own_boot_id_) host_ = own_host_;
}

ObjectId Branches::write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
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
                           .committer_time = committer_date(time_us, head_.time),
                           .latest_time = head_.latest_time,
                           .message = message});
  const ObjectId id = objects_.hasher().hash(ObjectType::kCommit, scratch_);
  objects_.pack().add(id, ObjectType::kCommit, scratch_);
  return id;
}

void Branches::advance(const ObjectId& commit, const ObjectId& tree, Seq seq, std::int64_t time_us,
                       Seq first_seq) {
  head_ = {commit, tree, seq, committer_date(time_us, head_.time),
           std::max(git_seconds(time_us), head_.latest_time)};
  window_->push({seq, commit, tree, first_seq == 0 ? seq : first_seq});
  observer_(kMainBranch, commit, time_us);
}

void Branches::advance_failed(std::span<const ObjectId> parents, std::int64_t time_us,
                              std::string_view message) {
  const ObjectId empty_tree = objects_.hasher().hash(ObjectType::kTree, "");
  objects_.pack().add(empty_tree, ObjectType::kTree, "");
  failed_ = write_commit(empty_tree, parents, format_daemon_identity(host_), time_us, message);
  observer_(kFailedBranch, failed_, time_us);
}

void Branches::add_failed_marker(std::int64_t time_us) {
  advance_failed(std::span(&failed_, failed_.is_null() ? 0 : 1), time_us,
                 make_marker_message("start recording failed transactions", last_added_seq_,
                                     time_us, boot_id_));
}

void Branches::add_failed(const ObjectId& transaction, Seq seq, std::int64_t time_us) {
  if (seq <= failed_seq_) return;
  if (failed_.is_null()) add_failed_marker(time_us);
  advance_failed(std::array{failed_, transaction}, time_us,
                 make_failed_link_message(seq, time_us, boot_id_));
  failed_seq_ = seq;
}

void Branches::omit_failed(const AttemptRecord& record, std::string_view reason) {
  const auto [last, is_first] = omission_times_.try_emplace(record.origin.domid, record.time_us);
  const std::int64_t age_us = record.time_us - last->second;
  if (!is_first && age_us >= 0 && age_us < kOmissionPeriodUs) return;
  last->second = record.time_us;
  if (record.seq <= failed_seq_) return;
  if (failed_.is_null()) add_failed_marker(record.time_us);
  advance_failed(std::array{failed_}, record.time_us,
                 make_omission_message(record, reason, boot_id_));
  failed_seq_ = record.seq;
}

void Branches::start_epoch() {
  omission_times_.clear();
  window_.emplace(objects_, head_.commit);
  window_->push({head_.seq, head_.commit, head_.tree, head_.seq});
}

Result<void> Branches::publish(Seq durable_seq) {
  if (!has_unpublished_commits() && last_added_seq_ <= durable_seq) return {};
  // A power failure may preserve this file but lose the update of `main`, so also keep the line for
  // the previous head.
  std::string line = RecordedHead{heads(), last_added_seq_, boot_id_}.format();
  const auto save_position = [&](bool durable) {
    return files_.write_state("last-seq", line + last_seq_line_, durable);
  };
  if (head_.commit != published_[kMainBranch] && failed_ == published_[kFailedBranch]) {
    // Unless the file covers records after one of its two heads, it merely speeds up the next
    // start, and a power failure may tear it.
    const bool is_ahead = last_added_seq_ > head_.seq || durable_seq > published_head_seq_;
    VXS_TRY(files_.write_ref(RepositoryFiles::kMain, head_.commit,
                             [&] { return save_position(is_ahead); }));
  } else {
    // Two refs cannot be updated at once. After a crash between them, open() finds `failed` here.
    VXS_TRY(save_position(true));
    for (const BranchIndex branch : kBranches) {
      if (heads()[branch] != published_[branch])
        VXS_TRY(files_.write_ref(branch_ref(branch), heads()[branch]));
    }
  }
  published_ = heads();
  published_head_seq_ = head_.seq;
  last_seq_line_ = std::move(line);
  return {};
}

}  // namespace vxs::store
