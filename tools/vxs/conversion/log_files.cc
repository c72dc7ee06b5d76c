#include "tools/vxs/conversion/log_files.hh"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "tools/vxs/ingest/ingest.hh"
#include "tools/vxs/ingest/refusal_cause.hh"
#include "tools/vxs/ingest/rotated_name.hh"

namespace vxs::tools {
namespace {

/// Five times a full set of oxenstored's own files. A syslog can keep gigabytes.
constexpr std::size_t kMaxLogSetBytes = std::size_t{128} << 20U;

using ingest::parse_rotated_name;
using ingest::RotatedName;

/// Returns the paths by age.
Result<std::map<std::uint64_t, std::string>> list_older_files(const std::filesystem::path& path) {
  namespace fs = std::filesystem;
  const RotatedName own = parse_rotated_name(path.filename().string());
  const fs::path directory = path.has_parent_path() ? path.parent_path() : fs::path(".");
  std::map<std::uint64_t, std::string> older;
  std::error_code error, ignored;
  for (fs::directory_iterator entry(directory, error); !error && entry != fs::end(entry);
       entry.increment(error)) {
    const fs::path name = entry->path().filename();
    const RotatedName other = parse_rotated_name(name.string());
    if (other.log != own.log || other.age <= own.age || !entry->is_regular_file(ignored)) continue;
    // Prefer the original to a compressed copy.
    const std::string file = path.parent_path() / name;
    std::string& chosen = older[other.age];
    if (chosen.empty() || file.size() < chosen.size()) chosen = file;
  }
  if (error) return os_error("cannot list", directory.string(), error.value());
  return older;
}

}  // namespace

Result<LogFiles> open_log_files(const std::string& path, ingest::Warnings& warnings) {
  using Format = store::HistorySource::Kind;
  constexpr std::size_t kIdentifyingBytes = 256;
  LogFiles files;
  std::set<std::string_view> beginnings;
  std::size_t total_bytes = 0;
  const auto add = [&](const std::string& name, MappedInput file) {
    // A rotation during this call gives a file a second name.
    if (!beginnings.insert(file.text().substr(0, kIdentifyingBytes)).second) return;
    total_bytes += file.text().size();
    files.inputs.push_back({.name = name, .text = file.text()});
    files.mappings.push_back(std::move(file));
  };
  const auto skip = [&](const std::string& name, const std::string& reason) {
    warnings.add(name, reason);
    warnings.note(store::Caveat::kSkipped);
  };
  auto opened = MappedInput::open(path, kMaxLogSetBytes);
  if (!opened && opened.error().code == EFBIG)
    return with_hint(opened.error(),
                     "convert it once with 'vxs ingest FILE', and query the result");
  MappedInput newest = VXS_TRY(std::move(opened));
  const bool is_empty = newest.text().empty();  // It has just been rotated.
  auto format = ingest::detect_format(newest.text());
  add(path == "-" ? "standard input" : path, std::move(newest));
  std::error_code ignored;
  if (format == Format::kDump || (!format && !is_empty) || path == "-" ||
      !std::filesystem::is_regular_file(path, ignored))
    return files;
  const auto older = list_older_files(path);
  if (!older) {
    warnings.add(path, "cannot find its rotated files: " + older.error().message);
    return files;
  }
  std::uint64_t previous_age = std::max<std::uint64_t>(parse_rotated_name(path).age, 1);
  for (const auto& [age, name] : *older) {
    auto file = MappedInput::open(name, kMaxLogSetBytes - total_bytes);
    files.omits_oldest = !file && file.error().code == EFBIG;
    if (files.omits_oldest) break;
    if (age > std::exchange(previous_age, age) + 1 && age < ingest::kDatedAge / 2)
      skip(name, "the file that follows it is missing");
    if (file && file->text().empty()) continue;
    if (const auto advice = file ? ingest::unpacking_advice(file->text()) : ""; !advice.empty()) {
      skip(name, "skipped this file, which is " + std::string(advice));
      continue;
    }
    const auto found = file ? ingest::detect_format(file->text()) : std::nullopt;
    if (!found || found == Format::kDump || (format && found != format)) {
      skip(name, file ? "skipped this file, which is not in the format of the log"
                      : file.error().message);
      continue;
    }
    format = found;
    add(name, *std::move(file));
  }
  if (is_empty && files.inputs.size() > 1) files.inputs.erase(files.inputs.begin());
  return files;
}

std::string find_source_below(const std::string& directory) {
  namespace fs = std::filesystem;
  constexpr int kMaxDepth = 5, kMaxEntries = 50'000;
  constexpr std::array<std::string_view, 4> kBestFirst{"history.git", "xenstored-access.log",
                                                       "xenstored-trace.log", "xenstore-ls"};
  std::string best;
  std::pair<std::size_t, std::size_t> best_rank{kBestFirst.size(), 0};
  std::error_code error, ignored;
  fs::recursive_directory_iterator entry(directory, fs::directory_options::skip_permission_denied,
                                         error);
  for (int count = 0; !error && entry != fs::end(entry) && count < kMaxEntries;
       entry.increment(error), ++count) {
    const std::string name = entry->path().filename();
    const auto* const kind = std::ranges::find_if(
        kBestFirst, [&](std::string_view start) { return name.starts_with(start); });
    if (entry.depth() == kMaxDepth || kind != kBestFirst.end()) entry.disable_recursion_pending();
    // The current file of a log has the shortest name.
    const std::pair rank(static_cast<std::size_t>(kind - kBestFirst.begin()), name.size());
    if (rank >= best_rank || (entry->is_regular_file(ignored) && entry->file_size(ignored) == 0))
      continue;
    best_rank = rank;
    best = entry->path();
  }
  return best;
}

}  // namespace vxs::tools
