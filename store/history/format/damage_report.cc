#include "store/history/format/damage_report.hh"

#include <algorithm>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

/// A state file with one line per finding: "TIME TEXT".
constexpr std::string_view kDamageReportFile = "damaged/report";
constexpr std::size_t kMaxDamageFindings = 20;

}  // namespace

Result<std::vector<DamageFinding>> read_damage_report(RepositoryFiles& files) {
  const auto text = VXS_TRY(files.read_state(kDamageReportFile));
  std::vector<DamageFinding> found;
  for (std::string_view line : split_lines(text)) {
    const auto time = parse_integer<std::int64_t>(consume_until(line, ' '));
    if (time) found.push_back({*time, std::string(line)});
  }
  return found;
}

Result<void> add_to_damage_report(RepositoryFiles& files, const DamageFinding& finding) {
  auto all = VXS_TRY(read_damage_report(files));
  std::erase_if(all, [&](const DamageFinding& old) { return old.text == finding.text; });
  all.push_back(finding);
  std::string text;
  for (std::size_t i = all.size() - std::min(all.size(), kMaxDamageFindings); i < all.size(); ++i) {
    text += std::to_string(all[i].time) + ' ' + all[i].text + '\n';
  }
  VXS_TRY(files.env().make_directories(files.path() + '/' + std::string(kDamagedDirectory)));
  return files.write_state(kDamageReportFile, text);
}

}  // namespace vxs::store
