// The subcommands of vxenstored-replicate. Each run() overload implements one and returns the exit
// status.
#pragma once

#include "replication/app/exit_status.hh"
#include "replication/app/options.hh"
#include "replication/etcd/etcd.hh"
#include "replication/pool/os.hh"

namespace vxs::replication {

struct Context {
  const Options& options;
  Etcd& etcd;
  const Signals& signals;

  /// Like the functions in exit_status.hh, for a text or an Error that may suggest a command.
  int report_error(int code, const auto& error) const {  // NOLINT(modernize-use-nodiscard)
    return replication::report_error(code, with_config(options.config, error));
  }
  [[nodiscard]] int report_failure(const std::string& prefix, const Error& error) const {
    return replication::report_failure(prefix, with_config(options.config, error));
  }
};

int run(Context& context, const AgentOptions& options);
int run(Context& context, const ServeOptions& options);
int run(Context& context, const StatusOptions& options);
int run(Context& context, const VmsOptions& options);
int run(Context& context, const WatchOptions& options);
int run(Context& context, const BootstrapOptions& options);
int run(Context& context, const TransferOptions& options);
int run(Context& context, const RecoverOptions& options);
int run(Context& context, const CopiesOptions& options);
int run(Context& context, const LocksOptions& options);
int run(Context& context, const ReleaseOptions& options);
int run(Context& context, const ConfirmOptions& options);
int run(Context& context, const LockOptions& options);
int run(Context& context, const RecordsOptions& options);

/// Runs a `lock` command as if etcd were unavailable, so that an invalid certificate does not keep
/// VMs from stopping or rebooting.
int run_without_etcd(const Options& common, LockOptions options, const std::string& reason);

}  // namespace vxs::replication
