// The command line of vxenstored-replicate, and its sections of the configuration file, as values.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "replication/etcd/client.hh"

namespace vxs::replication {

/// copy: this host's own store goes to etcd.
struct CopyOptions {
  bool vms = true;  ///< the VM list
  std::vector<std::string> vm_keys{"name", "control/shutdown", "attr/vif/0/ipv4/0"};
  bool journal = false;
  std::string journal_dir;  ///< empty: as the daemon has it
  std::chrono::milliseconds interval{1000};
};
/// serve: a store that hosts share; this one serves it, or waits to.
struct ServeOptions {
  std::string store = "ha";
  std::string run_dir = "/run/vxenstored-ha";
  std::string state_dir = "/var/lib/vxenstored-ha";
  std::chrono::milliseconds ttl{1500};
  std::string fence;  ///< a shell command, with {host} for the silent one; empty: none
  bool take_over = false;
};
/// fleet: lists the stores.
struct ListOptions {
  bool json = false;
};
/// fleet vms: which VM runs where.
struct VmsOptions {
  std::string pattern;  ///< of names or UUIDs; empty: all
  std::string host;     ///< empty: all
  bool last_boot = false;
  bool json = false;
};
/// fleet watch: the same, as it changes.
struct WatchOptions {};
/// fleet open: a private daemon on a copy.
struct OpenOptions {
  std::string store;
  std::vector<std::string> command;  ///< empty: a shell
};
/// fleet put: a journal becomes a store in etcd.
struct PutOptions {
  std::string store;
  std::string journal_dir;               ///< empty: as the daemon has it
  std::optional<std::uint64_t> replace;  ///< the epoch of the store that may be replaced
};

/// The etcd of a pool of hosts.
struct PoolOptions {
  std::string name;  ///< empty: that of the section [replication], or of the command line
  ClientOptions etcd;
};

struct Options {
  /// One at least. `fleet` reads those of the sections [fleet.NAME], if there are any; all else
  /// uses this host's.
  std::vector<PoolOptions> pools;
  std::string name;    ///< this host's, and that of its own store
  std::string config;  ///< the configuration file; empty: the default one, if there is one
  std::variant<CopyOptions, ServeOptions, ListOptions, VmsOptions, WatchOptions, OpenOptions,
               PutOptions>
      command;
};

/// What to print instead, with a newline at its end, and the exit status.
struct UsageEnd {
  int exit_code = 0;
  std::string text;
};
[[nodiscard]] tl::expected<Options, UsageEnd> parse_command_line(int argc, const char* const* argv);

}  // namespace vxs::replication
