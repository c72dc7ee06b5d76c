// Finds this machine's copies of other hosts' histories. `vxenstored-replicate agent` maintains
// them, and fetches one on request, so a reader needs neither gRPC nor write access.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::client {

struct CopyPaths {
  std::string daemon_socket;  ///< of this host's Xenstore daemon, which need not exist
  std::string directory;      ///< `copies-dir` in [replication]

  /// Returns the directory for store::confirm_copy().
  [[nodiscard]] std::string run_directory() const;
  [[nodiscard]] std::string service_socket() const;
  [[nodiscard]] std::string copy(const std::string& host) const;
  /// Returns the directory of the existing copy of `host`, or "".
  [[nodiscard]] std::string find(const std::string& host) const;
  /// Returns the hosts that have a directory here, sorted.
  [[nodiscard]] std::vector<std::string> hosts() const;
};

struct HostCopy {
  std::string directory;  ///< a history, which records its own age
  std::string warning;    ///< why it was not brought up to date; empty if it was
};

/// Has the service update the copy of `host` from that host, or else from the history server with
/// the newest copy. Returns the existing copy with a warning if that fails or the service is
/// stopped. `progress` receives a line about once a second. An unreachable host costs a few
/// seconds, and a first fetch can take minutes; it continues if the caller exits. Thread-safe.
/// Error: kNotFound, with the cause and a hint.
[[nodiscard]] Result<HostCopy> request_copy(
    const CopyPaths& paths, const std::string& host,
    const std::function<void(std::string_view)>& progress = {});

/// Returns the members, and the former members of which a copy exists, sorted. Without the service,
/// returns CopyPaths::hosts(). Does not wait for the network.
[[nodiscard]] std::vector<std::string> hosts_with_history(const CopyPaths& paths);

/// Returns the hosts whose current copy on a history server lacks the VM with this name or UUID,
/// and so need not be fetched. Fails if no history server is reachable.
[[nodiscard]] Result<std::vector<std::string>> hosts_without_vm(const CopyPaths& paths,
                                                                const std::string& vm);

struct RemovedHosts {
  std::vector<std::string> names;
  bool is_complete = false;  ///< the service and every history server have replied
};
/// Returns the former members of which a history server or this machine has a copy. Can take ten
/// seconds.
[[nodiscard]] RemovedHosts removed_hosts(const CopyPaths& paths);

/// The first byte of a packet on the service's SOCK_SEQPACKET socket. The rest is text.
enum class CopyPacket : char {
  kFetch = 'f',     ///< request: a host's name
  kHosts = 'h',     ///< request: empty
  kSearch = 's',    ///< request: a VM
  kRemoved = 'r',   ///< request: empty; the reply has the lines "removed NAME" and "all replied"
  kProgress = 'p',  ///< reply: a line for the user
  kDone = 'd',      ///< last reply: for kHosts and kSearch, one name per line
  kFailed = 'e',    ///< last reply: the cause, a newline and a hint
};

}  // namespace vxs::client
