// Small, immutable files in memory, for passing data to another process.
#pragma once

#include <string>
#include <string_view>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs {

/// Returns a close-on-exec memfd that holds `contents` and is sealed against changes.
[[nodiscard]] Result<Descriptor> make_memory_file(const char* name, std::string_view contents);

/// Returns the contents without changing the file offset, or "" if `fd` cannot be read.
[[nodiscard]] std::string read_memory_file(int fd);

/// Returns true if `fd` is a memfd that can no longer be changed.
[[nodiscard]] bool is_sealed(int fd);

}  // namespace vxs
