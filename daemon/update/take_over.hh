// Hot swap from a stock daemon. C xenstored or oxenstored has saved its state and executed
// vxenstored in the same process, leaving its descriptors open. See conformance H7..H13,
// docs/internals/state-stream.md, and docs/explanation/architecture.md, "Hot swap".
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/update/from_oxenstored.hh"
#include "daemon/xen/domain_list.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::swap {

struct TakeoverResult {
  /// Descriptors for the supervisor, under the names that a restarted daemon expects: the listening
  /// socket, the clients, the session area, the directory locks and, on Xen, the event channel
  /// device. This struct does not close them.
  std::vector<std::pair<std::string, int>> descriptors;
  std::vector<std::string> options;  ///< Options to append to the daemon's command line.
  std::string summary;
  std::vector<std::string> warnings;  ///< Log messages about state that was not carried over.
};

/// The current domains and event channels, as reported by Xen.
struct XenSnapshot {
  /// All domains, sorted by domid. Used to identify the domains in the stream.
  std::vector<daemon::DomainInfo> domains;
  /// Channels of the local domain, sorted by local port.
  std::vector<daemon::EventChannel> channels;
};

/// The empty store and the environment into which the state is imported.
struct InitialState {
  Env& env;
  store::PermTable& perms;
  store::Tree tree;  ///< Has the initial permissions.
  std::string boot_id;
  std::int64_t time_us = 0;
  std::optional<XenSnapshot> xen{};  ///< Unset without Xen, in which case no rings are served.
  const OxenstoredInvocation* oxenstored =
      nullptr;  ///< Null if the previous daemon was C xenstored.
};

/// Imports the previous daemon's state. The store is written as a checkpoint that supersedes the
/// existing journal and history, and in-flight data is placed in a new session area. The daemon can
/// then start exactly as it would after a crash. Nothing is modified until the whole stream has
/// been read.
///
/// Fails if the stream is missing or invalid, if the directories are locked by another daemon or
/// are not writable, or if the session area cannot be allocated. The stream and the descriptors are
/// left unchanged on failure.
///
/// The following problems only produce a warning:
/// - A client is dropped if its descriptor is not a socket or its data does not fit in a slot.
/// - A ring is disabled if it has in-flight data and cannot be given a slot.
/// - The ports are rebound if the event channel descriptor is invalid.
[[nodiscard]] Result<TakeoverResult> take_over(const config::Config& config, InitialState initial);

/// Supersedes the result of take_over() with an empty store, as a hot swap to C xenstored does, so
/// that a later vxenstored does not serve a state that the stock daemon has since changed.
[[nodiscard]] Result<void> discard_imported_state(const config::Config& config,
                                                  InitialState initial);

}  // namespace vxs::swap
