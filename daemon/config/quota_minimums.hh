// Finds the quotas that are too low for a Linux guest with one disk, the smallest ordinary VM.
#pragma once

#include <string>
#include <vector>

#include "daemon/config/config_files.hh"
#include "daemon/config/quota.hh"

namespace vxs::config {

struct UnusableQuota {
  Quota quota = Quota::kNodes;
  bool is_from_file = false;  ///< Otherwise an option has set it.
  std::string message;        ///< Starts with "FILE:LINE: " if it is from a file.
};

/// `quotas` is the result of `files` and any options.
[[nodiscard]] std::vector<UnusableQuota> find_unusable_quotas(const QuotaSettings& quotas,
                                                              const ConfigFiles& files);

}  // namespace vxs::config
