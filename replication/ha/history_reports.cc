#include "replication/ha/history_reports.hh"

#include <fmt/format.h>

#include <algorithm>

#include "replication/pool/leader_key.hh"
#include "replication/pool/members.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication {

std::string HistoryReport::format() const {
  std::string text = fmt::format("term {}\nseq {}\nlast-missing {}\ncommands {}\n", term, seq,
                                 last_missing, commands);
  if (!error.empty()) text += fmt::format("error {}\n", error.substr(0, error.find('\n')));
  for (const std::string& host : followers) text += fmt::format("follower {}\n", host);
  for (const std::string& host : stalled) text += fmt::format("stalled {}\n", host);
  for (const std::string& rule : applied) text += fmt::format("applied {}\n", rule);
  return text + rules.format();
}

HistoryReport HistoryReport::parse(std::string_view text) {
  HistoryReport report;
  for (std::string_view value : split_lines(text)) {
    const std::string_view name = consume_until(value, ' ');
    const std::uint64_t number = parse_integer<std::uint64_t>(value).value_or(0);
    if (name == "term") report.term = number;
    if (name == "seq") report.seq = number;
    if (name == "last-missing") report.last_missing = number;
    if (name == "commands") report.commands = number;
    if (name == "error") report.error = value;
    if (name == "follower") report.followers.emplace(value);
    if (name == "stalled") report.stalled.emplace(value);
    if (name == "applied") report.applied.emplace(value);
    report.rules.parse_line(name, value);
  }
  return report;
}

ReadRequest history_reports_request(std::string_view store) {
  return prefix_request(store_prefix(store) + "copy/");
}

HistoryReports parse_history_reports(const Page& page) {
  HistoryReports reports;
  for (const KeyValue& entry : page.keys) {
    const std::string host = entry.key.substr(entry.key.rfind('/') + 1);
    if (is_valid_name(host)) reports[host] = HistoryReport::parse(entry.value);
  }
  return reports;
}

bool is_better_copy(const HistoryReport& a, const HistoryReport& b, Seq journal_start) {
  const bool can_continue_both = std::min(a.seq, b.seq) >= std::max<Seq>(journal_start, 1);
  if (can_continue_both && a.last_missing != b.last_missing) return a.last_missing < b.last_missing;
  return a.seq > b.seq;
}

bool has_better_standby(const HistoryReports& reports, const std::string& host,
                        const std::string& leader) {
  const auto found = reports.find(host);
  if (found == reports.end()) return false;
  const HistoryReport& own = found->second;
  return std::ranges::any_of(reports, [&](const auto& entry) {
    const HistoryReport& other = entry.second;
    if (entry.first == leader || other.term != own.term || other.seq == 0) return false;
    return own.seq == 0 || other.seq > own.seq + kMaxRecordsForIdleCopy ||
           (other.seq >= own.seq && other.last_missing < own.last_missing);
  });
}

}  // namespace vxs::replication
