#include "store/history/format/damaged_directory.hh"

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {
namespace {

/// A state file with one line per finding: "TIME TEXT".
constexpr std::string_view kDamageReportFile = "damaged/report";
constexpr std::size_t kMaxDamageFindings = 20;

/// Orders pack groups so that each is deleted before the groups that it depends on.
Seq deletion_rank(std::string_view group) noexcept {
  constexpr Seq kLast = std::numeric_limits<Seq>::max();
  if (consume_prefix(group, kEpochGroupPrefix)) return consume_integer<Seq>(group).value_or(0);
  if (group.starts_with(kHourRollup)) return kLast;
  return group.starts_with(kMinuteRollup) ? kLast - 1 : kLast - 2;
}

}  // namespace

Result<std::vector<DamageFinding>> DamagedDirectory::findings() {
  const auto text = VXS_TRY(files_.read_state(kDamageReportFile));
  std::vector<DamageFinding> found;
  for (std::string_view line : split_lines(text)) {
    const auto time = parse_integer<std::int64_t>(consume_until(line, ' '));
    if (time) found.push_back({*time, std::string(line)});
  }
  return found;
}

Result<void> DamagedDirectory::report(const DamageFinding& finding) {
  auto all = VXS_TRY(findings());
  std::erase_if(all, [&](const DamageFinding& old) { return old.text == finding.text; });
  all.push_back(finding);
  std::string text;
  for (std::size_t i = all.size() - std::min(all.size(), kMaxDamageFindings); i < all.size(); ++i) {
    text += std::to_string(all[i].time) + ' ' + all[i].text + '\n';
  }
  VXS_TRY(files_.env().make_directories(path()));
  return files_.write_state(kDamageReportFile, text);
}

Result<void> DamagedDirectory::create_repository(std::string_view packed_refs) {
  for (const char* directory : {"/objects/pack", "/objects/info", "/refs"}) {
    VXS_TRY(files_.env().make_directories(path() + directory));
  }
  if (files_.env().exists(path() + "/packed-refs")) return {};
  VXS_TRY(files_.replace_file(relative("/objects/info/alternates"), "../../../objects\n"));
  VXS_TRY(files_.replace_file(relative("/HEAD"), RepositoryFiles::kHeadContents));
  return files_.replace_file(relative("/packed-refs"), packed_refs);
}

Result<void> DamagedDirectory::take_pack(const std::string& name) {
  for (const char* suffix : {".pack", ".idx", ".keep"}) {
    const std::string file = "/objects/pack/" + name + suffix;
    if (!files_.env().exists(files_.path() + file)) continue;
    VXS_TRY(files_.env().rename_file(files_.path() + file, path() + file));
  }
  return files_.sync_directory(files_.path() + "/objects/pack");
}

Result<void> DamagedDirectory::save_state_file(std::string_view name, std::string_view bytes) {
  VXS_TRY(files_.env().make_directories(path()));
  return files_.replace_file(relative("/").append(name), bytes);
}

Result<std::uint64_t> DamagedDirectory::shrink_to(std::uint64_t max_bytes) {
  if (!files_.env().exists(path() + "/objects/pack")) return std::uint64_t{0};
  RepositoryFiles aside(files_.env(), path(), files_.syncs());
  struct Group {
    std::vector<std::string> files;
    std::uint64_t bytes = 0;
  };
  std::map<Seq, Group> groups;
  std::uint64_t total = 0;
  const auto names = VXS_TRY(aside.pack_names());
  for (const std::string& name : names) {
    const std::string label = aside.read_pack_group(name.substr(0, name.rfind('.'))).value_or("");
    const auto file = files_.env().open_file(path() + "/objects/pack/" + name, false);
    const std::uint64_t bytes = file ? (*file)->size().value_or(0) : 0;
    Group& group = groups[deletion_rank(label)];
    group.files.push_back("objects/pack/" + name);
    group.bytes += bytes;
    total += bytes;
  }
  for (const auto& [rank, group] : groups) {
    if (max_bytes != 0 && total <= max_bytes) break;
    for (const std::string& file : group.files) VXS_TRY(aside.remove(file));
    total -= group.bytes;
  }
  return total;
}

Result<void> DamagedDirectory::discard_history() {
  if (!files_.env().exists(path() + "/objects/pack")) return {};
  VXS_TRY(shrink_to(0));
  VXS_TRY(files_.remove(relative("/packed-refs")));
  VXS_TRY(files_.sync_directory(path() + "/objects/pack"));
  return files_.sync_directory(path());
}

}  // namespace vxs::store
