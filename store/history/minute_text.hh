// The message of a commit that stands for several of main, and lists what each of them did.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::store {

class MinuteText {
 public:
  /// Beyond so many bytes of text records are only counted.
  static constexpr std::size_t kMostBytes = 2U << 20U;

  /// A commit is of `width_us`, by the records' times. `joins_writes`: see join_writes().
  MinuteText(std::int64_t width_us, bool joins_writes) noexcept
      : width_us_(width_us), joins_writes_(joins_writes) {}

  /// True for a commit that is never among others: one that brings a whole tree, says what is
  /// missing, sums up, or changes no node.
  [[nodiscard]] static bool stands_alone(std::string_view message) noexcept;

  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  /// How many records.
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  /// False if a commit is of another minute (or whatever the width is) or boot than those before
  /// it. REQUIRES: !empty().
  [[nodiscard]] bool takes(std::string_view message, std::int64_t time_us) const noexcept;
  /// `message` of an ordinary or folded commit, or of a transaction's own one if that merged;
  /// unless empty(), also of a summary. REQUIRES: empty() or takes(message, time_us).
  void add(std::string_view message, std::int64_t time_us);
  /// As docs/git-layout.md has it for folded commits. Of a single record: the message it had.
  [[nodiscard]] std::string message() const;
  /// The domain that did it all, "daemon" or "several".
  [[nodiscard]] const std::string& domain() const noexcept { return domain_; }
  void clear();
  /// Gives back the memory of earlier, longer texts.
  void rest() noexcept {
    lines_.shrink_to_fit();
    only_.shrink_to_fit();
  }

 private:
  void add_record(std::string_view message, std::int64_t time_us);

  std::int64_t width_us_;
  bool joins_writes_;
  std::string lines_;  // Record:, Request: and so on
  std::string only_;   // the message of the first one
  std::string domain_;
  std::string boot_;
  std::size_t count_ = 0;
  std::size_t unlisted_ = 0;  // of them
  Seq first_ = 0, last_ = 0;
  std::int64_t time_us_ = 0;
};

}  // namespace vxs::store
