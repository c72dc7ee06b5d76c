#include "store/history/format/write_coalescer.hh"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "store/history/format/commit_message.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/trailer.hh"

namespace vxs::store {
namespace {

/// Runs of up to this many writes are not coalesced. Adding and removing a device takes fewer
/// writes to its state node, so each of those writes stays visible.
constexpr std::uint64_t kMaxUncoalescedWrites = 8;

/// A request such as "write /a 1→9 ×118".
struct ParsedRequest {
  std::string_view text;  // without the repeat count; for a run, its last write
  // The start of a run's first write, up to and including "→". Empty if this is not a run.
  std::string_view first;
  std::uint64_t count = 1;
};

struct ParsedRecord {
  std::string_view line;                                 // the Record line, without the newline
  std::string_view started_by;                           // the text of its Started-By line
  std::string_view domain_event;                         // the Domain-Event line, if any
  std::vector<std::optional<ParsedRequest>> requests{};  // nullopt: moved into a later record
};

/// Writes to one key by one client or guest, with no other change to the node in between.
struct Run {
  struct Position {
    std::size_t record = 0, request = 0;
  };
  std::vector<Position> positions;
  std::uint64_t count = 0;
};

/// Returns the text after `key`, up to the next space. `command=` is always the last field and may
/// contain spaces.
std::string_view record_field(std::string_view record, std::string_view key) {
  const std::size_t pos = record.find(key);
  if (pos == std::string_view::npos) return {};
  const std::string_view text = record.substr(pos + key.size());
  return key == " command=" ? text : text.substr(0, text.find(' '));
}

/// Returns true if both records come from the same guest or the same program on the host. Each
/// `xenstore-write` is a separate process, so its caller is compared as well.
bool has_same_actor(const ParsedRecord& a, const ParsedRecord& b) {
  const auto caller = [](const ParsedRecord& record) {
    return process_field(tool_caller(record_field(record.line, " command="), record.started_by),
                         "command");
  };
  const auto field_matches = [&](std::string_view key) {
    return record_field(a.line, key) == record_field(b.line, key);
  };
  return field_matches(" domain=") && field_matches(" incarnation=") &&
         field_matches(" command=") && caller(a) == caller(b);
}

class WriteCoalescer {
 public:
  explicit WriteCoalescer(std::string_view lines) {
    while (!lines.empty()) {
      Trailer trailer = consume_trailer(lines);
      if (trailer.key == TrailerKey::kRecord) {
        records_.emplace_back().line = trailer.line;
      } else if (records_.empty()) {
        continue;  // ignore lines before the first record
      } else if (trailer.key == TrailerKey::kRequest) {
        const std::uint64_t count = strip_repeat_count(trailer.text);
        add({.text = trailer.text, .first = {}, .count = count});
      } else if (trailer.key == TrailerKey::kStartedBy) {
        records_.back().started_by = trailer.text;
      } else {
        records_.back().domain_event = trailer.line;
      }
    }
  }

  [[nodiscard]] std::string text() const {
    std::string out;
    for (const ParsedRecord& record : records_) {
      const bool all_coalesced = !record.requests.empty() &&
                                 std::ranges::none_of(record.requests, [](const auto& request) {
                                   return request.has_value();
                                 });
      if (all_coalesced) continue;
      out.append(record.line).append("\n");
      if (!record.started_by.empty())
        append_trailer(out, TrailerKey::kStartedBy, record.started_by);
      if (!record.domain_event.empty()) out.append(record.domain_event).append("\n");
      for (const auto& request : record.requests) {
        if (request) append(out, *request);
      }
    }
    return out;
  }

 private:
  static void append(std::string& out, const ParsedRequest& request) {
    begin_trailer(out, TrailerKey::kRequest);
    const std::size_t arrow = request.text.find(kValueArrow);
    if (request.first.empty() || arrow == std::string_view::npos) {
      out += request.text;
    } else {
      out.append(request.first).append(request.text.substr(arrow + kValueArrow.size()));
    }
    append_repeat_count(out, request.count);
    out += '\n';
  }

  void add(ParsedRequest request) {
    ParsedRecord& record = records_.back();
    const RequestTrailer fields = RequestTrailer::parse(request.text);
    if (fields.op == "rm") end_runs_under(fields.path);
    if (fields.op != "write") {
      if (fields.op != "perms") runs_.erase(fields.path);
      record.requests.emplace_back(request);
      return;
    }
    Run& run = runs_[fields.path];
    if (!run.positions.empty() && !has_same_actor(records_[run.positions.back().record], record))
      run = {};
    run.count += request.count;
    run.positions.push_back({records_.size() - 1, record.requests.size()});
    record.requests.emplace_back(request);
    if (run.count > kMaxUncoalescedWrites) coalesce(run);
  }

  /// Merges all requests of the run into its last one.
  void coalesce(Run& run) {
    if (run.positions.size() < 2) return;
    const Run::Position last = run.positions.back();
    run.positions.pop_back();
    ParsedRecord& last_record = records_[last.record];
    ParsedRequest& request = *last_record.requests[last.request];
    const ParsedRequest& first =
        *records_[run.positions[0].record].requests[run.positions[0].request];
    const std::size_t arrow = first.text.find(kValueArrow);
    request.first = first.first;
    if (first.first.empty() && arrow != std::string_view::npos) {
      request.first = first.text.substr(0, arrow + kValueArrow.size());
    }
    request.count = run.count;
    for (const Run::Position& position : run.positions) {
      ParsedRecord& earlier_record = records_[position.record];
      // Only a connection's first record has a Started-By line, so carry it over.
      const bool same_connection = record_field(earlier_record.line, " connection=") ==
                                   record_field(last_record.line, " connection=");
      if (last_record.started_by.empty() && same_connection)
        last_record.started_by = earlier_record.started_by;
      earlier_record.requests[position.request].reset();
    }
    run.positions = {last};
  }

  void end_runs_under(std::string_view path) {
    const std::string prefix = std::string(path) + '/';
    auto it = runs_.lower_bound(prefix);
    while (it != runs_.end() && it->first.starts_with(prefix)) it = runs_.erase(it);
  }

  std::vector<ParsedRecord> records_;
  std::map<std::string_view, Run> runs_;  // keyed by node path
};

}  // namespace

std::string coalesce_writes(std::string_view lines) { return WriteCoalescer(lines).text(); }

}  // namespace vxs::store
