// The subcommands of vxenstored-replicate. Each run() overload implements one and returns the exit
// status.
#pragma once

#include "replication/app/options.hh"
#include "replication/app/os.hh"
#include "replication/app/pools.hh"
#include "store/base/result.hh"

namespace vxs::replication {

inline constexpr int kExitOk = 0;
inline constexpr int kExitRefused = 1;  ///< nothing was found, or an administrator must intervene
inline constexpr int kExitUnavailable = 3;  ///< etcd or the journal is unavailable

struct Context {
  const Options& options;
  Etcd& etcd;                      ///< client for the first pool
  const std::vector<Pool>& pools;  ///< the pools that the `fleet` commands query
  const Signals& signals;
};

int run(Context& context, const MirrorOptions& options);
int run(Context& context, const ServeOptions& options);
int run(Context& context, const ListOptions& options);
int run(Context& context, const VmsOptions& options);
int run(Context& context, const WatchOptions& options);
int run(Context& context, const OpenOptions& options);
int run(Context& context, const BootstrapOptions& options);

/// Prints "vxenstored-replicate: MESSAGE" to standard error and returns `code`.
int report_error(int code, const std::string& message);

/// Returns the journal directory of this host's daemon. Fails if the daemon's configuration is
/// invalid.
[[nodiscard]] Result<std::string, std::string> daemon_journal_dir(const Options& options);
/// Returns the socket path of this host's Xenstore daemon, which may be a stock daemon. Fails if
/// the daemon's configuration is invalid.
[[nodiscard]] Result<std::string, std::string> daemon_socket(const Options& options);

}  // namespace vxs::replication
