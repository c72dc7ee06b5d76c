// The global options of vxs, and the paths of the daemon that they select.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

/// An empty string means that the option was not given.
struct CommonOptions {
  std::string state_dir;   ///< --state-dir
  std::string config;      ///< --config
  std::string repository;  ///< --repository
  ColourMode colour = ColourMode::kAuto;
  bool trust_index = false;  ///< --trust-index
  bool json = false;
  bool no_pager = false;
};

/// The daemon's paths and the settings that vxs needs from its configuration.
struct Location {
  std::string state_dir, history_dir, journal_dir, runtime_dir, socket;
  std::uint64_t history_max_bytes = 0;      ///< Size limit of the history; 0 means unlimited.
  std::chrono::seconds history_max_age{0};  ///< 0 means unlimited.
  /// The free space above keep-free on the history's filesystem, if it is known.
  std::optional<std::int64_t> history_spare_bytes{};
  bool is_own_history = true;  ///< False if `history_dir` is not the configured repository.
  DomId store_domid = 0, control_domid = 0;
  bool is_in_pool = false;                    ///< The configuration has etcd endpoints.
  std::optional<std::string> config_error{};  ///< Set only with InvalidFiles::kSalvage.
};
enum class StateDirAccess : std::uint8_t {
  kAllow,
  /// For a directory that may hang. Only the paths and domids of the result are then reliable.
  kAvoid,
};
enum class InvalidFiles : std::uint8_t {
  kReject,
  kSalvage,  ///< Use their valid settings, as the daemon does at boot.
};
/// Resolves --state-dir, --config and --repository in the same way as the daemon. Errors: kInvalid
/// (invalid configuration file), kIo (permission denied).
[[nodiscard]] Result<Location> resolve_location(const CommonOptions& common,
                                                StateDirAccess access = StateDirAccess::kAllow,
                                                InvalidFiles invalid_files = InvalidFiles::kReject);

}  // namespace vxs::tools
