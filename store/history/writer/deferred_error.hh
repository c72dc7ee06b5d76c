// An error that does not stop the history. HistoryWriter::maintain() reports it later.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "store/base/result.hh"

namespace vxs::store {

/// Holds at most one error. Not thread-safe.
class DeferredError {
 public:
  /// Saves the error of a non-essential operation, unless another error is waiting.
  template <typename T>
  void check(const Result<T>& result) {
    if (!result && !error_) error_ = result.error();
  }
  /// Returns and clears the error, if there is one.
  [[nodiscard]] Result<void> take() {
    if (!error_) return {};
    return tl::unexpected(*std::exchange(error_, std::nullopt));
  }

 private:
  std::optional<Error> error_;
};

}  // namespace vxs::store
