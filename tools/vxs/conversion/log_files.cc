#include "tools/vxs/conversion/log_files.hh"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "store/base/numbers.hh"
#include "tools/vxs/ingest/ingest.hh"

namespace vxs::tools {
namespace {

/// Five times a full set of oxenstored's own files. A syslog can keep gigabytes.
constexpr std::size_t kMaxLogSetBytes = std::size_t{128} << 20U;
/// The age of a file with a date is this number minus the date, so it exceeds any other age.
constexpr std::uint64_t kDatedAge = 1'000'000'000'000;

struct RotatedName {
  std::string log;        ///< The name of the current file.
  std::uint64_t age = 0;  ///< 0 for the current file, and greater for older ones.
};

RotatedName parse_rotated_name(std::string_view name) {
  for (const std::string_view suffix : {".gz", ".xz", ".bz2", ".zst"}) {
    if (name.ends_with(suffix)) name.remove_suffix(suffix.size());
  }
  const std::size_t mark = name.find_last_of(".-");
  if (mark == std::string_view::npos) return {std::string(name)};
  const std::string_view digits = name.substr(mark + 1);
  const auto number = parse_integer<std::uint32_t>(digits);
  const bool is_dated = name[mark] == '-';
  if (!number || (is_dated && digits.size() != 8 && digits.size() != 10))
    return {std::string(name)};
  // savelog(8) counts from 0.
  return {std::string(name.substr(0, mark)),
          is_dated ? kDatedAge - *number : std::uint64_t{*number} + 1};
}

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
  MappedInput newest = VXS_TRY(MappedInput::open(path));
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
    files.omits_oldest = total_bytes > kMaxLogSetBytes;
    if (files.omits_oldest) break;
    if (age > std::exchange(previous_age, age) + 1 && age < kDatedAge / 2)
      skip(name, "the file that follows it is missing");
    auto file = MappedInput::open(name);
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

}  // namespace vxs::tools
