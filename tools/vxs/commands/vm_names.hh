// `vxs vms --names`.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Prints at most `limit` names (0: all), each once: those of the VMs that exist at `newest`, then
/// those of earlier VMs, newest first. Does not read the history of each VM, so it is fast enough
/// for completion. Errors: kNotFound, kIo.
[[nodiscard]] Result<void> print_vm_names(Context& context, const reader::Repository& repository,
                                          const store::ObjectId& newest, std::uint64_t limit);

}  // namespace vxs::tools
