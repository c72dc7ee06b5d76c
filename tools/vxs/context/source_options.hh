// The global options of vxs, and the rules for those that select the source of a command's data.
//
// A new option that selects a source needs a rule in accept_source_options(), its spelling in
// source_arguments(), and its meaning in location.hh.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

inline constexpr const char* kRepositoryVariable = "VXS_REPOSITORY";

/// The data on which a command operates.
enum class Subject : std::uint8_t {
  kOperands,  ///< Only the files on its command line.
  kHistory,   ///< A history, which --repository or --host may select.
  kHost,      ///< This host's daemon or journal.
  kPool,      ///< This host's pool.
};

/// What a command's success claims. This decides which limits change its status (limits.hh).
enum class Claim : std::uint8_t {
  kState,      ///< The store or a VM was in this state.
  kOwnStatus,  ///< The command has listed records or done its work. No limit changes its status.
};

/// The default is the most restrictive, so a command that declares nothing refuses --repository.
struct Needs {
  Subject subject = Subject::kHost;
  bool modifies = true;  ///< The command changes a store, a history, the daemon or the pool.
  bool redacts = false;
  /// A log, a dump or the daemon's present tree may stand in for the history.
  bool converts = false;
  Claim claim = Claim::kState;

  [[nodiscard]] constexpr Needs claiming(Claim weaker) const noexcept {
    Needs needs = *this;
    needs.claim = weaker;
    return needs;
  }
};
inline constexpr Needs kReadsOperands{Subject::kOperands, false};
inline constexpr Needs kReadsHistory{Subject::kHistory, false, false, true};
inline constexpr Needs kReadsOnlyRealHistory{Subject::kHistory, false};
inline constexpr Needs kReadsHost{Subject::kHost, false};
/// Before it involves the daemon, such a command must check that the history is the daemon's.
inline constexpr Needs kModifiesWithHistory{Subject::kHistory, true};
inline constexpr Needs kRedactsHistory{Subject::kHistory, true, true};
inline constexpr Needs kModifiesHost{Subject::kHost, true};

/// An empty string means that the option was not given.
struct CommonOptions {
  std::string state_dir;         ///< --state-dir
  std::string config;            ///< --config
  std::string repository;        ///< --repository, or VXS_REPOSITORY
  std::string host;              ///< --host, unless it names this host
  bool names_own_host = false;   ///< --host names this host.
  bool is_variable_set = false;  ///< VXS_REPOSITORY is not empty, whether or not it applies.
  ColourMode colour = ColourMode::kAuto;
  std::string branch;        ///< --branch
  bool trust_index = false;  ///< --trust-index
  bool json = false;
  bool no_pager = false;
  bool uses_variable = false;  ///< `repository` comes from VXS_REPOSITORY.
  /// The subject of each top-level command, which determines the options that it accepts.
  std::map<std::string, Subject, std::less<>> subjects;

  /// Whether this host's daemon, journal and health are unrelated to the selected history.
  [[nodiscard]] bool names_other_history() const { return !repository.empty() || !host.empty(); }
  [[nodiscard]] bool names_history() const { return names_other_history() || !state_dir.empty(); }
  [[nodiscard]] bool names_source() const { return names_history() || !config.empty(); }
};

/// Returns true if the value of --repository is "-" or exists, but is not a directory.
[[nodiscard]] bool is_file_source(const std::string& repository);

/// Applies VXS_REPOSITORY to `common`, unless an option names a history. Fails with kInvalid if the
/// command would ignore the selected history, or if only the variable selects it for a change.
[[nodiscard]] Result<void> accept_source_options(CommonOptions& common, const Needs& needs);

/// Returns the error for a command that cannot run on the copy that --host selects.
[[nodiscard]] tl::unexpected<Error> refuse_host(const CommonOptions& common,
                                                const std::string& reason);

/// Returns the arguments with which another vxs command, on `subject`, uses the same source.
[[nodiscard]] std::vector<std::string> source_arguments(const CommonOptions& common,
                                                        Subject subject);

/// Returns options that select the same source from any working directory.
[[nodiscard]] CommonOptions with_absolute_paths(CommonOptions common);

}  // namespace vxs::tools
