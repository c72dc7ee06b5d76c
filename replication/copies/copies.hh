// Follows a history: keeps a copy of another machine's repository (docs/internals/copies.md).
//
//   source                                          follower
//   history_state() or copy_state()  -- poll -->    check_copy(), every kCopyPollInterval
//   CopyWorker::serve()              <- bytes ->    CopyWorker::follow(), if that returned true
//                                                   CopyWorker::maintain(), if needs_maintenance()
//
// The caller provides the transport and the authorisation. Nothing here parses fetched data or
// waits for a peer, so root may call it. The work is done by the program vxenstored-copy.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::replication {

inline constexpr std::chrono::seconds kCopyPollInterval{2};

/// The reply to a poll. Only `stamp` and `age_us` need to reach the follower.
struct SourceState {
  std::string stamp{};  ///< A short word that changes whenever the manifest does.
  /// The repository has every change that is older than this. Negative if that is unknown.
  std::int64_t age_us = -1;
  std::int64_t max_age_seconds = 0;
  bool is_copy = false;
};

/// Measures how far a daemon's published history is behind its store. The age grows while the
/// history is suspended or lags, and while there are no samples. Not thread-safe.
class HistoryAgeMeter {
 public:
  using Clock = std::chrono::steady_clock;
  /// Keeps a copy within 15 s. A request for the status also makes the daemon publish.
  static constexpr std::chrono::seconds kSampleInterval{5};

  /// Takes two fields of the daemon's status, which was requested at `time`.
  void sample(std::uint64_t seq, std::uint64_t history_seq, Clock::time_point time);
  /// Returns the value for SourceState::age_us.
  [[nodiscard]] std::int64_t age_us(Clock::time_point now = Clock::now()) const;

 private:
  std::deque<std::pair<std::uint64_t, Clock::time_point>> unpublished_;
  std::optional<Clock::time_point> complete_at_;
};

/// Describes a history that a daemon writes, with a few calls of lstat(). Error: kNotFound.
[[nodiscard]] Result<SourceState> history_state(const std::string& repository, std::int64_t age_us,
                                                std::int64_t max_age_seconds);
/// Describes a copy, or one of its earlier copies. Error: kNotFound.
[[nodiscard]] Result<SourceState> copy_state(const std::string& repository,
                                             const std::string& run_directory);

struct CopyOptions {
  /// Its parent must exist. Removing the directory deletes the copy. If it belongs to root, a
  /// worker gives it to vxenstored-history, or else to nobody.
  std::string repository;
  std::string run_directory{};  ///< See store::confirm_copy().
  std::string host{};           ///< For the repository's description.
  std::uint64_t max_bytes = 0;  ///< The allowance, including earlier copies; 0 means unlimited.
  /// With less free space than this, follow() applies deletions, but fetches only to shrink.
  std::uint64_t reserved_bytes = 0;
  /// For the HA store: discards the commits that the source does not have, instead of keeping an
  /// earlier copy. A history that has nothing in common with the source, or has records where the
  /// source has a gap, is still kept.
  bool is_ha_store = false;
  /// follow() fetches the newest changes, and then older ones until this time is over. If work
  /// remains, it succeeds and check_copy() stays true. 0 means unlimited.
  std::chrono::milliseconds turn{3000};
  /// Redaction rules for maintain(). It scans the whole copy, deletes the epochs with a matching
  /// value, and adds the rules to the repository.
  std::vector<std::string> redact{};
};

/// Returns true if follow() has work. Otherwise records that the copy is as recent as the source.
/// Call it as soon as a poll returns.
[[nodiscard]] bool check_copy(const CopyOptions& options, const SourceState& source);
/// Returns true about once an hour, and if the copy exceeds a lowered allowance.
[[nodiscard]] bool needs_maintenance(const CopyOptions& options);

/// A niced process with limited memory and CPU time. If root starts it, it runs as the owner of the
/// repository. It gives up on a silent or slow peer. Workers that write the same copy take turns.
///
/// The destructor kills it, as does the exit of the thread that started it. That is safe at any
/// time: a daemon can open the repository as soon as the destructor has returned.
class CopyWorker {
 public:
  /// Serves one follower until it closes `stream`, a stream socket. Only reads the repository.
  [[nodiscard]] static Result<CopyWorker> serve(const std::string& repository,
                                                const SourceState& state, Descriptor stream);
  /// Updates the copy from the serve() at the other end of `stream`. A source that is itself a copy
  /// contributes its deletions and any newer changes, and never brings back a deleted epoch.
  [[nodiscard]] static Result<CopyWorker> follow(const CopyOptions& options, Descriptor stream);
  /// Applies max-age and the allowance, looks for damage, and saves the copy's age on disk. Also
  /// call it once when a source becomes unreachable. Only follow() can shrink the newest epoch.
  [[nodiscard]] static Result<CopyWorker> maintain(const CopyOptions& options);
  /// finish() returns {"absent"} if no VM in the copy or its earlier copies has had this name or
  /// UUID.
  [[nodiscard]] static Result<CopyWorker> search(const std::string& repository,
                                                 const std::string& vm);
  /// Reads a history or a copy. finish() returns two numbers: the newest record, and the newest one
  /// that is missing although it has neither expired nor been redacted. Its redaction rules follow.
  [[nodiscard]] static Result<CopyWorker> describe(const std::string& repository);

  CopyWorker(CopyWorker&&) noexcept = default;
  CopyWorker& operator=(CopyWorker&&) noexcept = default;
  ~CopyWorker();

  /// Becomes readable when the worker has exited.
  [[nodiscard]] int exit_fd() { return process_.exit_fd(); }
  [[nodiscard]] bool has_exited();
  /// Waits for the exit. Returns lines for the log, usually none. They and the error are escaped.
  [[nodiscard]] Result<std::vector<std::string>> finish();

 private:
  CopyWorker(Subprocess process, Descriptor output)
      : process_(std::move(process)), output_(std::move(output)) {}
  static Result<CopyWorker> start(std::vector<std::string> arguments, const Descriptor& stream);

  Subprocess process_;
  Descriptor output_;
};

}  // namespace vxs::replication
