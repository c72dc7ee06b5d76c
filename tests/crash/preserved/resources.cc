#include "tests/crash/preserved/resources.hh"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>

#include "tests/support/processes.hh"

namespace vxs::test::preserved {

std::optional<ResourceUsage> read_resource_usage(pid_t pid) {
  const std::string root = "/proc/" + std::to_string(pid);
  std::error_code error;
  const std::filesystem::directory_iterator descriptors(root + "/fd", error);
  if (error) return std::nullopt;
  ResourceUsage usage;
  const auto count = [&usage](std::int64_t& counter, const std::string& file) {
    ++(file.find("/objects/pack/") != std::string::npos ? usage.pack_handles : counter);
  };
  for (const auto& descriptor : descriptors) {
    std::error_code ignored;
    count(usage.descriptors, std::filesystem::read_symlink(descriptor.path(), ignored).string());
  }
  std::ifstream maps(root + "/maps");
  for (std::string line; std::getline(maps, line);) {
#ifdef VXS_ASAN  // Its heap, from 0x600000000000, has mappings for each size class that is in use.
    if (line.find('-') == 12 && line >= "60" && line < "65") continue;
#endif
    const bool is_session = line.find("vxenstored-wire-area") != std::string::npos;
    count(is_session ? usage.session_mappings : usage.mappings, line);
  }
  std::ifstream statm(root + "/statm");
  std::int64_t size = 0, resident = 0;
  if (!(statm >> size >> resident)) return std::nullopt;
  usage.resident_kb = resident * (sysconf(_SC_PAGESIZE) / 1024);
  std::ifstream rollup(root + "/smaps_rollup");
  for (std::string word; rollup >> word;) {
    if (word == "Pss:") rollup >> usage.proportional_kb;
  }
  return usage;
}

std::size_t count_open_files(pid_t pid, const std::string& substring) {
  const std::string root = "/proc/" + std::to_string(pid);
  std::size_t count = 0;
  std::ifstream maps(root + "/maps");
  for (std::string line; std::getline(maps, line);)
    count += line.find(substring) != std::string::npos;
  std::error_code error;
  for (std::filesystem::directory_iterator it(root + "/fd", error), end; !error && it != end;
       it.increment(error)) {
    std::error_code ignored;
    count += std::filesystem::read_symlink(it->path(), ignored).string().find(substring) !=
             std::string::npos;
  }
  return count;
}

std::int64_t session_area_kb(pid_t supervisor) {
  struct stat status {};
  const std::string file = support::session_area_path(supervisor);
  return stat(file.c_str(), &status) == 0 ? status.st_blocks / 2 : 0;
}

std::string LeakDetector::add(ResourceUsage usage, std::size_t clients) {
  usage.descriptors -= static_cast<std::int64_t>(clients);
  samples_.push_back(usage);
  const ResourceUsage& first = samples_.front();
  const auto check_growth = [&](const char* resource, std::int64_t before, std::int64_t current,
                                std::int64_t slack) -> std::string {
    if (current <= before + slack) return "";
    return process_ + ": " + resource + " grew from " + std::to_string(before) + " to " +
           std::to_string(current) + "; the allowed increase is " + std::to_string(slack);
  };
  for (const std::string& error :
       {check_growth("descriptors", first.descriptors, usage.descriptors, slack_.descriptors),
        check_growth("mappings", first.mappings, usage.mappings, slack_.mappings),
        check_growth("pack descriptors and mappings", 0, usage.pack_handles, kMaxPackHandles),
        check_growth("session mappings", 0, usage.session_mappings,
                     kMaxSessionMappings + 3 * static_cast<std::int64_t>(clients)),
        check_growth("RSS (KiB)", first.resident_kb, usage.resident_kb, slack_.resident_kb)}) {
    if (!error.empty()) return error;
  }
  return "";
}

std::string LeakDetector::summary() const {
  if (samples_.empty()) return process_ + ": no samples";
  const auto range = [this](std::int64_t ResourceUsage::*member) {
    const auto [low, high] = std::minmax_element(
        samples_.begin(), samples_.end(),
        [member](const auto& a, const auto& b) { return a.*member < b.*member; });
    return std::to_string((*low).*member) + ".." + std::to_string((*high).*member);
  };
  return process_ + ": descriptors (excluding connections) " + range(&ResourceUsage::descriptors) +
         ", mappings " + range(&ResourceUsage::mappings) + ", RSS (KiB) " +
         range(&ResourceUsage::resident_kb) + " (" + std::to_string(samples_.size()) + " samples)";
}

}  // namespace vxs::test::preserved
