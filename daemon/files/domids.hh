// Chooses the daemon's own domain and the control domain (conformance F14).
#pragma once

#include "daemon/config/config.hh"
#include "daemon/config/options.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

enum class DomidChoice : std::uint8_t {
  /// The first daemon of this boot, or a hot swap, uses the domids that Xen reports.
  kFirst,
  /// A later daemon keeps its predecessor's domids, and cannot fail. The store's permissions refer
  /// to them, and the nodes of a former control domain would be removed like those of a guest.
  kSuccessor,
  /// Like kSuccessor, but nothing is recorded, because the predecessor may have to resume.
  kTrial,
};

/// Sets `config.store_domid` and `config.control_domid`, and records them. The `given` options take
/// precedence. Fails only if Xen reports no control domain to a daemon outside dom0.
/// REQUIRES: Xen is present.
[[nodiscard]] Result<void> choose_domids(config::Config& config, const config::GivenDomids& given,
                                         DomidChoice choice);

}  // namespace vxs::daemon
