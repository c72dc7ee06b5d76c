#include "daemon/client/domain_usage.hh"

#include <fmt/format.h>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::client {
namespace {

template <typename Integer = std::uint64_t>
Integer number_or_zero(std::string_view word) {
  return parse_integer<Integer>(word).value_or(0);
}

/// Applies one of the lines that follow the "domid" line.
void parse_usage_line(const std::vector<std::string_view>& words, DomainUsage& domain) {
  const std::string_view key = words[0];
  if (key == "limited" && words.size() == 2) {
    domain.has_quotas = words[1] == "1";
  } else if (key == "throttled") {
    domain.throttle_reasons.assign(words.begin() + 1, words.end());
  } else if (key == "credits" && words.size() == 2) {
    domain.credits = number_or_zero<std::int64_t>(words[1]);
  } else if (key == "memory-parts" && words.size() == 5) {
    domain.memory = {.nodes = number_or_zero<std::int64_t>(words[1]),
                     .transactions = number_or_zero<std::int64_t>(words[2]),
                     .watches = number_or_zero<std::int64_t>(words[3]),
                     .queue = number_or_zero<std::int64_t>(words[4])};
  } else if (words.size() == 6) {
    domain.resources.push_back({.name = std::string(key),
                                .used = number_or_zero(words[1]),
                                .limit = number_or_zero(words[2]),
                                .peak = number_or_zero(words[3]),
                                .exceeded_count = number_or_zero(words[4]),
                                .last_exceeded_us = number_or_zero(words[5])});
  }
}

}  // namespace

std::string to_text(const DomainUsage& domain) {
  std::string text =
      fmt::format("domid {}\nlimited {}\nthrottled", domain.domid, domain.has_quotas ? 1 : 0);
  for (const std::string& reason : domain.throttle_reasons) text += ' ' + reason;
  const DomainUsage::Memory& memory = domain.memory;
  text += fmt::format("\ncredits {}\nmemory-parts {} {} {} {}\n", domain.credits, memory.nodes,
                      memory.transactions, memory.watches, memory.queue);
  for (const ResourceUsage& resource : domain.resources) {
    text += fmt::format("{} {} {} {} {} {}\n", resource.name, resource.used, resource.limit,
                        resource.peak, resource.exceeded_count, resource.last_exceeded_us);
  }
  return text;
}

std::string omitted_instances_line(std::uint64_t count) {
  return fmt::format("omitted {}\n", count);
}

Page<DomainUsage> parse_domain_usage(std::string_view text) {
  Page<DomainUsage> page;
  for (const std::string_view line : split_lines(text)) {
    const std::vector<std::string_view> words = split_nonempty(line, ' ');
    if (const auto next = parse_more_line(line)) {
      page.next = next;
    } else if (words.size() == 2 && words[0] == "domid") {
      page.entries.push_back({.domid = number_or_zero<DomId>(words[1])});
    } else if (!words.empty() && !page.entries.empty()) {
      parse_usage_line(words, page.entries.back());
    }
  }
  return page;
}

}  // namespace vxs::client
