// The file vxenstored/last-gap, which lets `vxs status` report missing changes without searching
// the commits.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// The newest range of records that the history lacks.
struct LastGap {
  static constexpr std::string_view kFile = "last-gap";

  std::int64_t time_us = 0;  ///< When the history continued, in microseconds since 1970.
  Seq first = 0, last = 0;
  std::string reason;  ///< One line.

  /// Returns nullopt if there has been no gap, or if the file cannot be read.
  [[nodiscard]] static std::optional<LastGap> read(RepositoryFiles& files);
  /// Errors: kIo.
  [[nodiscard]] Result<void> write(RepositoryFiles& files) const;
};

}  // namespace vxs::store
