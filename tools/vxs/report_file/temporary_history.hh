// The directory that holds an unpacked report, or a converted log or dump, while vxs runs.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::tools {

/// Only this user can read the directory. It is removed even if this process is killed.
class TemporaryHistory {
 public:
  /// Creates an empty directory. Errors: kIo.
  [[nodiscard]] static Result<std::unique_ptr<TemporaryHistory>> create();

  /// Like create(), for the directory that `make_directory` creates and returns.
  [[nodiscard]] static Result<std::unique_ptr<TemporaryHistory>> create(
      const std::function<Result<std::string>()>& make_directory);

  /// Takes ownership of a directory.
  explicit TemporaryHistory(std::string path) : path_(std::move(path)) {}
  TemporaryHistory(const TemporaryHistory&) = delete;
  TemporaryHistory& operator=(const TemporaryHistory&) = delete;
  ~TemporaryHistory();

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// Leaves the directory in place.
  void keep() noexcept { is_kept_ = true; }

 private:
  Result<void> start_remover();

  std::string path_;
  bool is_kept_ = false;
  pid_t remover_ = -1;  ///< A child that removes the directory when `lifeline_` is closed.
  Descriptor lifeline_;
};

}  // namespace vxs::tools
