// Finds signs of races outside transactions, from the order and times of the recorded requests.
// Plain reads are not recorded, so none of them is proof, and no diagnosis depends on them.
//
// A *client* is a process, or the ring of a domain. A tool such as xenstore-write counts as the
// process that ran it. If the process is unknown, as in an ingested log, each connection is a
// client. The records of an aggregate commit have no reliable order, and are ignored.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"

namespace vxs::store::reader {

inline constexpr std::int64_t kSuspicionWindowUs = 100'000;
inline constexpr std::int64_t kRecreationWindowUs = 5'000'000;

/// Relates a request to `other`, which is another client's change to `path`.
struct Race {
  enum class Kind : std::uint8_t {
    /// A plain write replaced the non-empty value that `other` had just written, and Xen's
    /// protocols do not explain it as a reply.
    kSuspicion,
    // These also occur on healthy hosts.
    kRecreated,    ///< A write recreated the node that `other` had just removed.
    kEarlyDenial,  ///< A request was denied just before `other` granted the permission.
  };
  Kind kind = Kind::kSuspicion;
  std::string path;
  HistoryCommit other;
  std::int64_t interval_us = 0;  ///< Never negative.
};

/// Caches parts of the index, so use one object for a whole query. All functions fail with kIo.
class RaceFinder {
 public:
  /// Covers `main` as it is at the first use. `repository` must outlive this object.
  explicit RaceFinder(const Repository& repository);
  RaceFinder(const RaceFinder&) = delete;
  RaceFinder& operator=(const RaceFinder&) = delete;
  ~RaceFinder();

  /// `entry` is as walk_log() presents it.
  [[nodiscard]] Result<std::optional<Race>> find(const HistoryCommit& entry);

  /// Calls `visit` for each suspicion within the bounds of `range`, newest first, on the nodes
  /// whose index key `accepts` accepts. Reads only the commits that the index cannot rule out.
  [[nodiscard]] Result<void> walk_suspicions(
      LogFilter range, const KeyPredicate& accepts,
      const std::function<Result<void>(const HistoryCommit&, const Race&)>& visit);

 private:
  class Index;
  const Repository& repository_;
  std::unique_ptr<Index> index_;
};

}  // namespace vxs::store::reader
