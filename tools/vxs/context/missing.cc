#include "tools/vxs/context/missing.hh"

#include <algorithm>
#include <utility>

#include "store/base/plural.hh"
#include "store/history/format/report_marks.hh"
#include "store/history/reader/commit.hh"

namespace vxs::tools {
namespace {

/// Describes the newest ranges, and counts the others.
std::vector<std::string> describe_ranges(std::span<const reader::MissingRange> ranges) {
  constexpr std::size_t kMaxDescribed = 5;
  std::vector<std::string> lines;
  for (const auto& range : ranges.first(std::min(ranges.size(), kMaxDescribed)))
    lines.push_back(range.describe());
  if (ranges.size() > kMaxDescribed) {
    lines.push_back("changes may also be missing in " +
                    plural(ranges.size() - kMaxDescribed, "earlier period") +
                    " (see 'vxs status --history')");
  }
  return lines;
}

}  // namespace

void note_missing(Context& context, std::span<const reader::MissingRange> ranges) {
  constexpr auto kKind = Limit::Kind::kMissingChanges;
  if (!context.json()) {
    for (const std::string& line : describe_ranges(ranges)) context.limits.add({kKind, line});
    return;
  }
  for (const auto& range : ranges) context.limits.add({kKind, range.describe(), "", range});
}

void append_missing(std::string& message, std::span<const reader::MissingRange> ranges) {
  for (const std::string& line : describe_ranges(ranges)) message += "; " + line;
}

Result<void> note_missing(Context& context, const reader::Repository& repository,
                          const reader::ChainQuery& query) {
  if (!context.out.is_open()) return {};
  const auto head = VXS_TRY(repository.main_head());
  const auto ranges = VXS_TRY(reader::find_missing(repository, head, query));
  note_missing(context, ranges);
  return {};
}

tl::unexpected<Error> no_results(const reader::Repository& repository,
                                 const reader::ChainQuery& query, std::string message) {
  const auto head = VXS_TRY(repository.main_head());
  const auto ranges = VXS_TRY(reader::find_missing(repository, head, query));
  append_missing(message, ranges);
  if (!VXS_TRY(reader::history_source(repository)).has_times()) message += kNoPastSuffix;
  return not_found(std::move(message));
}

bool is_report(const reader::Repository& repository) {
  const auto head = repository.main_head().and_then(
      [&](const store::ObjectId& id) { return reader::read_commit(repository, id); });
  return head && store::is_report(head->message.boot_id);
}

tl::unexpected<Error> absent_node(const reader::Repository& repository, const std::string& path,
                                  const std::string& when) {
  const std::string hint = vm_path_hint(repository, path);
  const auto source = reader::history_source(repository).value_or(store::HistorySource());
  const bool is_filtered = is_report(repository);
  if (!is_filtered && !source.is_excerpt()) return not_found(path + " does not exist" + when, hint);
  const char* const name = is_filtered ? "report" : source.has_times() ? "log" : "dump";
  return reader::missing_moment(
      path + " is not in this " + name + when,
      hint.empty() ? "query the host itself, or the complete output of 'xenstore-ls -fp'" : hint);
}

}  // namespace vxs::tools
