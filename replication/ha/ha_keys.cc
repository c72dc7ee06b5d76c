#include "replication/ha/ha_keys.hh"

#include <fmt/format.h>

#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

std::string report_key_name(std::string_view store, std::string_view host) {
  return fmt::format("{}host/{}", store_prefix(store), host);
}

std::string handover_key_name(std::string_view store) { return store_prefix(store) + "handover"; }

std::string handover_prefix(const LeaderKey& leader) {
  return fmt::format("term={} id={} successor=", leader.term, leader.id);
}

bool parse_report_line(std::string_view name, std::string_view value, MemberReport& report) {
  if (name == "term") report.term = parse_integer<std::uint64_t>(value).value_or(0);
  if (name == "id") report.id = value;
  if (name == "obstacle") report.obstacle = value;
  if (name == "cannot-reach-leader") report.cannot_reach_leader = true;
  if (name == "was-unreachable") report.was_unreachable = true;
  if (name != "witnessed" && name != "journal") return true;
  auto lineage = parse_lineage(value);
  if (!lineage) return false;
  (name == "journal" ? report.journal.emplace() : report.witnessed) = *std::move(lineage);
  return true;
}

}  // namespace

Transaction report_transaction(std::string_view store, const MemberReport& report) {
  std::string text = fmt::format("term {}\nid {}\n", report.term, report.id);
  if (!report.obstacle.empty()) {
    text += fmt::format("obstacle {}\n", report.obstacle.substr(0, report.obstacle.find('\n')));
  }
  if (report.cannot_reach_leader) text += "cannot-reach-leader\n";
  if (report.was_unreachable) text += "was-unreachable\n";
  if (report.witnessed != Lineage())
    text += fmt::format("witnessed {}\n", format_lineage(report.witnessed));
  if (report.journal) text += fmt::format("journal {}\n", format_lineage(*report.journal));
  return {.puts = {{report_key_name(store, report.host), std::move(text)}}};
}

ReadRequest reports_request(std::string_view store) {
  return prefix_request(report_key_name(store, {}));
}

std::vector<MemberReport> parse_reports(const Page& page) {
  std::vector<MemberReport> reports;
  for (const KeyValue& entry : page.keys) {
    MemberReport report{.host = entry.key.substr(entry.key.rfind('/') + 1),
                        .revision = entry.revision};
    bool is_valid = is_valid_name(report.host);
    for (std::string_view line : split_lines(entry.value)) {
      const std::string_view name = consume_until(line, ' ');
      is_valid = is_valid && parse_report_line(name, line, report);
    }
    if (is_valid && report.term > 0) reports.push_back(std::move(report));
  }
  return reports;
}

Transaction handover_transaction(std::string_view store, const LeaderKey& leader,
                                 std::string_view successor) {
  return {.puts = {{handover_key_name(store), handover_prefix(leader).append(successor)}}};
}

ReadRequest handover_and_reports_request(std::string_view store) {
  return {.from = handover_key_name(store), .to = reports_request(store).to};
}

std::string parse_handover(const Page& page, const LeaderKey& leader) {
  if (page.keys.empty()) return {};
  std::string_view text = page.keys.front().value;
  const bool is_valid = consume_prefix(text, handover_prefix(leader)) && is_valid_name(text);
  return is_valid && text != leader.host ? std::string(text) : std::string();
}

}  // namespace vxs::replication
