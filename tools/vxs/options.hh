// The command line of vxs as values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "protocol/ids.hh"
#include "tools/vxs/output.hh"

namespace vxs::tools {

struct CommonOptions {
  std::string state_dir;   ///< --state-dir, "" when not given
  std::string config;      ///< --config, "" when not given
  std::string repository;  ///< --repository, "" when not given
  ColourMode colour = ColourMode::kAuto;
  bool json = false;
  bool no_pager = false;
};

struct LogOptions {
  std::vector<std::string> paths;  ///< none: everything
  bool patch = false, follow = false, commits = false;
  std::string since, until;
  std::string domain, vm;     ///< VMs; "": all
  std::string by, op, value;  ///< "": any
  std::uint64_t limit = 0;    ///< 0: no limit
  std::string pin;            ///< what this pin keeps; "": all
  std::string grep;           ///< a POSIX extended regular expression; "": any
  bool ignore_case = false, reverse = false, oneline = false;
};
struct ShowOptions {
  std::string commit = "HEAD";
};
struct AtOptions {
  std::string moment, path;
  bool list = false;  ///< ls, else read
  bool raw = false;
  bool permissions = false;  ///< ls: print them too
  std::uint64_t depth = 0;   ///< ls: so many levels below the path; 0: all
};
struct DiffOptions {
  std::string from, to, path;
  bool starts = false;  ///< `from` and `to` are VMs whose starts are compared
};
struct BlameOptions {
  std::string path;
};
struct ConflictsOptions {
  std::string since;
  std::string domain;  ///< a VM; "": all
};
struct PathOptions {
  std::string path, moment;
};
struct StatusOptions {
  bool all = false;  ///< everything that is known, however long
};
struct MetricsOptions {
  std::string output;  ///< a file; "": standard output
  std::string listen;  ///< an address to serve at; "": none
};
struct QuotaOptions {
  std::string domain;  ///< a VM; "": all of them
};
struct FsckOptions {
  std::string journal_dir;  ///< "": as the daemon has it
};

struct ExportOptions {
  std::string file;
  std::string journal_dir;  ///< "": as the daemon has it
  unsigned version = 2;
};
struct ImportOptions {
  std::string file;
  std::string journal_dir;  ///< "": as the daemon has it
};

struct FleetOptions {
  std::vector<std::string> arguments;  ///< for vxenstored-replicate fleet
};

struct WhyOptions {
  std::string vm;
  std::vector<std::string> device;  ///< "vif 0" in one word or two; none: all
};

struct RetentionOptions {};
struct PinOptions {
  std::string name, moment;  ///< moment "": now
  bool remove = false;
};
struct PinsOptions {};
struct RedactOptions {
  std::optional<std::string> path;  ///< or a pattern
  bool history = false;             ///< always: says that the old commits go
};

struct LivesOptions {
  std::string vm;  ///< "": all of them
  std::string since;
  std::uint64_t limit = 0;  ///< 0: no limit
  bool left = false;        ///< only those that left nodes
};

struct RestoreOptions {
  std::string path, moment;
  bool apply = false, force = false;
};
struct WaitOptions {
  std::string condition;
  std::string timeout;  ///< "10s"; "": none
};
struct TopOptions {
  std::string by = "client";  ///< or "path"
  std::string since, until;
  std::uint64_t limit = 20;  ///< 0: no limit
};

struct WatchesOptions {
  std::string path;
};
struct ReportOptions {
  std::string vm;     ///< "": none in particular
  std::string since;  ///< "": the newest commits
  bool values = false;
};
struct WebOptions {
  std::string listen;  ///< "": a socket in the daemon's run directory
};

using CommandOptions =
    std::variant<LogOptions, ShowOptions, AtOptions, DiffOptions, BlameOptions, ConflictsOptions,
                 PathOptions, StatusOptions, MetricsOptions, QuotaOptions, FsckOptions,
                 ExportOptions, ImportOptions, FleetOptions, WhyOptions, RetentionOptions,
                 PinOptions, PinsOptions, RedactOptions, LivesOptions, RestoreOptions, WaitOptions,
                 TopOptions, WatchesOptions, ReportOptions, WebOptions>;

struct Options {
  CommonOptions common;
  CommandOptions command;
  std::string usage;  ///< the lines to print after a usage error
};

/// Parses the command line. When there is nothing to run (--help, --version, an error, which it
/// prints) it returns nothing and the exit code in `exit_code`.
[[nodiscard]] std::optional<Options> parse_command_line(int argc, const char* const* argv,
                                                        int& exit_code);

}  // namespace vxs::tools
