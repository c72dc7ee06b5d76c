// Removes redacted values from an existing commit message (docs/reference/git-format.md,
// "Redaction"). No I/O.
#pragma once

#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/history/format/redaction.hh"

namespace vxs::store {

/// Returns true if the rules hide the node from which subjects and crash pins take the VM's name.
[[nodiscard]] bool hides_vm_name(const Redaction& redaction, DomId domid);

/// Returns `message` with `<redacted>` in place of the values that `redaction` hides or masks. If
/// the subject could reveal one of them, it is replaced by a count of the changed nodes. A hidden
/// VM name is removed from the subject. For a merge, `branch` is the original message of the
/// transaction's commit; otherwise it is empty.
[[nodiscard]] std::string redacted_message(std::string_view message, const Redaction& redaction,
                                           std::string_view branch = {});

}  // namespace vxs::store
