// The first line of a commit: what was done, where the paths tell it (docs/git-layout.md,
// "Subject"). Nothing a guest chose gets in unescaped.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "store/history/commit_message.hh"

namespace vxs::store {

/// So many bytes of a path at most.
inline constexpr std::size_t kMaxSubjectPath = 120;
/// In the place of what is left out.
inline constexpr std::string_view kEllipsis = "…";

/// "dom5"
[[nodiscard]] std::string domain_name(DomId domid);

/// The author of a change, escaped: the client's command, or the script that called xenstore-write;
/// the name of a guest; "dom0" where that is all that is known; "daemon".
[[nodiscard]] std::string actor_of(const MessageParts& parts);

/// "xl adds vif 0 to web2 (dom3)", "web2's vif 0: back-end InitWait", "xl write /tool/x 1→2".
[[nodiscard]] std::string make_subject(const MessageParts& parts);

/// "12 nodes of web2 (dom3), 4 under /vm": the largest groups.
[[nodiscard]] std::string groups_of(const MessageParts& parts);

}  // namespace vxs::store
