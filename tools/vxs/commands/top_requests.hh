// `vxs top requests`: the running daemon's request counters and open connections.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "daemon/client/lists.hh"
#include "store/base/result.hh"
#include "tools/vxs/selection/author_filter.hh"

namespace vxs::tools {

/// The clients that load the daemon. Texts are unescaped, and a report must replace all of them.
struct DaemonLoad {
  struct Client {
    client::ClientActivity activity;  ///< Its callers are sorted like the clients.
    std::string vm_name{};
    std::uint64_t connections = 0;  ///< Open sockets.
  };
  /// The open sockets of all processes with one command name.
  struct Holder {
    std::string command;
    std::uint64_t connections = 0, processes = 0;
    std::int32_t pid = 0;  ///< The process that has the most.
  };

  std::vector<Client> clients;  ///< By request rate, and idle clients by their requests.
  std::vector<Holder> holders;  ///< Most sockets first.
  /// These two include the clients beyond the limit.
  std::size_t client_count = 0;
  double requests_per_second = 0;
};

/// Returns the first `limit` (0: all) selected clients and holders. Errors: kInvalid (--repository
/// was given), kNotFound, kIo.
[[nodiscard]] Result<DaemonLoad> query_daemon_load(Context& context, const AuthorFilter& author,
                                                   std::uint64_t limit);

void write_daemon_load(Output& out, const DaemonLoad& load);

/// Prints the result of query_daemon_load() as text or JSON.
[[nodiscard]] Result<void> print_top_requests(Context& context, const AuthorFilter& author,
                                              std::uint64_t limit);

}  // namespace vxs::tools
