// Formats commit subjects, which describe a change in Xen terms where its paths allow that
// (docs/reference/git-format.md, "Subject"). All guest-controlled text is escaped.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/history/format/message_parts.hh"

namespace vxs::store {

/// Maximum number of bytes of a path that a subject shows.
inline constexpr std::size_t kMaxSubjectPath = 120;

/// Returns a name such as "dom5".
[[nodiscard]] std::string domain_name(DomId domid);

/// Returns "web2 (dom3)", or "dom3" if `name` (a result of format_vm_name()) is empty.
[[nodiscard]] std::string vm_label(std::string_view name, DomId domid);
/// As above, with the name that the VM has in this commit. Domain 0 is always "dom0".
[[nodiscard]] std::string vm_label(const MessageParts& parts, DomId domid);

/// Returns "#1235..#1250".
[[nodiscard]] std::string format_seq_range(Seq first, Seq last);

/// Returns the escaped name of the actor that made a change: the client's command, the script that
/// called xenstore-write, a guest's label, "dom0" if nothing more is known, or "daemon".
[[nodiscard]] std::string format_actor(const MessageParts& parts);

/// Returns the subject of a single record in the form "ACTOR: VERB OBJECT", for example
/// "xl: add vif0 to web2 (dom3)" or "xl: write /tool/x 1→2". Merges and failed transactions have
/// a prefix such as "merge transaction 7: " or "conflict in transaction 7: ".
[[nodiscard]] std::string make_subject(const MessageParts& parts);

/// Returns an ordinary subject without its actor.
[[nodiscard]] std::string_view subject_action(std::string_view subject) noexcept;

/// Returns "web1 (dom5): shutdown crash". For `name`, see vm_label().
[[nodiscard]] std::string domain_event_subject(std::string_view name, DomId domid,
                                               std::string_view event);

/// Returns "dom5: squash 16 commits (#1235..#1250), 3 nodes under /tool". `first` describes the
/// first record but holds the changes of all of them.
[[nodiscard]] std::string squashed_subject(std::string_view actor, std::size_t count, Seq last,
                                           const MessageParts& first);

/// Counts the changed nodes by location: "2 nodes of vif0 backend on web2 (dom3)", or the largest
/// groups, as in "12 nodes of web2 (dom3), 4 under /vm". With `follows_actor`, a VM that changed
/// only its own nodes is not named again.
[[nodiscard]] std::string summarise_nodes(const MessageParts& parts, bool follows_actor = false);

}  // namespace vxs::store
