#include "store/history/format/epochs.hh"

#include <fmt/format.h>
#include <optional>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

namespace {

/// There are two copies, because without the list the whole history would become a single epoch.
constexpr std::array<std::string_view, 2> kEpochListFiles{"epochs", "epochs-copy"};

std::string format_boundary(const EpochBoundary& boundary) {
  return fmt::format("{} {} {} {}", boundary.seq, boundary.time_us,
                     boundary.heads[kMainBranch].hex(), boundary.heads[kFailedBranch].hex());
}

/// Parses "NUMBER TREE_BYTES IS_ADOPTED IS_SET_ASIDE START END [DATES]". The dates are absent
/// from a history that 0.3.0 wrote last.
std::optional<Epoch> parse_epoch(std::string_view line) {
  bool is_valid = true;
  const auto set = [&is_valid](auto& field, const auto& parsed) {
    is_valid = is_valid && parsed;
    if (parsed) field = *parsed;
  };
  const auto word = [&line] { return consume_until(line, ' '); };
  Epoch epoch;
  set(epoch.number, parse_integer<EpochNumber>(word()));
  set(epoch.tree_bytes, parse_integer<std::uint64_t>(word()));
  epoch.is_adopted = word() == "1";
  epoch.is_set_aside = word() == "1";
  for (EpochBoundary* boundary : {&epoch.start, &epoch.end}) {
    set(boundary->seq, parse_integer<Seq>(word()));
    set(boundary->time_us, parse_integer<std::int64_t>(word()));
    for (ObjectId& head : boundary->heads) set(head, ObjectId::from_hex(word()));
  }
  epoch.has_estimated_dates = line.empty();
  EpochDates& dates = epoch.dates;
  if (epoch.has_estimated_dates) {
    for (const std::int64_t time_us : {epoch.start.time_us, epoch.end.time_us}) {
      if (time_us > 0) dates.add(time_us, time_us);
    }
  }
  for (std::int64_t* time_us :
       {&dates.oldest_us, &dates.newest_us, &dates.first_recorded_us, &dates.last_recorded_us}) {
    if (!epoch.has_estimated_dates) set(*time_us, parse_integer<std::int64_t>(word()));
    *time_us = std::clamp<std::int64_t>(*time_us, 0, std::int64_t{1} << 60);
  }
  return is_valid ? std::optional(epoch) : std::nullopt;
}

}  // namespace

void EpochDates::add(std::int64_t time_us, std::int64_t recorded_us) noexcept {
  if (empty()) *this = {time_us, time_us, recorded_us, recorded_us};
  oldest_us = std::min(oldest_us, time_us);
  newest_us = std::max(newest_us, time_us);
  last_recorded_us = std::max(last_recorded_us, recorded_us);
}

void EpochDates::extend_to(std::int64_t time_us) noexcept {
  add(time_us, last_recorded_us + (time_us - newest_us));
}

std::string branch_ref(BranchIndex branch) {
  return fmt::format("refs/heads/{}", kBranchNames.at(branch));
}

std::string epoch_ref_prefix(BranchIndex branch) {
  return fmt::format("{}{}/", kEpochRefPrefix, kBranchNames.at(branch));
}

std::string pack_name(EpochNumber epoch, const ObjectId& checksum) {
  return fmt::format("pack-{}-{}", epoch, checksum.hex());
}

std::string index_file_name(EpochNumber epoch, const ObjectId& newest) {
  return fmt::format("part-{}-{}", epoch, newest.hex());
}

EpochFile parse_epoch_file(std::string_view name) noexcept {
  consume_until(name, '-');
  const auto epoch = parse_integer<EpochNumber>(consume_until(name, '-'));
  const auto id = ObjectId::from_hex(consume_until(name, '.'));
  return epoch && id ? EpochFile{*epoch, *id} : EpochFile{};
}

std::vector<Epoch> parse_epochs(std::string_view text) {
  std::vector<Epoch> epochs;
  for (const std::string_view line : split_lines(text)) {
    auto epoch = parse_epoch(line);
    if (!epoch) return {};
    // The clock may have been behind, but no epoch is older than its predecessor.
    if (epoch->has_estimated_dates && !epoch->dates.empty() && !epochs.empty())
      epoch->dates.add(epoch->dates.newest_us, epochs.back().dates.last_recorded_us);
    epochs.push_back(*epoch);
  }
  return epochs;
}

Result<std::vector<Epoch>> read_epochs(RepositoryFiles& files) {
  for (const std::string_view file : kEpochListFiles) {
    const auto text = VXS_TRY(files.read_verified_state(file));
    if (auto epochs = parse_epochs(text); !epochs.empty()) return epochs;
  }
  return std::vector<Epoch>();
}

std::string format_epochs(std::span<const Epoch> epochs) {
  std::string text;
  for (const Epoch& epoch : epochs) {
    text += fmt::format("{} {} {:d} {:d} {} {} {} {} {} {}\n", epoch.number, epoch.tree_bytes,
                        epoch.is_adopted, epoch.is_set_aside, format_boundary(epoch.start),
                        format_boundary(epoch.end), epoch.dates.oldest_us, epoch.dates.newest_us,
                        epoch.dates.first_recorded_us, epoch.dates.last_recorded_us);
  }
  return text;
}

Result<void> write_epochs(RepositoryFiles& files, std::span<const Epoch> epochs) {
  const std::string text = format_epochs(epochs);
  for (const std::string_view file : kEpochListFiles) {
    if (files.read_verified_state(file) != text) VXS_TRY(files.write_state(file, text));
  }
  return {};
}

}  // namespace vxs::store
