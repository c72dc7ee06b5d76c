#include "tools/vxs/domain_usage.hh"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <string_view>

#include "daemon/client/query/queries.hh"
#include "daemon/host/config/quota.hh"
#include "protocol/escape.hh"
#include "store/base/byte_size.hh"
#include "store/base/result.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/vm.hh"

namespace vxs::tools {
namespace {

std::vector<std::string_view> split_words(std::string_view line) {
  std::vector<std::string_view> words;
  while (!line.empty()) {
    const std::size_t end = std::min(line.find(' '), line.size());
    if (end != 0) words.push_back(line.substr(0, end));
    line.remove_prefix(std::min(end + 1, line.size()));
  }
  return words;
}

std::uint64_t parse_counter(std::string_view word) {
  std::uint64_t number = 0;
  (void)std::from_chars(word.data(), word.data() + word.size(), number);
  return number;
}

/// Appends the domains in one reply to `domains`, skipping unrecognised lines. If the reply is
/// partial, returns the argument that requests the next part.
std::optional<std::string> parse_reply(std::string_view text, std::vector<DomainUsage>& domains) {
  std::optional<std::string> next_cursor;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const auto words = split_words(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    if (words.empty()) continue;
    if (words[0] == "more" && words.size() == 2) {
      next_cursor = std::string(words[1]);
    } else if (words[0] == "domid" && words.size() == 2) {
      domains.emplace_back();
      domains.back().domid = parse_counter(words[1]);
    } else if (domains.empty()) {
      continue;
    } else if (words[0] == "limited" && words.size() == 2) {
      domains.back().has_quotas = words[1] == "1";
    } else if (words[0] == "throttled") {
      domains.back().throttle_reasons.assign(words.begin() + 1, words.end());
    } else if (words.size() == 6) {
      domains.back().resources.push_back({.name = std::string(words[0]),
                                          .used = parse_counter(words[1]),
                                          .limit = parse_counter(words[2]),
                                          .peak = parse_counter(words[3]),
                                          .exceeded_count = parse_counter(words[4]),
                                          .last_exceeded_us = parse_counter(words[5])});
    }
  }
  return next_cursor;
}

}  // namespace

Result<std::vector<DomainUsage>, std::string> query_domain_usage(const std::string& socket,
                                                                 std::optional<DomId> domid) {
  std::vector<DomainUsage> domains;
  std::optional<std::string> cursor = std::to_string(domid.value_or(0));
  while (cursor) {
    std::string argument = *cursor;
    argument.push_back('\0');
    const auto text = VXS_TRY(send_control_command(socket, "vxs-quota", argument));
    const std::size_t previous_size = domains.size();
    cursor = parse_reply(text, domains);
    if (domid || domains.size() == previous_size) break;
  }
  if (domid) {
    std::erase_if(domains, [&](const auto& domain) { return domain.domid != *domid; });
  }
  return domains;
}

std::string domain_label(std::uint64_t domid, std::string_view name) {
  return store::reader::vm_label(protocol::escaped(name), static_cast<DomId>(domid));
}

std::string format_quota_exceeded(std::string_view label, const ResourceUsage& resource) {
  const auto time_us = static_cast<std::int64_t>(resource.last_exceeded_us / 1'000'000 * 1'000'000);
  return fmt::format("{} exceeded its '{}' quota ({}){} at {}", label, resource.name,
                     format_amount(resource, resource.limit),
                     resource.exceeded_count == 1
                         ? ""
                         : fmt::format(" {} times, most recently", resource.exceeded_count),
                     store::reader::format_local_time(time_us));
}

std::string format_amount(const ResourceUsage& resource, std::uint64_t amount) {
  using config::Quota;
  const auto quota = config::quota_from_name(resource.name);
  const bool is_size = quota == Quota::kMemory || quota == Quota::kSoftMemory ||
                       quota == Quota::kNodeSize || quota == Quota::kPathMax;
  return is_size ? format_size(amount) : std::to_string(amount);
}

}  // namespace vxs::tools
