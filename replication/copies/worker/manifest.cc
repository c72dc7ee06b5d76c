#include "replication/copies/worker/manifest.hh"

#include <fmt/format.h>
#include <algorithm>
#include <ctime>

#include "daemon/process/host_info.hh"
#include "store/base/clocks.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/copy_record.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/index/index_part.hh"
#include "store/history/writer/redaction_rules.hh"

namespace vxs::replication::copy_worker {

namespace {

constexpr std::int64_t kManifestFormat = 1;
constexpr std::string_view kProgressFile = "copy-progress";
constexpr std::size_t kMaxEpochs = 4096;
constexpr std::size_t kMaxRuleBytes = 64U << 10U;
constexpr std::uint64_t kMaxEpochBytes = std::uint64_t{1} << 44U;

std::string format_numbers(const EpochNumbers& numbers) {
  std::string text;
  for (const auto& [epoch, value] : numbers) text += fmt::format("{} {}\n", epoch, value);
  return text;
}

EpochNumbers parse_numbers(std::string_view text) {
  EpochNumbers numbers;
  for (std::string_view line : split_lines(text)) {
    const auto epoch = parse_integer<std::uint32_t>(consume_until(line, ' '));
    if (epoch)
      numbers[*epoch] = std::min(parse_integer<std::uint64_t>(line).value_or(0), kMaxEpochBytes);
  }
  return numbers;
}

bool is_plausible(const store::EpochBoundary& boundary) {
  constexpr std::int64_t kLimit = std::int64_t{1} << 59;
  return boundary.seq < Seq{kLimit} && boundary.time_us > -kLimit && boundary.time_us < kLimit;
}

}  // namespace

Fields Manifest::format() const {
  Fields fields;
  fields.add_number("manifest", kManifestFormat);
  fields.add("stamp", stamp);
  fields.add_number("is-copy", is_copy ? 1 : 0);
  fields.add_number("age-us", age_us);
  fields.add_number("max-age", max_age_seconds);
  fields.add_number("system-us", system_us);
  fields.add_number("expiry-us", expiry_us);
  fields.add_number("seq", head.seq);
  fields.add("boot", head.boot_id);
  fields.add("epoch", store::format_epochs(epochs));
  fields.add("size", format_numbers(sizes));
  fields.add("pinned", format_numbers(pinned));
  fields.add("missing", store::format_missing_periods(missing));
  fields.add("pin", format_commits(pins));
  fields.add("rule", format_rules(rules));
  fields.add("pending-watch", pending_watches);
  fields.add("over-quota", over_quota);
  fields.add("earlier", format_numbers(earlier));
  return fields;
}

Result<Manifest> Manifest::parse(const Fields& fields) {
  if (fields.number("manifest") != kManifestFormat)
    return invalid("invalid manifest: unsupported format");
  Manifest manifest{.stamp = fields.word("stamp"),
                    .is_copy = fields.number("is-copy") != 0,
                    .age_us = fields.number("age-us"),
                    .max_age_seconds = std::clamp<std::int64_t>(fields.number("max-age"), 0,
                                                                std::int64_t{1} << 38),
                    .system_us = fields.number("system-us"),
                    .expiry_us = fields.number("expiry-us"),
                    .epochs = store::parse_epochs(fields.lines("epoch")),
                    .sizes = parse_numbers(fields.lines("size")),
                    .pinned = parse_numbers(fields.lines("pinned")),
                    .head = {.seq = fields.count("seq"), .boot_id = fields.word("boot")},
                    .missing = store::parse_missing_periods(fields.lines("missing")),
                    .pins = parse_commits(fields.lines("pin")),
                    .rules = parse_rules(fields.lines("rule")),
                    .pending_watches = fields.lines("pending-watch"),
                    .over_quota = fields.lines("over-quota"),
                    .earlier = parse_numbers(fields.lines("earlier"))};
  if (manifest.sizes.size() > kMaxEpochs || manifest.pinned.size() > kMaxEpochs ||
      manifest.pins.size() > kMaxEpochs || manifest.earlier.size() > 2 * kMaxEarlierCopies ||
      fields.lines("rule").size() > kMaxRuleBytes)
    return invalid("invalid manifest: too many epochs, pins or rules");
  if (manifest.epochs.empty() && (!manifest.is_copy || !fields.lines("epoch").empty()))
    return invalid("invalid manifest: expected a list of epochs");
  std::erase_if(manifest.pins, [](const auto& pin) { return !store::is_pin_name(pin.first); });
  store::EpochNumber previous = 0;
  for (const store::Epoch& epoch : manifest.epochs) {
    if (epoch.number <= previous || !manifest.sizes.contains(epoch.number) || epoch.is_set_aside ||
        epoch.awaits_snapshot() || (epoch.is_adopted && previous != 0) ||
        epoch.end.heads[store::kMainBranch].is_null() || !is_plausible(epoch.start) ||
        !is_plausible(epoch.end))
      return invalid(fmt::format("invalid manifest: epoch {} is malformed", epoch.number));
    previous = epoch.number;
    manifest.head.heads = epoch.end.heads;
  }
  return manifest;
}

Progress Progress::read(store::RepositoryFiles& files) {
  const Fields fields{files.read_verified_state(kProgressFile).value_or("")};
  if (fields.text.empty()) return {};
  return {parse_numbers(fields.lines("size")),
          parse_numbers(fields.lines("evicted")),
          parse_numbers(fields.lines("fingerprint")),
          parse_numbers(fields.lines("rewound")),
          parse_numbers(fields.lines("pinned")),
          parse_numbers(fields.lines("unfit")),
          parse_numbers(fields.lines("earlier")),
          parse_numbers(fields.lines("failures")),
          fields.number("expiry-skew-us"),
          fields.count("slice-commits"),
          fields.count("unindexed")};
}

Result<void> Progress::write(store::RepositoryFiles& files) const {
  Fields fields;
  fields.add("size", format_numbers(sizes));
  fields.add("pinned", format_numbers(pinned));
  fields.add("evicted", format_numbers(evicted));
  fields.add("fingerprint", format_numbers(fingerprints));
  fields.add("rewound", format_numbers(rewound));
  fields.add("unfit", format_numbers(unfit));
  fields.add("earlier", format_numbers(earlier));
  fields.add("failures", format_numbers(failures));
  fields.add_number("expiry-skew-us", expiry_skew_us);
  fields.add_number("slice-commits", slice_commits);
  fields.add_number("unindexed", unindexed);
  if (files.read_verified_state(kProgressFile) == fields.text) return {};
  return files.write_state(kProgressFile, fields.text);
}

std::string format_commits(const NamedCommits& commits) {
  std::string text;
  for (const auto& [name, id] : commits) text += fmt::format("{} {}\n", id.hex(), name);
  return text;
}

NamedCommits parse_commits(std::string_view text) {
  NamedCommits commits;
  for (std::string_view line : split_lines(text)) {
    if (const auto id = store::ObjectId::from_hex(consume_until(line, ' ')))
      commits.emplace(line, *id);
  }
  return commits;
}

Rules parse_rules(std::string_view text) {
  Rules rules;
  for (const std::string_view rule : split_words(text)) rules.emplace(rule);
  return rules;
}

std::string format_rules(const Rules& rules) {
  std::string text;
  for (const std::string& rule : rules) text += rule + '\n';
  return text;
}

Result<Rules> read_rules(store::RepositoryFiles& files) {
  const std::string text = VXS_TRY(files.read_state(store::RedactionRules::kFile));
  return parse_rules(text);
}

const store::Epoch* find_epoch(std::span<const store::Epoch> epochs, store::EpochNumber number) {
  const auto epoch = std::ranges::find(epochs, number, &store::Epoch::number);
  return epoch == epochs.end() ? nullptr : &*epoch;
}

Result<store::RecordedHead> read_head(store::RepositoryFiles& files) {
  store::RecordedHead head;
  for (const store::BranchIndex branch : store::kBranches) {
    const auto id = files.read_ref(store::branch_ref(branch));
    if (!id && id.error().kind != Error::Kind::kDamaged) return tl::unexpected(id.error());
    head.heads[branch] = id.value_or(store::ObjectId{});
  }
  const auto recorded = VXS_TRY(store::read_recorded_heads(files));
  for (const store::RecordedHead& line : recorded) {
    if (line.heads[store::kMainBranch] == head.heads[store::kMainBranch]) return line;
  }
  return head;
}

Result<store::EpochBoundary> boundary_at(store::ObjectStore& objects,
                                         const store::BranchHeads& heads) {
  std::string text;
  const store::ParsedCommit commit = VXS_TRY(objects.read_commit(heads[store::kMainBranch], text));
  const store::EpochBoundary boundary{store::newest_seq_trailer(commit.message),
                                      store::time_trailer(commit.message).value_or(0), heads};
  if (boundary.seq == 0 || !is_plausible(boundary))
    return damaged("invalid commit " + heads[store::kMainBranch].hex() +
                   ": expected a sequence number and a time");
  return boundary;
}

Result<store::AgeClock> read_clock(store::RepositoryFiles& files) {
  const auto saved = VXS_TRY(store::AgeClock::read(files));
  store::AgeClock clock = saved.value_or(store::AgeClock(unix_time_us()));
  clock.advance({unix_time_us(), since_boot_us(), daemon::boot_id()});
  return clock;
}

EpochNumbers identify_earlier(store::RepositoryFiles& files) {
  EpochNumbers found;
  for (const std::string& path : store::earlier_copies(files.path())) {
    store::RepositoryFiles earlier(files.env(), path, false);
    const auto epochs = store::read_epochs(earlier).value_or(std::vector<store::Epoch>());
    const auto name = parse_integer<std::uint32_t>(path.substr(path.rfind('/') + 1));
    if (name && !epochs.empty())
      found[*name] = static_cast<std::uint32_t>(epochs.back().start.time_us);
  }
  return found;
}

std::string earlier_path(const store::RepositoryFiles& files, std::uint64_t name) {
  return fmt::format("{}/{}/{}", files.path(), store::kEarlierCopiesDirectory, name);
}

EpochNumbers index_sizes(store::RepositoryFiles& files) {
  EpochNumbers sizes;
  const std::string directory = std::string(store::kIndexDirectory) + '/';
  for (const std::string& name : files.list(directory).value_or(std::vector<std::string>()))
    sizes[store::parse_epoch_file(name).epoch] += files.file_size(directory + name).value_or(0);
  return sizes;
}

}  // namespace vxs::replication::copy_worker
