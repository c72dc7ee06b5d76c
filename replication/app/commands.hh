// The subcommands of vxenstored-replicate. Each run() overload implements one and returns the exit
// status.
#pragma once

#include "replication/app/exit_status.hh"
#include "replication/app/options.hh"
#include "replication/app/os.hh"
#include "replication/app/pools.hh"

namespace vxs::replication {

/// Does not use etcd, so it needs no Context.
int run_lock_command(const Options& common, const LockOptions& options);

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
int run(Context& context, const TransferOptions& options);
int run(Context& context, const RecoverOptions& options);

}  // namespace vxs::replication
