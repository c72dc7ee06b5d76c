// xenopsd's watcher thread: WatchXenstore in ez_xenstore_watch.ml, with the module Actions in
// xenops_server_xen.ml. It learns about domains only through watch events.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/support/toolstack/recorder.hh"

namespace vxs::xenopsd {

/// The tokens of the watches that a waiting operation registers (Xs_client_unix.wait).
inline constexpr std::string_view kWaitTokenPrefix = "auto:";

/// Returns the backend paths of a domain's devices, from xenopsd's private copy of the frontends
/// (Device_common.list_frontends).
std::set<std::string> list_frontends(Client& xs, std::uint32_t domid);

class Watcher {
 public:
  /// `xs` is the connection that all threads of xenopsd share.
  Watcher(Client& xs, fakexen::Machine& machine);

  /// Handles the watch events. Returns false if there were none.
  bool run();
  /// Lists the domains again at the next event (mark_refresh_domains).
  void refresh_later() { needs_refresh_ = true; }
  /// Whether the watcher has noticed that the domain shut down.
  [[nodiscard]] bool saw_shutdown(std::uint32_t domid) const { return shut_down_.contains(domid); }

 private:
  struct Watched {
    std::vector<std::string> paths;
    std::set<std::string> backends;
  };

  void compare_domains();
  void add_domain(const fakexen::Domain& domain);
  void remove_domain(std::uint32_t domid);
  void set_devices(std::uint32_t domid, const std::set<std::string>& backends);

  Client& xs_;
  fakexen::Machine& machine_;
  std::map<std::uint32_t, Watched> watched_;
  std::set<std::uint32_t> shut_down_;
  bool needs_refresh_ = false;
};

}  // namespace vxs::xenopsd
