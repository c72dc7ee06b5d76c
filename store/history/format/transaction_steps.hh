// The `Step:` trailers, which list a transaction's requests in order (docs/reference/git-format.md,
// "Steps"). A step that a `Request:` line already describes is abbreviated to its verb.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/format/commit_message.hh"
#include "store/history/format/redaction.hh"
#include "store/state/record.hh"

namespace vxs::store {

/// The limit on the text of one record's `Step:` lines.
inline constexpr std::size_t kMaxStepLineBytes = 8192;
/// As TransactionStep::omitted_bytes: an ingested log shows the request, but not its reply.
inline constexpr std::uint32_t kUnknownStepData = ~std::uint32_t{0};

/// One request in a transaction. It refers to the text of the commit message.
struct StepTrailer {
  std::string_view verb{};  ///< The stored word, for display. See op().
  std::string_view path{};
  /// The value, child names or permissions that were read or written: output of format_value(),
  /// "<redacted>", or a size such as "<300 bytes>". Empty for mkdir, rm and failed requests.
  std::string_view value{};
  std::string_view error{};  ///< For example "ENOENT". Empty if the request succeeded.

  /// Parses "read /a = 3", "read /a ENOENT" or "rm /a". For any other line, `path` is empty.
  [[nodiscard]] static StepTrailer parse(std::string_view text) noexcept;
  [[nodiscard]] Op op() const noexcept { return kOps.parse(verb); }
  /// Returns true for a WRITE that succeeded.
  [[nodiscard]] bool is_write() const noexcept { return op() == Op::kWrite && error.empty(); }
  /// Returns true if `value` stands for the value of the node, to which redaction rules apply.
  [[nodiscard]] bool has_node_value() const noexcept {
    return !value.empty() && (op() == Op::kRead || op() == Op::kWrite);
  }

  friend bool operator==(const StepTrailer&, const StepTrailer&) = default;
};

struct StepList {
  std::vector<StepTrailer> steps{};  ///< The first requests, in the client's order.
  std::uint64_t unlisted_count = 0;  ///< The number of later requests.
};

/// Returns the steps of a single record. They were not recorded unless `message.details.started_us`
/// is set.
[[nodiscard]] StepList expand_steps(const CommitMessage& message);

/// Returns the text of each `Step:` line for a record whose message lists `requests`. A truncated
/// value never contains part of a credential, whatever the rules of `redaction` are.
[[nodiscard]] std::vector<std::string> format_steps(const TransactionDetails& details,
                                                    std::span<const RequestTrailer> requests,
                                                    const Redaction& redaction);

}  // namespace vxs::store
