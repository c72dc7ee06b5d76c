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

}  // namespace

std::string ingested_boot_id(const HistorySource& source, std::uint64_t boot) {
  std::string id;
  for (const auto& [kind, prefix] : kSourcePrefixes) {
    if (kind == source.kind) id = prefix;
  }
  if (source.is_partial) id += kPartialSource;
  if (!source.has_permissions) id += kSourceWithoutPermissions;
  return id + std::to_string(boot);
}

HistorySource parse_history_source(std::string_view boot_id) noexcept {
  for (const auto& [kind, prefix] : kSourcePrefixes) {
    if (!consume_prefix(boot_id, prefix)) continue;
    const bool is_partial = consume_prefix(boot_id, kPartialSource);
    return {.kind = kind,
            .is_partial = is_partial,
            .has_permissions = !boot_id.starts_with(kSourceWithoutPermissions)};
  }
  return {};
}

bool are_permissions_unknown(std::span<const protocol::PermEntry> entries) noexcept {
  return std::ranges::equal(entries, kUnknownPermissions);
}

}  // namespace vxs::store
