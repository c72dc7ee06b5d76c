// What a source lacks for the answer to a query. Readers only report limits, through
// Repository::report(). tools/vxs/context/limits.hh derives the text, the JSON and the exit status.
#pragma once

#include <any>
#include <cerrno>
#include <cstdint>
#include <string>
#include <utility>

#include "store/base/result.hh"

namespace vxs::store::reader {

struct Limit {
  enum class Kind : std::uint8_t {
    // These make an answer about a state unknown.
    kPresent,          ///< The history of a host lacks the present.
    kAfterEnd,         ///< The moment is after the end of the source.
    kFuture,           ///< The moment has not come yet.
    kMissingMoment,    ///< The moment or period is in a missing range, or before the first commit.
    kAmbiguousTime,    ///< The time matches several revisions.
    kSquashed,         ///< The node changed within the squashed commit that has the moment.
    kOverQuota,        ///< The node may have deferred changes.
    kHiddenValue,      ///< The value is redacted, omitted or cut.
    kPartialSource,    ///< The source may omit the node, or mixes up its changes.
    kUnsearchedHosts,  ///< The VM may be running on a host that was not searched.

    // These only qualify an answer.
    kMissingChanges,  ///< A list lacks the changes of a missing range.
    kSearch,          ///< A search has skipped some records.
    kSource,          ///< Describes the source, or a choice that vxs has made.
  };
  Kind kind = Kind::kSource;
  std::string message;  ///< The reason. Not escaped.
  std::string hint{};   ///< The way to a better answer, or empty.
  /// Empty, or a MissingRange, a TimePosition or OmittedAttempts. Their modules use this one.
  std::any subject{};
};

/// Returns the kNotFound error for a moment that the history lacks. Unlike other such errors, it
/// does not show that anything was absent from the store.
[[nodiscard]] inline tl::unexpected<Error> missing_moment(std::string message,
                                                          std::string hint = {}) {
  return tl::unexpected(
      Error{Error::Kind::kNotFound, ENODATA, std::move(message), std::move(hint)});
}

[[nodiscard]] inline bool is_missing_moment(const Error& error) noexcept {
  return error.kind == Error::Kind::kNotFound && error.code == ENODATA;
}

}  // namespace vxs::store::reader
