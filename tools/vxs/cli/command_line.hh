// The parsed command line of vxs: the global options, and one struct for each subcommand.
//
// An empty string means that the option was not given. Revisions, VMs and paths are stored as the
// user typed them, and each command resolves them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "protocol/ids.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

struct LogOptions {
  std::vector<std::string> paths;  ///< the FILTER operands; empty selects all changes
  bool patch = false, follow = false, commits = false;
  std::string since, until;
  std::string domain, vm;     ///< select changes made by `domain`, or related to `vm`
  std::string by, op, value;  ///< filter by author, operation and new value
  std::uint64_t limit = 0;    ///< 0: no limit
  std::string pin;            ///< select only the changes that this pin retains
  std::string grep;           ///< a POSIX extended regular expression
  bool ignore_case = false, reverse = false, oneline = false;
};
struct ShowOptions {
  std::string revision = "HEAD";
};
struct AtOptions {
  std::string revision, path;
  bool list = false;  ///< true for `ls`, false for `read`
  bool raw = false;
  bool permissions = false;  ///< ls: also print the permissions
  std::uint64_t depth = 0;   ///< ls: maximum number of levels below the path; 0: no limit
};
struct DiffOptions {
  std::string from, to, path;
  bool starts = false;  ///< `from` and `to` name VMs whose starts are compared
};
struct BlameOptions {
  std::string path;
};
struct ConflictsOptions {
  std::string since;
  std::string domain;  ///< a VM; default: all domains
};
struct PathOptions {
  std::string path, revision;
};
struct StatusOptions {
  bool all = false;  ///< print every problem and every status field
};
struct MetricsOptions {
  std::string output;  ///< file to replace; default: standard output
  std::string listen;  ///< address on which to serve HTTP
};
struct QuotaOptions {
  std::string domain;  ///< a VM; default: all domains
};
struct FsckOptions {
  std::string journal_dir;  ///< default: the daemon's journal
};

struct ExportOptions {
  std::string file;
  std::string journal_dir;  ///< default: the daemon's journal
  unsigned version = 2;
};
struct ImportOptions {
  std::string file;
  std::string journal_dir;  ///< default: the daemon's journal
};

struct FleetOptions {
  std::vector<std::string> arguments;  ///< passed to `vxenstored-replicate fleet`
};

struct WhyOptions {
  std::string vm;
  std::vector<std::string> device;  ///< one or two words ("vif0", "vif 0"); default: all devices
};

struct RetentionOptions {};
struct PinOptions {
  std::string name, revision;  ///< the default revision is HEAD
  bool remove = false;
};
struct PinListOptions {};
struct RedactOptions {
  std::optional<std::string> path;  ///< a path or a glob pattern
  bool history = false;             ///< mandatory flag that confirms the rewrite
};

struct VmsOptions {
  std::string vm;  ///< default: all VMs
  std::string since;
  std::uint64_t limit = 0;  ///< 0: no limit
  bool orphans = false;     ///< list only VMs with orphaned nodes
};

struct RestoreOptions {
  std::string path, revision;
  bool apply = false, force = false;
};
struct WaitOptions {
  std::string condition;
  std::string timeout;  ///< a duration such as "10s"; default: no timeout
};
struct TopOptions {
  std::string by = "client";  ///< "client" or "path"
  std::string since, until;
  std::uint64_t limit = 20;  ///< 0: no limit
};

struct WatchesOptions {
  std::string path;
};
struct ReportOptions {
  std::string vm;     ///< VM to diagnose, if any
  std::string since;  ///< default: the most recent commits
  bool values = false;
};
struct WebOptions {
  std::string listen;  ///< default: a socket in the daemon's run directory
};

using CommandOptions =
    std::variant<LogOptions, ShowOptions, AtOptions, DiffOptions, BlameOptions, ConflictsOptions,
                 PathOptions, StatusOptions, MetricsOptions, QuotaOptions, FsckOptions,
                 ExportOptions, ImportOptions, FleetOptions, WhyOptions, RetentionOptions,
                 PinOptions, PinListOptions, RedactOptions, VmsOptions, RestoreOptions, WaitOptions,
                 TopOptions, WatchesOptions, ReportOptions, WebOptions>;

struct Options {
  CommonOptions common;
  CommandOptions command;
  std::string usage;  ///< text to print after a usage error
};

/// Parses the command line. If there is no command to run (--help, --version or a usage error),
/// prints the appropriate text, sets `exit_code` and returns nullopt.
[[nodiscard]] std::optional<Options> parse_command_line(int argc, const char* const* argv,
                                                        int& exit_code);

}  // namespace vxs::tools
