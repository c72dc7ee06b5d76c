#include "store/history/reader/commit.hh"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store::reader {
namespace {

std::string_view take_line(std::string_view& rest) {
  const std::size_t end = std::min(rest.find('\n'), rest.size());
  const std::string_view line = rest.substr(0, end);
  rest.remove_prefix(std::min(end + 1, rest.size()));
  return line;
}

/// Parses the first word of `text` as a number. Returns nullopt if it is not one.
std::optional<std::uint64_t> leading_number(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || (end != text.data() + text.size() && *end != ' ')) {
    return std::nullopt;
  }
  return value;
}

/// Parses "Key: value", where the key consists of letters and hyphens.
std::optional<std::pair<std::string, std::string>> parse_trailer(std::string_view line) {
  const std::size_t colon = line.find(": ");
  if (colon == std::string_view::npos || colon == 0) return std::nullopt;
  const std::string_view key = line.substr(0, colon);
  const bool is_valid_key = std::all_of(key.begin(), key.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-';
  });
  if (!is_valid_key) return std::nullopt;
  return std::pair{std::string(key), std::string(line.substr(colon + 2))};
}

/// Parses a range such as "1235..1250 16", ignoring the count.
std::optional<RecordRange> parse_record_range(std::string_view text, bool is_aggregate = false) {
  RecordRange range{.first = 0, .last = 0, .is_aggregate = is_aggregate};
  const std::size_t dots = text.find("..");
  if (dots == std::string_view::npos) return std::nullopt;
  const auto [end, error] = std::from_chars(text.data(), text.data() + dots, range.first);
  const auto last = leading_number(text.substr(dots + 2));
  if (error != std::errc{} || end != text.data() + dots || !last) return std::nullopt;
  range.last = *last;
  return range;
}

void split_message(std::string_view message, HistoryCommit& commit) {
  while (message.ends_with('\n')) message.remove_suffix(1);
  commit.subject = take_line(message);
  while (message.starts_with('\n')) message.remove_prefix(1);
  // The last paragraph holds the trailers, provided that all of its lines parse as trailers.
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

/// Returns the `Time:` trailer, or the author time if the trailer is missing.
std::int64_t commit_time_us(const ParsedCommit& commit) {
  return parse_utc_time(text_trailer(commit.message, "Time"))
      .value_or(commit.author_time * kSecondUs);
}

tl::unexpected<Error> malformed_commit(const ObjectId& id) {
  return io_error(fmt::format("cannot parse commit {}", id.hex()));
}

}  // namespace

std::string_view HistoryCommit::trailer(std::string_view key) const {
  const auto found = std::find_if(trailers.begin(), trailers.end(),
                                  [&](const auto& trailer) { return trailer.first == key; });
  return found == trailers.end() ? std::string_view() : std::string_view(found->second);
}

std::optional<RecordRange> HistoryCommit::record_range() const {
  if (const auto range = parse_record_range(trailer("Squashed"))) return range;
  return parse_record_range(trailer("Aggregated"), true);
}

std::optional<std::uint64_t> HistoryCommit::number(std::string_view key) const {
  return leading_number(trailer(key));
}

Result<HistoryCommit> parse_commit(const ObjectId& id, std::string_view bytes) {
  auto parsed = store::parse_commit(bytes);
  if (!parsed) return malformed_commit(id);
  HistoryCommit commit;
  commit.id = id;
  commit.tree = parsed->tree;
  commit.parents = std::move(parsed->parents);
  commit.time_us = commit_time_us(*parsed);
  commit.committer_time = parsed->committer_time;
  split_message(parsed->message, commit);
  return commit;
}

Result<CommitHead> parse_commit_head(const ObjectId& id, std::string_view bytes) {
  const auto parsed = store::parse_commit(bytes);
  if (!parsed) return malformed_commit(id);
  const std::string_view message = parsed->message;
  CommitHead head;
  head.id = id;
  head.tree = parsed->tree;
  if (!parsed->parents.empty()) head.first_parent = parsed->parents[0];
  if (parsed->parents.size() > 1) head.second_parent = parsed->parents[1];
  head.time_us = commit_time_us(*parsed);
  head.committer_time = parsed->committer_time;
  head.seq = newest_seq_trailer(message);
  head.first_seq = first_seq_trailer(message, head.seq);
  head.is_after_seq = head.seq != 0 && number_trailer(message, "Seq") == 0;
  head.is_squashed = !text_trailer(message, "Squashed").empty();
  head.gap = parse_record_range(text_trailer(message, "Gap"));
  if (head.is_after_seq) {
    head.previous_epoch = number_trailer(message, kPreviousEpoch);
    head.is_structural = is_boundary_commit(message) || !text_trailer(message, "Split").empty();
    head.aggregated = parse_record_range(text_trailer(message, "Aggregated"), true);
  }
  return head;
}

}  // namespace vxs::store::reader
