#include "daemon/config/salvage.hh"

#include <algorithm>

#include "daemon/config/file.hh"

namespace vxs::config {
namespace {

// The fault is a comment in a final file that has no name.
constexpr std::string_view kFaultPrefix = "# ";
/// The daemon's whole status must fit into one reply.
constexpr std::size_t kMaxFaultBytes = 300;

}  // namespace

ConfigFiles salvage_files(const std::string& main_file, std::string_view fault,
                          const std::function<bool(const ConfigFiles&)>& is_valid) {
  ConfigFiles files;
  const auto try_add = [&](const ConfigFile& file) {
    files.push_back(file);
    if (is_valid(files)) return true;
    files.pop_back();
    return false;
  };
  for (const auto& file : read_each_config_file(main_file, false)) {
    if (!file || try_add(*file)) continue;
    for (const ConfigFile& setting : split_settings(*file)) try_add(setting);
  }
  std::string comment = std::string(kFaultPrefix).append(fault.substr(0, kMaxFaultBytes));
  std::ranges::replace_if(
      comment, [](char c) { return c < ' ' || c > '~'; }, '?');
  files.push_back({{}, comment});
  return files;
}

std::optional<std::string> fault_of(const ConfigFiles& files) {
  if (files.empty() || !files.back().name.empty() || !files.back().text.starts_with(kFaultPrefix))
    return std::nullopt;
  return files.back().text.substr(kFaultPrefix.size());
}

}  // namespace vxs::config
