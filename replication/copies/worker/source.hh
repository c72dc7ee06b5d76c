// The follower's requests. Nothing that the source sends is trusted.
#pragma once

#include <optional>
#include <string>

#include "replication/copies/worker/copy.hh"
#include "replication/copies/worker/slices.hh"

namespace vxs::replication::copy_worker {

class Source {
 public:
  Source(Channel& channel, Manifest manifest, std::string scratch)
      : channel_(channel), manifest_(std::move(manifest)), scratch_(std::move(scratch)) {}

  [[nodiscard]] const Manifest& manifest() const noexcept { return manifest_; }
  /// Returns true if the source's epoch with the same number leads through the end of `held`.
  [[nodiscard]] Result<bool> continues(const store::Epoch& held);
  /// Returns the heads after which 1/`divisor` of the epoch's commits follow.
  [[nodiscard]] Result<store::BranchHeads> find_tail(const store::Epoch& epoch,
                                                     std::uint64_t divisor);
  /// Fetches the slice after the end of `held`, verifies it, and publishes its objects. Returns the
  /// longer epoch, for the copy's list. For a new epoch, `held` must end at its start.
  [[nodiscard]] Result<store::Epoch> fetch_slice(Copy& copy, store::Epoch held,
                                                 std::uint64_t commits);
  /// Switches the stream to an earlier copy. Only this method can be called again afterwards.
  [[nodiscard]] Result<Source> open_earlier(std::uint64_t name);

 private:
  Result<Slice> request_slice(const store::Epoch& held, std::uint64_t commits);
  Result<void> download(Copy& copy, const Slice& slice, const store::BranchHeads& haves);

  Channel& channel_;
  Manifest manifest_;
  std::string scratch_;
};

}  // namespace vxs::replication::copy_worker
