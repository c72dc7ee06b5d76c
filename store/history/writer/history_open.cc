// HistoryWriter: opens the repository, finds the position that the previous writer reached, and
// saves the current position.
#include <algorithm>
#include <charconv>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/repository_setup.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/index/indexer.hh"
#include "store/history/writer/history_writer.hh"
#include "store/history/writer/vm_names.hh"

namespace vxs::store {

Result<void> HistoryWriter::open() {
  // Check the version first, because prepare() deletes files.
  VXS_TRY(check_layout_version(files_.env(), options_.repository));
  VXS_TRY(files_.prepare(history_repository_setup(options_.host, options_.version)));
  VXS_TRY(read_rules());
  write_socket_file();
  auto objects = ObjectStore::open(options_.repository);
  if (!objects) return tl::unexpected(objects.error());
  objects_ = std::make_unique<ObjectStore>(*std::move(objects));
  objects_->pack().spool_to(files_.spool("open", options_.pack_bytes));
  shadow_ = std::make_unique<ShadowTree>(*objects_);
  shadow_->set_redaction(&redaction_);
  vm_names_ = std::make_unique<VmNames>(*shadow_, *objects_);
  window_ = std::make_unique<CommitWindow>(*objects_);
  compactor_ = std::make_unique<PackCompactor>(files_, *objects_);
  set_boot_id(options_.boot_id);
  VXS_TRY(read_head());
  VXS_TRY(load_quota_state());
  VXS_TRY(compactor_->open());
  // Delete superseded packs now. When the disk is full, the writer is reopened repeatedly and never
  // reaches maintain().
  defer_error(compactor_->remove_expired());
  stats_.packs = compactor_->pack_count();
  indexer_ = std::make_unique<Indexer>(files_, *objects_);
  defer_error(indexer_->start_at(head_.commit));
  return open_rollups();
}

void HistoryWriter::write_socket_file() {
  const std::string text = options_.socket + '\n' + options_.repository + '\n';
  const auto saved = files_.read_state("socket");
  if (options_.socket.empty() || (saved && *saved == text)) return;
  // Ignore errors, because the history must open even on a full disk. Without this file, readers
  // cannot ask the daemon to publish, so they see only the commits that are already published.
  (void)files_.write_state("socket", text, false);
}

void HistoryWriter::remove_socket_file() {
  if (!options_.socket.empty()) (void)files_.remove("vxenstored/socket");
}

Result<void> HistoryWriter::read_head() {
  const auto main = VXS_TRY(files_.read_ref(RepositoryFiles::kMain));
  const auto saved = VXS_TRY(files_.read_state("last-seq"));
  std::string_view rest;
  const auto next_word = [&rest] {
    const std::string_view text = rest.substr(0, rest.find_first_of(" \n"));
    rest.remove_prefix(std::min(rest.size(), text.size() + 1));
    return text;
  };
  if (!main.is_null()) {
    const auto boot = VXS_TRY(load_head(main));
    host_ = parse_commit(scratch_)->host;
    set_boot_id(boot.empty() ? options_.boot_id : boot);
  }
  last_added_seq_ = head_.seq;
  // The line "<head> <seq> <boot>" also covers records after the head that produced no commit.
  const std::size_t pos = main.is_null() ? std::string::npos : saved.find(main.hex() + ' ');
  if (pos != std::string::npos) {
    last_seq_line_ = saved.substr(pos, saved.find('\n', pos) + 1 - pos);
    rest = last_seq_line_;
    (void)next_word();
    const std::string_view number = next_word();
    Seq seq = 0;
    std::from_chars(number.data(), number.data() + number.size(), seq);
    last_added_seq_ = std::max(last_added_seq_, seq);
    if (const auto boot = next_word(); !boot.empty()) set_boot_id(boot);
  }
  durable_seq_ = last_added_seq_;
  return {};
}

Result<std::string> HistoryWriter::load_head(const ObjectId& id) {
  VXS_TRY(objects_->read(id, ObjectType::kCommit, scratch_));
  const auto commit = parse_commit(scratch_);
  const Seq seq = commit ? newest_seq_trailer(commit->message) : 0;
  if (seq == 0)
    return damaged("invalid commit " + id.hex() +
                   " on main: expected a vxenstored commit with a Seq or After-Seq trailer");
  head_ = {id, commit->tree, seq, commit->committer_time};
  window_->push({seq, head_.commit, head_.tree, first_seq_trailer(commit->message, seq)});
  return std::string(boot_id_trailer(commit->message));
}

Result<void> HistoryWriter::save_last_seq() {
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
