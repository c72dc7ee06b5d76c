// `vxs vms --names`.
#pragma once

#include <cstdint>

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Prints at most `limit` names (0: all), each once: those of the VMs that exist at `newest`, then
/// those of earlier VMs, newest first, unless `only_existing` is set. Does not read the history of
/// each VM, so it is fast enough for completion. Errors: kNotFound, kIo.
[[nodiscard]] Result<void> print_vm_names(Context& context, const reader::Repository& repository,
                                          const store::ObjectId& newest, std::uint64_t limit,
                                          bool only_existing);

/// Like print_vm_names(), for the VMs in the running daemon's tree. Needs no history, and works
/// with a stock daemon too. Errors: kNotFound, kIo.
[[nodiscard]] Result<void> print_present_vm_names(Context& context, std::uint64_t limit);

}  // namespace vxs::tools
