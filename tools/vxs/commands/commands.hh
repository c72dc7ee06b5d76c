// Entry points of the vxs subcommands. Each returns the process exit code (exit_code.hh).
#pragma once

#include "tools/vxs/cli/command_line.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

int run(Context& context, const LogOptions& options);
int run(Context& context, const ShowOptions& options);
int run(Context& context, const AtOptions& options);
int run(Context& context, const DiffOptions& options);
int run(Context& context, const BlameOptions& options);
int run(Context& context, const ConflictsOptions& options);
int run(Context& context, const PathOptions& options);
int run(Context& context, const StatusOptions& options);
int run(Context& context, const MetricsOptions& options);
int run(Context& context, const QuotaOptions& options);
int run(Context& context, const FsckOptions& options);
int run(Context& context, const ExportOptions& options);
int run(Context& context, const ImportOptions& options);
int run(Context& context, const FleetOptions& options);
int run(Context& context, const WhyOptions& options);
int run(Context& context, const RetentionOptions& options);
int run(Context& context, const PinOptions& options);
int run(Context& context, const PinListOptions& options);
int run(Context& context, const RedactOptions& options);
int run(Context& context, const VmsOptions& options);
int run(Context& context, const RestoreOptions& options);
int run(Context& context, const WaitOptions& options);
int run(Context& context, const TopOptions& options);
int run(Context& context, const WatchesOptions& options);
int run(Context& context, const ReportOptions& options);
int run(Context& context, const WebOptions& options);

/// Implements `vxs diff --starts`.
int diff_starts(Context& context, const DiffOptions& options);

}  // namespace vxs::tools
