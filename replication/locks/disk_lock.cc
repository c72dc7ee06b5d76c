#include "replication/locks/disk_lock.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <random>

#include "replication/etcd/fields.hh"

namespace vxs::replication {
namespace {

constexpr std::array<std::string_view, 3> kHolderStates{"running", "incoming", "saved"};

/// Two machines may have the same name by mistake.
bool same_machine(const Holder& a, const Holder& b) {
  return a.host == b.host && a.boot_id == b.boot_id;
}

}  // namespace

std::string_view holder_state_name(Holder::State state) {
  return kHolderStates.at(static_cast<std::size_t>(state));
}

std::string format_holder(const Holder& holder) {
  const std::string draining =
      holder.draining.empty() ? "" : fmt::format(" draining={}", fmt::join(holder.draining, ","));
  return fmt::format("host={} boot={} id={} uuid={} since={} state={}{} vm={}", holder.host,
                     holder.boot_id, holder.id, holder.uuid, holder.since,
                     holder_state_name(holder.state), draining, holder.vm);
}

std::optional<Holder> parse_holder(std::string_view line) {
  FieldReader fields(line, "vm");
  Holder holder{.host = fields.word("host"),
                .boot_id = fields.word("boot"),
                .id = fields.word("id"),
                .uuid = fields.word("uuid"),
                .since = fields.number<std::int64_t>("since"),
                .vm = fields.text()};
  const auto* const state =
      std::find(kHolderStates.begin(), kHolderStates.end(), fields.word("state"));
  if (!fields.is_valid() || state == kHolderStates.end()) return std::nullopt;
  constexpr std::int64_t kYear10000 = 253'402'300'800;
  if (holder.since < 0 || holder.since >= kYear10000) return std::nullopt;
  holder.state = static_cast<Holder::State>(state - kHolderStates.begin());
  holder.draining = fields.list("draining");  // optional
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

const Holder* find_conflict(const Holders& holders, const Holder& claim) {
  const auto saved = std::ranges::find_if(holders, &Holder::is_saved);
  if (saved != holders.end()) return &*saved;
  const auto sender = std::ranges::find_if(
      holders, [&](const Holder& other) { return !same_machine(other, claim); });
  if (sender != holders.end()) {
    if (claim.state != Holder::State::kIncoming) return &*sender;
    for (const Holder& other : holders) {
      const bool is_third_host = !same_machine(other, claim) && !same_machine(other, *sender);
      const bool is_draining = !same_machine(other, claim) && !other.draining.empty();
      if (is_third_host || is_draining || other.uuid != claim.uuid) return &other;
    }
  }
  return holders.size() < kMaxHolders ? nullptr : &holders.front();
}

bool has_two_writers(const Holders& holders) {
  for (const Holder& a : holders) {
    for (const Holder& b : holders) {
      if (a.is_saved() || b.is_saved() || same_machine(a, b)) continue;
      if (a.uuid != b.uuid || a.state == b.state) return true;
    }
  }
  return false;
}

void complete_migrations(Holders& holders) {
  for (Holder& holder : holders) {
    const auto is_sender = [&holder](const Holder& other) {
      return other.uuid == holder.uuid && other.state != Holder::State::kIncoming;
    };
    if (std::ranges::none_of(holders, is_sender)) holder.state = Holder::State::kRunning;
  }
}

std::string describe_holder(const Holder& holder) {
  if (holder.is_saved()) {
    return fmt::format("reserved for {}, which is saved on {}", holder.vm, holder.host);
  }
  if (!holder.draining.empty()) {
    return fmt::format("in use by {} on {}, whose last writes may still be in flight", holder.vm,
                       holder.host);
  }
  return fmt::format(
      "in use by {} on {} since {}{}", holder.vm, holder.host, format_lock_time(holder.since),
      holder.state == Holder::State::kIncoming ? " (the receiver of an unfinished migration)" : "");
}

std::string holder_advice(const std::string& disk, const Holder& holder) {
  if (holder.is_saved()) {
    return fmt::format(
        "run 'xl restore' there, or give up the image with 'vxs pool release {} --disk {}'",
        holder.host, disk);
  }
  if (holder.draining.empty())
    return fmt::format("if {0} is dead, run 'vxs pool release {0}'", holder.host);
  return fmt::format(
      "restore the storage paths of {0}, or power it off and run 'vxs pool release {0} "
      "--already-fenced'. If its storage works, run 'vxenstored-replicate lock detach {1}' there",
      holder.host, *holder.draining.begin());
}

std::string format_lock_time(std::int64_t since) {
  const std::time_t then = since, current = std::time(nullptr);
  std::tm parts{}, today{};
  ::localtime_r(&then, &parts);
  ::localtime_r(&current, &today);
  const bool is_today = parts.tm_year == today.tm_year && parts.tm_yday == today.tm_yday;
  std::array<char, 32> text{};
  return {text.data(),
          std::strftime(text.data(), text.size(), is_today ? "%H:%M" : "%Y-%m-%d %H:%M", &parts)};
}

std::string random_lock_id() {
  std::random_device random;
  return fmt::format("{:08x}{:08x}", random(), random());
}

}  // namespace vxs::replication
