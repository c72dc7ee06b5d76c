// Keeps a child from inheriting this process's protection against the OOM killer.
#pragma once

#include <string>

#include "store/base/descriptor.hh"

namespace vxs::process {

/// Opens this process's oom_score_adj, which is not possible after confinement. Returns an invalid
/// descriptor on failure.
[[nodiscard]] Descriptor open_oom_score();

/// Raises oom_score_adj to at least `minimum` for the lifetime of this object. Children that are
/// started in that time keep the raised value. Does nothing if `file` is invalid, or if the kernel
/// would not let the process return to its old value.
class ScopedOomScore {
 public:
  /// `file` comes from open_oom_score(), and must outlive this object.
  ScopedOomScore(const Descriptor& file, int minimum);
  ~ScopedOomScore();
  ScopedOomScore(const ScopedOomScore&) = delete;
  ScopedOomScore& operator=(const ScopedOomScore&) = delete;

 private:
  const Descriptor& file_;
  std::string old_value_;  ///< Empty if the value was not changed.
};

}  // namespace vxs::process
