#include "replication/copies/inventory.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <future>

#include "replication/etcd/fields.hh"

namespace vxs::replication {
namespace {

constexpr std::array<std::string_view, 4> kSharingNames{"shared", "in-memory", "opted-out",
                                                        "not-recorded"};
constexpr std::size_t kMaxStampBytes = 128, kMaxCopyErrorBytes = 400;
/// Keeps the arithmetic on a peer's numbers from overflowing.
constexpr std::int64_t kMaxPeerNumber = std::int64_t{1} << 52;

}  // namespace

std::string_view sharing_name(Sharing sharing) {
  return kSharingNames.at(static_cast<std::size_t>(sharing));
}

std::string format_offer(const Offer& offer) {
  return fmt::format("sharing={} stamp={} age-us={}", sharing_name(offer.sharing),
                     offer.state.stamp.empty() ? "-" : offer.state.stamp,
                     std::min(offer.state.age_us, kMaxPeerNumber));
}

Result<Offer> parse_offer(std::string_view text) {
  FieldReader fields(text);
  const std::string name = fields.word("sharing");
  const auto* const sharing = std::ranges::find(kSharingNames, name);
  SourceState state{.stamp = fields.word("stamp"), .age_us = fields.number<std::int64_t>("age-us")};
  if (!fields.is_valid() || sharing == kSharingNames.end() || state.stamp.size() > kMaxStampBytes ||
      state.age_us > kMaxPeerNumber) {
    return damaged("the description of the history is malformed");
  }
  if (state.stamp == "-") state.stamp.clear();
  return Offer{static_cast<Sharing>(sharing - kSharingNames.begin()), std::move(state)};
}

void CopyEntry::advance(std::chrono::nanoseconds elapsed) {
  if (offer.state.age_us >= 0) offer.state.age_us += elapsed / std::chrono::microseconds(1);
}

std::string format_inventory(const Inventory& inventory) {
  std::string text;
  for (const auto& [host, copy] : inventory) {
    text += fmt::format(
        "host={} {} generation={} seq={} bytes={} earlier={:d} complete={:d} stale={:d} error={}\n",
        host, format_offer(copy.offer), copy.generation, copy.seq, copy.bytes, copy.earlier,
        copy.is_complete, copy.is_stale, copy.error.substr(0, kMaxCopyErrorBytes));
  }
  return text;
}

Result<Inventory> parse_inventory(std::string_view text) {
  Inventory inventory;
  for (const std::string_view line : split_lines(text)) {
    FieldReader fields(line, "error");
    const std::string host = fields.word("host");
    Offer offer = VXS_TRY(parse_offer(line));
    offer.state.is_copy = true;
    inventory[host] = {.offer = std::move(offer),
                       .generation = fields.number<CopyGeneration>("generation"),
                       .seq = fields.number<std::uint64_t>("seq"),
                       .bytes = fields.number<std::uint64_t>("bytes"),
                       .earlier = fields.number<std::size_t>("earlier"),
                       .is_complete = fields.number<int>("complete") != 0,
                       .is_stale = fields.number<int>("stale") != 0,
                       .error = fields.text()};
    if (!fields.is_valid() || !is_valid_name(host) || inventory[host].generation > kMaxPeerNumber)
      return damaged("the list of copies is malformed");
  }
  return inventory;
}

CopySurvey survey_copies(CopyPolicy policy, const OpenHistory& open, const std::stop_token& stop,
                         const std::set<std::string>& skipped) {
  CopySurvey survey{.policy = std::move(policy), .started_at = std::chrono::steady_clock::now()};
  std::map<std::string, std::future<Result<std::string>>> replies;
  for (const Member& server : survey.policy.servers) {
    if (skipped.contains(server.name)) continue;
    replies[server.name] = std::async([&open, &stop, server] {
      return read_text_reply(open(server, std::string(kListRequest), stop));
    });
  }
  for (auto& [server, reply] : replies)
    survey.inventories.emplace(server, reply.get().and_then(parse_inventory));
  return survey;
}

}  // namespace vxs::replication
