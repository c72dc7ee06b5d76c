// The daemon's side of the lease that the replicator of an HA store issues (--ha-store;
// docs/explanation/architecture.md, "Quorum"). The lease states up to which journal record, and
// until what time, the daemon may send replies.
//
// The replicator listens on the SOCK_SEQPACKET socket `lease` in the run directory, and the daemon
// connects to it. Each packet is one message in host byte order: the replicator sends LeaseMessage,
// and the daemon sends Seq.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "protocol/ids.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Name of the socket in the run directory.
inline constexpr const char* kLeaseSocketName = "lease";

struct LeaseMessage {
  Seq seq = 0;                 ///< all records up to this one are stored on a quorum
  std::int64_t expiry_us = 0;  ///< CLOCK_BOOTTIME; after this, another host may take over
};

/// The connection to the replicator and the most recent lease received on it. Not thread-safe.
class Lease {
 public:
  /// Connects to `run_dir`/lease. Fails if no replicator is listening; the message includes advice.
  [[nodiscard]] static Result<std::unique_ptr<Lease>> connect(const std::string& run_dir);

  /// Reads all pending messages without blocking. An error means that the lease will never be
  /// renewed, so the daemon must exit.
  [[nodiscard]] Result<void> receive();
  /// The sequence number of the most recent lease, or nullopt before the first one.
  [[nodiscard]] std::optional<Seq> seq() const noexcept { return seq_; }
  /// Returns whether output may be sent now. Reads the clock on every call, so that a process that
  /// was suspended detects an expired lease.
  [[nodiscard]] bool is_valid() const noexcept { return remaining_us() > 0; }
  /// Microseconds until the lease expires. Marked cold to keep it from being inlined into the reply
  /// path, which would slow down the majority of daemons that use no lease.
  [[nodiscard, gnu::cold]] std::int64_t remaining_us() const noexcept;

  /// Notifies the replicator that the daemon is waiting for the records up to `last_seq`. Repeated
  /// calls with the same value send nothing.
  void request(Seq last_seq) noexcept;

  [[nodiscard]] int fd() const noexcept { return socket_.get(); }

 private:
  explicit Lease(Descriptor socket) : socket_(std::move(socket)) {}

  Descriptor socket_;
  std::optional<Seq> seq_;
  std::int64_t expiry_us_ = 0;
  std::optional<Seq> requested_;
};

}  // namespace vxs::daemon
