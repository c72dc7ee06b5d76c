// Opens a log together with its rotated files, or a dump.
#pragma once

#include <string>
#include <vector>

#include "store/base/result.hh"
#include "tools/vxs/conversion/mapped_input.hh"
#include "tools/vxs/ingest/input.hh"

namespace vxs::tools {

struct LogFiles {
  std::vector<MappedInput> mappings;
  std::vector<ingest::Input> inputs;  ///< Newest first. Not empty.
  bool omits_oldest = false;          ///< The files exceed the size that a query can wait for.
};

/// Opens `path`, which may be "-". Unless it is a dump, also opens the older files of its set:
/// LOG.1, LOG.2.gz or LOG-20270104.gz. An unusable one only adds to `warnings`. The files have at
/// most 128 MiB of text together. Errors: kIo, also if `path` alone has more.
[[nodiscard]] Result<LogFiles> open_log_files(const std::string& path, ingest::Warnings& warnings);

/// Returns the best file for -R in a directory such as that of xen-bugtool or sosreport, or "".
[[nodiscard]] std::string find_source_below(const std::string& directory);

}  // namespace vxs::tools
