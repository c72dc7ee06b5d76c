#include "store/history/format/history_source.hh"

#include <algorithm>
#include <utility>

#include "store/base/text.hh"

namespace vxs::store {
namespace {

constexpr std::array<std::pair<HistorySource::Kind, std::string_view>, 3> kSourcePrefixes{
    {{HistorySource::Kind::kDump, "ingested-dump-"},
     {HistorySource::Kind::kAccessLog, "ingested-access-log-"},
     {HistorySource::Kind::kTraceLog, "ingested-trace-log-"}}};
constexpr std::string_view kPartialSource = "partial-";
constexpr std::string_view kSourceWithoutPermissions = "no-permissions-";

struct CaveatText {
  Caveat caveat;
  std::string_view name, description;
};
constexpr auto kCaveatTexts = std::to_array<CaveatText>({
    {Caveat::kFiltered, "filtered", "the log may have been filtered"},
    {Caveat::kSkipped, "skipped", "some lines were missing or could not be used"},
    {Caveat::kMasked, "masked", "some values were masked"},
    {Caveat::kSuperseded, "superseded", "only the last of several dumps was used"},
    {Caveat::kMerged, "merged", "separate listings were assumed to show the same moment"},
    {Caveat::kAssumedDom0, "assumed-dom0", "nodes without a full path were assumed to be in dom0"},
    {Caveat::kAssumedCommits, "assumed-commits",
     "transactions were assumed to have been committed"},
    {Caveat::kDisordered, "disordered", "the lines are out of order, or the clock was set back"},
    {Caveat::kSeveralHosts, "several-hosts", "the log has several hosts, and only one was read"},
});

}  // namespace

bool HistorySource::has(Caveat caveat) const noexcept {
  return std::ranges::find(caveats, caveat) != caveats.end();
}

std::vector<std::string> HistorySource::describe_caveats() const {
  std::vector<std::string> descriptions;
  for (const CaveatText& text : kCaveatTexts) {
    if (text.caveat == Caveat::kFiltered && is_mixed()) continue;
    if (has(text.caveat)) descriptions.emplace_back(text.description);
  }
  return descriptions;
}

std::string ingested_boot_id(const HistorySource& source, std::uint64_t boot) {
  std::string id;
  for (const auto& [kind, prefix] : kSourcePrefixes) {
    if (kind == source.kind) id = prefix;
  }
  if (source.is_partial) id += kPartialSource;
  if (!source.has_permissions) id += kSourceWithoutPermissions;
  id += std::to_string(boot);
  for (const Caveat caveat : source.caveats) {
    id.append(".").append(std::ranges::find(kCaveatTexts, caveat, &CaveatText::caveat)->name);
  }
  return id;
}

HistorySource parse_history_source(std::string_view boot_id) {
  for (const auto& [kind, prefix] : kSourcePrefixes) {
    if (!consume_prefix(boot_id, prefix)) continue;
    const bool is_partial = consume_prefix(boot_id, kPartialSource);
    HistorySource source{.kind = kind,
                         .is_partial = is_partial,
                         .has_permissions = !boot_id.starts_with(kSourceWithoutPermissions)};
    while (!boot_id.empty()) {
      const std::string_view name = consume_until(boot_id, '.');
      for (const CaveatText& text : kCaveatTexts) {
        if (text.name == name && !source.has(text.caveat)) source.caveats.push_back(text.caveat);
      }
    }
    return source;
  }
  return {};
}

bool are_permissions_unknown(std::span<const protocol::PermEntry> entries) noexcept {
  return std::ranges::equal(entries, kUnknownPermissions);
}

}  // namespace vxs::store
