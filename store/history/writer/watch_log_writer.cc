#include "store/history/writer/watch_log_writer.hh"

#include <algorithm>
#include <utility>
#include <vector>

#include "store/base/checksum_line.hh"
#include "store/base/time_text.hh"

namespace vxs::store {

Result<void> WatchLogWriter::open() {
  const Branches::Head& head = branches_.head();
  auto saved = VXS_TRY(files_.read_checked(std::string(kPendingWatchesFile)));
  newest_ = VXS_TRY(shadow_.read_file(kWatchLogFile));
  const auto header = WatchLogHeader::parse(newest_);
  is_in_tree_ = header.has_value();
  const Seq start = head.tree.is_null() ? branches_.last_seq() : head.seq;
  header_ = header.value_or(WatchLogHeader{.start = start, .previous = start, .room = kBatchBytes});
  written_seq_ = std::max(header_.start, last_watch_seq(newest_));
  WatchEvent lost{
      .seq = written_seq_, .time_us = head.time * kSecondUs, .kind = WatchEvent::Kind::kLost};
  if (!header) newest_ = header_.format();
  if (!header && !head.tree.is_null()) lost.append_to(newest_);
  if (saved.is_corrupt()) {
    lost.seq = std::max(written_seq_, head.seq) + 1;
    append(lost);
    saved_ = "corrupt";  // Differs from any text that save_pending() writes.
  } else {
    saved_ = std::move(saved.contents);
    pending_ = select_watch_lines(saved_, written_seq_, branches_.last_seq());
  }
  published_pending_ = pending_;
  return {};
}

std::size_t WatchLogWriter::append(const WatchEvent& event) {
  const std::size_t before = pending_.size();
  if (is_open()) event.append_to(pending_);
  return pending_.size() - before;
}

Result<void> WatchLogWriter::write() {
  if (!is_open() || (is_in_tree_ && pending_.empty() && !wants_compaction_)) return {};
  // Compact before appending, so that every event is in the tree of at least one commit.
  const bool is_due = std::exchange(wants_compaction_, false) || newest_.size() >= header_.room;
  if (is_due && written_seq_ > header_.start) VXS_TRY(compact());
  for (std::string_view rest = pending_; !rest.empty();) {
    if (newest_.size() >= kPartBytes) VXS_TRY(start_part());
    const std::size_t size = std::min(rest.find('\n', kBatchBytes), rest.size() - 1) + 1;
    newest_ += rest.substr(0, size);
    rest.remove_prefix(size);
  }
  written_seq_ = std::max(header_.start, last_watch_seq(newest_));
  pending_.clear();
  if (pending_.capacity() > kBatchBytes) pending_.shrink_to_fit();
  is_in_tree_ = true;
  VXS_TRY(shadow_.write_file(kWatchLogFile, newest_));
  return shadow_.flush_special();
}

Result<void> WatchLogWriter::start_part() {
  // The part keeps its header, so that its blob usually exists already.
  VXS_TRY(shadow_.write_file(watch_log_part_path(header_.parts++), newest_));
  header_.room -= std::min<std::uint64_t>(header_.room, newest_.size());
  newest_ = header_.format();
  return {};
}

Result<void> WatchLogWriter::compact() {
  std::vector<bool> in_effect;
  WatchReplay replay([&](std::size_t id) { in_effect[id] = false; });
  VXS_TRY(read_written([&](const WatchEvent& event) {
    in_effect.push_back(replay.apply(event, in_effect.size()));
  }));
  WatchLogHeader next{.start = written_seq_, .previous = branches_.head().seq, .room = kBatchBytes};
  std::string kept;
  std::size_t id = 0;
  // Each part that is read yields at most one new part, so no unread part is overwritten.
  for (std::uint64_t number = 0; number <= header_.parts; ++number) {
    const std::string text = VXS_TRY(read_part(number));
    for_each_watch_line(text, [&](std::string_view line) {
      if (in_effect[id++]) kept.append(line) += '\n';
    });
    if (kept.empty() || (kept.size() < kBatchBytes && number < header_.parts)) continue;
    VXS_TRY(shadow_.write_file(watch_log_part_path(next.parts++), kept));
    next.room += kept.size();
    kept.clear();
  }
  for (std::uint64_t number = next.parts; number < header_.parts; ++number) {
    VXS_TRY(shadow_.write_file(watch_log_part_path(number), {}));
  }
  header_ = next;
  newest_ = header_.format();
  return {};
}

Result<std::string> WatchLogWriter::read_part(std::uint64_t number) {
  if (number == header_.parts) return newest_;
  auto text = shadow_.read_file(watch_log_part_path(number));
  if (text && text->empty()) return damaged("corrupt tree: missing " + watch_log_part_path(number));
  return text;
}

Result<void> WatchLogWriter::read_written(const std::function<void(const WatchEvent&)>& visit) {
  for (std::uint64_t number = 0; number <= header_.parts; ++number) {
    const std::string text = VXS_TRY(read_part(number));
    for_each_watch_line(text, [&](std::string_view line) { visit(WatchEvent::parse(line)); });
  }
  return {};
}

Result<void> WatchLogWriter::read(const std::function<void(const WatchEvent&)>& visit) {
  VXS_TRY(read_written(visit));
  for_each_watch_line(pending_, [&](std::string_view line) { visit(WatchEvent::parse(line)); });
  return {};
}

Result<void> WatchLogWriter::keep_across(const std::function<Result<void>()>& replace) {
  if (!is_in_tree_) return replace();
  const auto file = VXS_TRY(shadow_.find_object(kWatchLogFile));
  const auto parts = VXS_TRY(shadow_.find_object(kWatchLogDirectory));
  VXS_TRY(replace());
  VXS_TRY(shadow_.link_object(kWatchLogFile, EntryMode::kFile, file));
  return shadow_.link_object(kWatchLogDirectory, EntryMode::kDirectory, parts);
}

Result<void> WatchLogWriter::save_pending() {
  // After a crash, the next writer may start from either the published head or the new one.
  std::string text = select_watch_lines(published_pending_, 0, written_seq_) + pending_;
  if (text.empty() ? saved_.empty() : saved_.ends_with(text)) return {};
  const std::string name(kPendingWatchesFile);
  VXS_TRY(text.empty() ? files_.remove(name) : files_.replace_file(name, with_checksum(text)));
  saved_ = std::move(text);
  return {};
}

void WatchLogWriter::on_published() { published_pending_ = pending_; }

}  // namespace vxs::store
