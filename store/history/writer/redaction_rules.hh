// The redaction rules in force: the configured ones, and those that `vxs redact` added.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Not thread-safe.
class RedactionRules {
 public:
  /// The state file that holds the added rules, one per line.
  static constexpr std::string_view kFile = "redact-rules";

  /// `files` must outlive this object.
  explicit RedactionRules(RepositoryFiles& files) : files_(files) {}

  /// Loads the added rules, and includes those in `inherited`, an earlier added(). Error: kIo.
  [[nodiscard]] Result<void> open(std::string_view inherited = {});
  [[nodiscard]] std::string_view added() const noexcept { return added_; }
  /// Replaces the configured rules.
  void configure(std::vector<std::string> rules);
  /// Durably adds rules. Errors: kRejected (nothing has changed), kIo.
  [[nodiscard]] Result<void> add(std::span<const std::string> rules);
  /// The reference stays valid when the rules change.
  [[nodiscard]] const Redaction& redaction() const noexcept { return redaction_; }

 private:
  RepositoryFiles& files_;
  std::vector<std::string> configured_;
  std::string added_;  // The contents of kFile.
  Redaction redaction_;
};

}  // namespace vxs::store
