#include "store/history_reader/commit.hh"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "store/history/commit_message.hh"
#include "store/history/commit_object.hh"
#include "store/history/time_text.hh"

namespace vxs::store::reader {
namespace {

std::string_view take_line(std::string_view& rest) {
  const std::size_t end = std::min(rest.find('\n'), rest.size());
  const std::string_view line = rest.substr(0, end);
  rest.remove_prefix(std::min(end + 1, rest.size()));
  return line;
}

/// The number at the front of `text`; nothing if there is none.
std::optional<std::uint64_t> leading_number(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || (end != text.data() + text.size() && *end != ' ')) {
    return std::nullopt;
  }
  return value;
}

/// "Key: value" with a key of letters and hyphens.
std::optional<std::pair<std::string, std::string>> parse_trailer(std::string_view line) {
  const std::size_t colon = line.find(": ");
  if (colon == std::string_view::npos || colon == 0) return std::nullopt;
  const std::string_view key = line.substr(0, colon);
  const bool word = std::all_of(key.begin(), key.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-';
  });
  if (!word) return std::nullopt;
  return std::pair{std::string(key), std::string(line.substr(colon + 2))};
}

/// "1235..1250 16"
std::optional<HistoryFold> parse_fold(std::string_view text, bool is_summary = false) {
  HistoryFold fold{.first = 0, .last = 0, .is_summary = is_summary};
  const std::size_t dots = text.find("..");
  if (dots == std::string_view::npos) return std::nullopt;
  const auto [end, error] = std::from_chars(text.data(), text.data() + dots, fold.first);
  const auto last = leading_number(text.substr(dots + 2));
  if (error != std::errc{} || end != text.data() + dots || !last) return std::nullopt;
  fold.last = *last;
  return fold;
}

void split_message(std::string_view message, HistoryCommit& commit) {
  while (message.ends_with('\n')) message.remove_suffix(1);
  commit.subject = take_line(message);
  while (message.starts_with('\n')) message.remove_prefix(1);
  // The trailers are the last paragraph, if each of its lines is one.
  const std::size_t blank = message.rfind("\n\n");
  std::string_view last = blank == std::string_view::npos ? message : message.substr(blank + 2);
  std::vector<std::pair<std::string, std::string>> trailers;
  while (!last.empty()) {
    auto trailer = parse_trailer(take_line(last));
    if (!trailer) {
      trailers.clear();
      break;
    }
    trailers.push_back(*std::move(trailer));
  }
  if (trailers.empty()) {
    commit.body = message;
    return;
  }
  commit.trailers = std::move(trailers);
  if (blank != std::string_view::npos) commit.body = message.substr(0, blank);
}

/// `Time:`, or what git has, where an earlier version wrote the commit.
std::int64_t time_of(const ParsedCommit& commit) {
  return parse_utc_time(text_trailer(commit.message, "Time"))
      .value_or(commit.author_time * kSecondUs);
}

tl::unexpected<ReadError> damaged(const ObjectId& id) {
  return unreadable(fmt::format("cannot parse commit {}", id.hex()));
}

}  // namespace

std::string_view HistoryCommit::trailer(std::string_view key) const {
  const auto found = std::find_if(trailers.begin(), trailers.end(),
                                  [&](const auto& trailer) { return trailer.first == key; });
  return found == trailers.end() ? std::string_view() : std::string_view(found->second);
}

std::optional<HistoryFold> HistoryCommit::fold_range() const {
  if (const auto fold = parse_fold(trailer("Squashed"))) return fold;
  return parse_fold(trailer("Aggregated"), true);
}

std::optional<std::uint64_t> HistoryCommit::number(std::string_view key) const {
  return leading_number(trailer(key));
}

ReadResult<HistoryCommit> parse_commit(const ObjectId& id, std::string_view bytes) {
  auto parsed = store::parse_commit(bytes);
  if (!parsed) return damaged(id);
  HistoryCommit commit;
  commit.id = id;
  commit.tree = parsed->tree;
  commit.parents = std::move(parsed->parents);
  commit.time_us = time_of(*parsed);
  commit.committer_time = parsed->committer_time;
  split_message(parsed->message, commit);
  return commit;
}

ReadResult<CommitHead> parse_commit_head(const ObjectId& id, std::string_view bytes) {
  const auto parsed = store::parse_commit(bytes);
  if (!parsed) return damaged(id);
  const std::string_view message = parsed->message;
  CommitHead head;
  head.id = id;
  head.tree = parsed->tree;
  if (!parsed->parents.empty()) head.first_parent = parsed->parents[0];
  if (parsed->parents.size() > 1) head.second_parent = parsed->parents[1];
  head.time_us = time_of(*parsed);
  head.committer_time = parsed->committer_time;
  head.seq = newest_seq_trailer(message);
  head.first_seq = first_seq_trailer(message, head.seq);
  head.after = head.seq != 0 && number_trailer(message, "Seq") == 0;
  head.folded = !text_trailer(message, "Squashed").empty();
  head.gap = parse_fold(text_trailer(message, "Gap"));
  if (head.after) {
    head.epoch = number_trailer(message, kPreviousEpoch);
    head.split = is_seam(message) || !text_trailer(message, "Split").empty();
    head.summary = parse_fold(text_trailer(message, "Aggregated"), true);
  }
  return head;
}

}  // namespace vxs::store::reader
