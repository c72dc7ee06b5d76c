#include "store/history/joined_writes.hh"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "store/history/commit_message.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kRecordLine = "Record: ";
constexpr std::string_view kRequestLine = "Request: ";
constexpr std::string_view kStarterLine = "Started-By: ";
constexpr std::string_view kBecomes = "→";
constexpr std::string_view kTimes = " ×";
/// Runs up to this length are not coalesced. Adding and removing a device takes fewer writes to its
/// state node, so those all stay visible.
constexpr std::uint64_t kToldEach = 8;

/// A request such as "write /a 1→9 ×118".
struct ToldRequest {
  std::string_view text;  // without the repeat count; for a run, its last write
  // The start of a run's first write, up to and including "→". Empty if this is not a run.
  std::string_view first;
  std::uint64_t times = 1;
};

struct ToldRecord {
  std::string_view line;                               // the Record line, without the newline
  std::string_view starter;                            // the Started-By line, without the newline
  std::string_view other;                              // the Domain-Event line, if any
  std::vector<std::optional<ToldRequest>> requests{};  // nullopt: moved into a later record
};

/// Writes to one key by one client or guest, with no other change to the node in between.
struct Row {
  struct Place {
    std::size_t record = 0, request = 0;
  };
  std::vector<Place> places;
  std::uint64_t times = 0;
};

std::string_view next_line(std::string_view& rest) {
  const std::string_view line = rest.substr(0, rest.find('\n'));
  rest.remove_prefix(std::min(line.size() + 1, rest.size()));
  return line;
}

/// Returns the text after `key`, up to the next space. `command=` is always the last field and may
/// contain spaces.
std::string_view record_field(std::string_view record, std::string_view key) {
  const std::size_t at = record.find(key);
  if (at == std::string_view::npos) return {};
  const std::string_view text = record.substr(at + key.size());
  return key == " command=" ? text : text.substr(0, text.find(' '));
}

/// Returns true if both records come from the same guest or the same program on the host. Each
/// `xenstore-write` is a separate process, so its caller is compared as well.
bool is_by_same(const ToldRecord& one, const ToldRecord& other) {
  const auto caller = [](const ToldRecord& record) {
    const std::string_view starter =
        record.starter.substr(std::min(kStarterLine.size(), record.starter.size()));
    return process_field(caller_of(record_field(record.line, " command="), starter), "command");
  };
  const auto has_same = [&](std::string_view key) {
    return record_field(one.line, key) == record_field(other.line, key);
  };
  return has_same(" domain=") && has_same(" incarnation=") && has_same(" command=") &&
         caller(one) == caller(other);
}

class Joiner {
 public:
  explicit Joiner(std::string_view lines) {
    while (!lines.empty()) {
      const std::string_view line = next_line(lines);
      if (line.starts_with(kRecordLine)) {
        records_.emplace_back().line = line;
      } else if (records_.empty()) {
        continue;  // ignore lines before the first record
      } else if (line.starts_with(kRequestLine)) {
        std::string_view text = line.substr(kRequestLine.size());
        const std::uint64_t times = take_times(text);
        add({.text = text, .first = {}, .times = times});
      } else {
        (line.starts_with(kStarterLine) ? records_.back().starter : records_.back().other) = line;
      }
    }
  }

  [[nodiscard]] std::string text() const {
    std::string out;
    for (const ToldRecord& record : records_) {
      const bool is_gone = !record.requests.empty() &&
                           std::ranges::none_of(record.requests, [](const auto& request) {
                             return request.has_value();
                           });
      if (is_gone) continue;
      for (const std::string_view line : {record.line, record.starter, record.other}) {
        if (!line.empty()) out.append(line).append("\n");
      }
      for (const auto& request : record.requests) {
        if (request) append(out, *request);
      }
    }
    return out;
  }

 private:
  static void append(std::string& out, const ToldRequest& request) {
    out += kRequestLine;
    const std::size_t arrow = request.text.find(kBecomes);
    if (request.first.empty() || arrow == std::string_view::npos) {
      out += request.text;
    } else {
      out.append(request.first).append(request.text.substr(arrow + kBecomes.size()));
    }
    if (request.times > 1) out.append(kTimes).append(std::to_string(request.times));
    out += '\n';
  }

  void add(ToldRequest request) {
    ToldRecord& record = records_.back();
    std::string_view rest = request.text;
    const std::string_view verb = rest.substr(0, rest.find(' '));
    rest.remove_prefix(std::min(verb.size() + 1, rest.size()));
    const std::string_view path = rest.substr(0, rest.find(' '));
    if (verb == "rm") end_rows_below(path);
    if (verb != "write") {
      if (verb != "perms") rows_.erase(path);
      record.requests.emplace_back(request);
      return;
    }
    Row& row = rows_[path];
    if (!row.places.empty() && !is_by_same(records_[row.places.back().record], record)) row = {};
    row.times += request.times;
    row.places.push_back({records_.size() - 1, record.requests.size()});
    record.requests.emplace_back(request);
    if (row.times > kToldEach) join(row);
  }

  /// Merges all requests of the run into its last one.
  void join(Row& row) {
    if (row.places.size() < 2) return;
    const Row::Place last = row.places.back();
    row.places.pop_back();
    ToldRecord& now = records_[last.record];
    ToldRequest& request = *now.requests[last.request];
    const ToldRequest& first = *records_[row.places[0].record].requests[row.places[0].request];
    const std::size_t arrow = first.text.find(kBecomes);
    request.first = first.first;
    if (first.first.empty() && arrow != std::string_view::npos) {
      request.first = first.text.substr(0, arrow + kBecomes.size());
    }
    request.times = row.times;
    for (const Row::Place& place : row.places) {
      ToldRecord& before = records_[place.record];
      // Only a connection's first record has a Started-By line, so carry it over.
      const bool is_same =
          record_field(before.line, " connection=") == record_field(now.line, " connection=");
      if (now.starter.empty() && is_same) now.starter = before.starter;
      before.requests[place.request].reset();
    }
    row.places = {last};
  }

  void end_rows_below(std::string_view path) {
    const std::string below = std::string(path) + '/';
    auto at = rows_.lower_bound(below);
    while (at != rows_.end() && at->first.starts_with(below)) at = rows_.erase(at);
  }

  std::vector<ToldRecord> records_;
  std::map<std::string_view, Row> rows_;  // keyed by node path
};

}  // namespace

std::uint64_t take_times(std::string_view& request) noexcept {
  const std::size_t at = request.rfind(kTimes);
  if (at == std::string_view::npos) return 1;
  const std::string_view digits = request.substr(at + kTimes.size());
  std::uint64_t times = 0;
  const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), times);
  // A " ×" inside a value is followed by the closing quote, so it is rejected here.
  if (read.ec != std::errc{} || read.ptr != digits.data() + digits.size()) return 1;
  request = request.substr(0, at);
  return times;
}

std::string join_writes(std::string_view lines) { return Joiner(lines).text(); }

}  // namespace vxs::store
