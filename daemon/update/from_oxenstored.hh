// The parts of a hot swap that are specific to oxenstored. oxenstored probes the new binary before
// it hands over, and it can be resumed if the takeover fails. See docs/internals/state-stream.md,
// "Live update from oxenstored".
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/config.hh"
#include "store/base/result.hh"
#include "store/tree/tree.hh"

namespace vxs::swap {

/// The node in which oxenstored records the path of its executable.
inline constexpr std::string_view kProgramNode = "/tool/xenstored";

/// The command line with which oxenstored started this program, either to hand over or to probe it.
struct OxenstoredInvocation {
  /// This is only a probe. oxenstored keeps running regardless of the result.
  bool probe_only = false;
  std::string config_file = "/etc/xen/oxenstored.conf";
  std::vector<std::string> original_args;  ///< oxenstored's own command line, including argv[0].
  /// The equivalent vxenstored command line, plus any arguments given with `live-update -c`.
  std::vector<std::string> daemon_args;
};

/// Returns nullopt unless the command line contains --live, which identifies oxenstored as the
/// caller. Options that have no effect in oxenstored (-T) or that vxenstored does not need are
/// omitted from `daemon_args`.
[[nodiscard]] std::optional<OxenstoredInvocation> parse_oxenstored_invocation(
    int argc, const char* const* argv);

/// Checks whether vxenstored could replace oxenstored. This runs in the probe process that
/// oxenstored forks. It creates and locks vxenstored's directories and opens the Xen devices, and
/// then releases the locks and devices. The caller should log any error, because oxenstored reports
/// only the exit status.
[[nodiscard]] Result<void> check_takeover(const config::Config& config);

/// Returns the options that preserve oxenstored's behaviour: its pid file and quotas, unless
/// `config` overrides the defaults, and large directory replies if `tree` needs them. Appends a
/// message to `warnings` for each quota or directory setting that the administrator should add to
/// the configuration.
[[nodiscard]] std::vector<std::string> compatibility_options(const OxenstoredInvocation& invocation,
                                                             const config::Config& config,
                                                             const store::Tree& tree,
                                                             std::vector<std::string>& warnings);

/// Returns true for xapi's own oxenstored, which alone implements DIRECTORY_PART. vxenstored-enable
/// uses the same test.
[[nodiscard]] bool is_xapi_oxenstored(const std::string& program);

/// Returns the path of the oxenstored that wrote the state dump. Fails if either is missing.
[[nodiscard]] Result<std::string> find_oxenstored();

/// Sends `reason` to the client that requested the update, if that client polls within two seconds.
/// Otherwise the resumed oxenstored would reply OK. Its descriptors must still be open.
void report_failure_to_requester(std::string_view reason);

}  // namespace vxs::swap
