// The result type of the history code, and helpers that construct its errors.
#pragma once

#include <string>
#include <utility>

#include <tl/expected.hpp>

#include "store/history/writer/history_options.hh"

namespace vxs::store {

template <typename T>
using HistoryResult = tl::expected<T, HistoryError>;

/// Returns a kIo error.
[[nodiscard]] inline tl::unexpected<HistoryError> io_failed(const IoError& error) {
  return tl::unexpected(HistoryError{HistoryError::Kind::kIo, error.code, error.what});
}
/// Returns a kDamaged error.
[[nodiscard]] inline tl::unexpected<HistoryError> damaged(std::string message) {
  return tl::unexpected(HistoryError{HistoryError::Kind::kDamaged, 0, std::move(message)});
}
/// Returns a kRejected error.
[[nodiscard]] inline tl::unexpected<HistoryError> rejected(std::string message) {
  return tl::unexpected(HistoryError{HistoryError::Kind::kRejected, 0, std::move(message)});
}

}  // namespace vxs::store
