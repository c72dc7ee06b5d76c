// HistoryWriter: opens the repository, finds the position that the previous writer reached, and
// saves the current position.
#include <algorithm>
#include <charconv>

#include "store/history/commit_message.hh"
#include "store/history/commit_object.hh"
#include "store/history/history_writer.hh"
#include "store/history/index_keeper.hh"
#include "store/history/layout_version.hh"
#include "store/history/vm_names.hh"

namespace vxs::store {

HistoryResult<void> HistoryWriter::open() {
  // This comes first because prepare() already deletes files.
  if (auto done = check_layout_version(files_.env(), options_.repository); !done) return done;
  if (auto done = files_.prepare(options_); !done) return done;
  if (auto done = read_rules(); !done) return done;
  sign_on();
  auto objects = ObjectStore::open(options_.repository);
  if (!objects) return tl::unexpected(objects.error());
  objects_ = std::make_unique<ObjectStore>(*std::move(objects));
  objects_->pack().spool_to(files_.spool("open", options_.pack_bytes));
  shadow_ = std::make_unique<ShadowTree>(*objects_);
  shadow_->redact(&redaction_);
  names_ = std::make_unique<VmNames>(*shadow_, *objects_);
  window_ = std::make_unique<CommitWindow>(*objects_);
  keeper_ = std::make_unique<PackKeeper>(files_, *objects_);
  begin_boot(options_.boot_id);
  if (auto done = read_head(); !done) return done;
  if (auto done = read_beyond_share(); !done) return done;
  if (auto done = keeper_->open(); !done) return done;
  // Delete superseded packs now. When the disk is full, the writer is reopened repeatedly and never
  // reaches maintain().
  report_later(keeper_->remove_due());
  stats_.packs = keeper_->pack_count();
  index_ = std::make_unique<IndexKeeper>(files_, *objects_);
  report_later(index_->begin_at(head_.commit));
  return open_minutes();
}

void HistoryWriter::sign_on() {
  const std::string text = options_.socket + '\n' + options_.repository + '\n';
  const auto noted = files_.read_own("socket");
  if (options_.socket.empty() || (noted && *noted == text)) return;
  // Ignore errors, because the history must open even on a full disk. Readers then cannot request a
  // publication and see only the existing commits.
  (void)files_.write_own("socket", text, false);
}

void HistoryWriter::sign_off() {
  if (!options_.socket.empty()) (void)files_.remove("vxenstored/socket");
}

HistoryResult<void> HistoryWriter::read_head() {
  const auto main = files_.read_ref(RepositoryFiles::kMain);
  if (!main) return tl::unexpected(main.error());
  const auto noted = files_.read_own("last-seq");
  if (!noted) return tl::unexpected(noted.error());
  std::string_view rest;
  const auto word = [&rest] {
    const std::string_view text = rest.substr(0, rest.find_first_of(" \n"));
    rest.remove_prefix(std::min(rest.size(), text.size() + 1));
    return text;
  };
  if (!main->is_null()) {
    const auto boot = take_head(*main);
    if (!boot) return tl::unexpected(boot.error());
    host_ = parse_commit(scratch_)->host;
    begin_boot(boot->empty() ? options_.boot_id : *boot);
  }
  last_added_ = head_.seq;
  // The line "<head> <seq> <boot>" also covers records after the head that produced no commit.
  const std::size_t at = main->is_null() ? std::string::npos : noted->find(main->hex() + ' ');
  if (at != std::string::npos) {
    noted_ = noted->substr(at, noted->find('\n', at) + 1 - at);
    rest = noted_;
    (void)word();
    const std::string_view number = word();
    Seq seq = 0;
    std::from_chars(number.data(), number.data() + number.size(), seq);
    last_added_ = std::max(last_added_, seq);
    if (const auto boot = word(); !boot.empty()) begin_boot(boot);
  }
  durable_seq_ = last_added_;
  return {};
}

HistoryResult<std::string> HistoryWriter::take_head(const ObjectId& id) {
  if (auto read = objects_->read(id, ObjectType::kCommit, scratch_); !read) {
    return tl::unexpected(read.error());
  }
  const auto commit = parse_commit(scratch_);
  const Seq seq = commit ? newest_seq_trailer(commit->message) : 0;
  if (seq == 0)
    return damaged("invalid commit " + id.hex() +
                   " on main: expected a vxenstored commit with a Seq or After-Seq trailer");
  head_ = {id, commit->tree, seq, commit->committer_time};
  window_->push({seq, head_.commit, head_.tree, first_seq_trailer(commit->message, seq)});
  return std::string(text_trailer(commit->message, "Boot"));
}

HistoryResult<void> HistoryWriter::note_newest() {
  std::string line = head_.commit.hex() + ' ' + std::to_string(last_added_) + ' ' + boot_id_ + '\n';
  // Sync only if the file is ahead of the head commit; otherwise it merely speeds up the next
  // start. A power failure may preserve this file but lose the update of main, so also keep the
  // line for the previous head.
  auto done = files_.write_own("last-seq", line + noted_, last_added_ > head_.seq);
  if (done) noted_ = std::move(line);
  return done;
}

}  // namespace vxs::store
