// What Xenstore's history tells of one life of a VM: the input of diagnose().
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"

namespace vxs::diagnosis {

/// The author of a change.
struct Actor {
  DomId domid = 0;
  std::string name;  ///< "xl[7963]", "vif-bridge[812]", "dom0 kernel", "dom5"; any bytes
};

/// When something happened, and who did it.
struct Mark {
  std::int64_t time_us = 0;  ///< since 1970
  Seq seq = 0;
  Actor by;
};

/// One node that was made, written, removed or given other permissions.
struct NodeChange {
  Mark mark;
  std::string path;                  ///< absolute
  std::optional<std::string> value;  ///< after the change; nothing: the node is gone
  bool is_new = false;               ///< made by this change, also in the place of one it removed
  std::vector<protocol::PermEntry> permissions;  ///< after the change; empty: not known
};

/// How a domain shut down, if it did.
enum class Shutdown : std::uint8_t { kNone, kOrderly, kCrash };

struct Life {
  DomId domid = 0;
  Incarnation incarnation = 0;  ///< 0: not known, any entry for the domid counts
  /// What an earlier life of the domid left, as it was when this one began.
  std::vector<NodeChange> left_over;
  std::vector<NodeChange> changes;  ///< in order

  /// Whether history tells of introductions: earlier versions did not, and without Xen there are
  /// none.
  bool has_records = false;
  std::optional<Mark> introduced;
  std::optional<Mark> shut_down;
  Shutdown shutdown = Shutdown::kNone;
  std::string shutdown_reason;  ///< "crash", "poweroff"
  std::optional<Mark> released;
  /// Up to when it is known what happened: now, or the moment that is asked about.
  std::int64_t until_us = 0;
};

}  // namespace vxs::diagnosis
