#include "replication/locks/disk_lock.hh"

#include <fmt/format.h>

#include <algorithm>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication {

std::string format_holder(const Holder& holder) {
  return fmt::format("host={} boot={} id={} uuid={} since={} vm={}", holder.host, holder.boot_id,
                     holder.id, holder.uuid, holder.since, holder.vm);
}

std::optional<Holder> parse_holder(std::string_view line) {
  if (!std::ranges::all_of(line, [](char c) { return c >= ' ' && c <= '~'; })) return std::nullopt;
  const auto consume_field = [&line](std::string_view key, std::string& value) {
    if (!consume_prefix(line, key)) return false;
    value = consume_until(line, ' ');
    return !value.empty();
  };
  Holder holder;
  std::string since;
  if (!consume_field("host=", holder.host) || !consume_field("boot=", holder.boot_id) ||
      !consume_field("id=", holder.id) || !consume_field("uuid=", holder.uuid) ||
      !consume_field("since=", since) || !consume_prefix(line, "vm=")) {
    return std::nullopt;
  }
  constexpr std::int64_t kYear10000 = 253'402'300'800;
  holder.since = parse_integer<std::int64_t>(since).value_or(-1);
  if (holder.since < 0 || holder.since >= kYear10000) return std::nullopt;
  holder.vm = line;
  return holder;
}

std::string format_holders(const Holders& holders) {
  std::string value;
  for (const Holder& holder : holders) value += (value.empty() ? "" : "\n") + format_holder(holder);
  return value;
}

std::optional<Holders> parse_holders(std::string_view value) {
  Holders holders;
  for (const std::string_view line : split_lines(value)) {
    auto holder = parse_holder(line);
    if (!holder) return std::nullopt;
    holders.push_back(*std::move(holder));
  }
  return holders;
}

const Holder* find_conflict(const Holders& holders, const Holder& claim, bool is_receiver) {
  // Two machines may have the same name by mistake.
  const auto same_machine = [](const Holder& a, const Holder& b) {
    return a.host == b.host && a.boot_id == b.boot_id;
  };
  const auto sender = std::ranges::find_if(
      holders, [&](const Holder& other) { return !same_machine(other, claim); });
  if (sender != holders.end()) {
    if (!is_receiver) return &*sender;
    for (const Holder& other : holders) {
      const bool is_third_host = !same_machine(other, claim) && !same_machine(other, *sender);
      if (is_third_host || other.uuid != claim.uuid) return &other;
    }
  }
  return holders.size() < kMaxHolders ? nullptr : &holders.front();
}

}  // namespace vxs::replication
