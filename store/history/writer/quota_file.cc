#include "store/history/writer/quota_file.hh"

#include <array>
#include <bit>
#include <optional>
#include <string_view>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kQuotaFile = "over-quota";
/// A line which means that an aggregate commit has not been written yet.
constexpr std::string_view kAggregatePending = "aggregate-pending";

using HandleHalves = std::array<std::uint64_t, 2>;

/// Formats a guest as "DOMID INCARNATION BURST HANDLE HANDLE", with the handle split into two
/// numbers.
std::string format_guest(const HistoryQuota::Guest& guest) {
  const auto [first, second] = std::bit_cast<HandleHalves>(guest.handle);
  std::string line = std::to_string(guest.domid);
  for (const std::uint64_t number : {guest.incarnation, guest.burst_bytes, first, second}) {
    line += ' ' + std::to_string(number);
  }
  return line + '\n';
}

std::optional<HistoryQuota::Guest> parse_guest(std::string_view line) {
  std::array<std::uint64_t, 5> numbers{};
  for (std::uint64_t& number : numbers) {
    const auto parsed = consume_integer<std::uint64_t>(line);
    if (!parsed) return std::nullopt;
    number = *parsed;
    if (!line.empty()) line.remove_prefix(1);
  }
  return HistoryQuota::Guest{
      .domid = static_cast<DomId>(numbers[0]),
      .incarnation = numbers[1],
      .burst_bytes = numbers[2],
      .handle = std::bit_cast<HistoryQuota::Handle>(HandleHalves{numbers[3], numbers[4]})};
}

}  // namespace

Result<QuotaFile::Contents> QuotaFile::load() {
  saved_text_ = VXS_TRY(files_.read_state(kQuotaFile));
  Contents contents;
  for (const std::string_view line : split_lines(saved_text_)) {
    if (line == kAggregatePending) contents.aggregate_pending = true;
    if (const auto guest = parse_guest(line)) contents.guests.push_back(*guest);
  }
  return contents;
}

Result<void> QuotaFile::save(const Contents& contents) {
  std::string text;
  if (contents.aggregate_pending) text = std::string(kAggregatePending) + '\n';
  for (const auto& guest : contents.guests) text += format_guest(guest);
  if (text == saved_text_) return {};
  VXS_TRY(files_.write_state(kQuotaFile, text));
  saved_text_ = std::move(text);
  return {};
}

}  // namespace vxs::store
