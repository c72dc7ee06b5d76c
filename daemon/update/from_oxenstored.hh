// What is special about a hot swap from oxenstored (docs/state-stream.md, "Live update from
// oxenstored"): it asks before it hands over, and can go on if nothing was taken over.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/host/config/config.hh"
#include "daemon/host/process/start_error.hh"
#include "store/tree.hh"

namespace vxs::swap {

/// Where oxenstored says what program it is.
inline constexpr std::string_view kProgramNode = "/tool/xenstored";

/// How oxenstored starts this program: to hand over to it, or to ask whether it could.
struct Oxenstored {
  bool only_asks = false;  ///< and goes on, whatever the answer is
  std::string config_file = "/etc/xen/oxenstored.conf";
  std::vector<std::string> own;    ///< its command line, the program's name included
  std::vector<std::string> words;  ///< the same for us, and with what was said for us (-c)
};

/// Nothing if it was not oxenstored: its mark is --live. What it does not do itself (-T) or we
/// always do is left out of `words`.
[[nodiscard]] std::optional<Oxenstored> started_by_oxenstored(int argc, const char* const* argv);

/// Where oxenstored writes its state: db in the run directory.
[[nodiscard]] std::string dump_path();

/// For the question that oxenstored asks in a process that it forked: whether this program could
/// take its place. Makes and locks our directories, and opens Xen's devices; all of it is given
/// back. Errors: what is in the way, for the log, since oxenstored tells nobody more than the exit
/// status.
[[nodiscard]] process::StartResult<void> could_take_over(const config::Config& config);

/// Options by which a daemon treats clients and guests as oxenstored did: its pid file and its
/// quotas, where ours have their defaults, and long directories, if `tree` has one. `notes` get
/// what is missing in our configuration.
[[nodiscard]] std::vector<std::string> options_to_go_on(const Oxenstored& former,
                                                        const config::Config& config,
                                                        const store::Tree& tree,
                                                        std::vector<std::string>& notes);

/// This process becomes oxenstored again, which finds its state and its descriptors where it left
/// them. Whoever asked for the update is told `why` first, if it asks within two seconds. Call it
/// only while oxenstored's descriptors are unchanged. Returns only if it failed, with the reason:
/// there is no such state, or the program that wrote it is gone.
[[nodiscard]] process::StartError go_back(const Oxenstored& former, std::string_view why);

}  // namespace vxs::swap
