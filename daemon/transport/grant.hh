// The grant: up to which record the replicator of a shared store lets the daemon answer, and until
// when (--durability quorum; docs/architecture.md, "Quorum").
//
// The replicator listens on a SOCK_SEQPACKET socket, `grant` in the run directory, and the daemon
// connects. One message is one packet, in the byte order of the machine: a GrantMessage to the
// daemon, a Seq to the replicator.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/start_error.hh"
#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::daemon {

/// Its name in the run directory.
inline constexpr const char* kGrantName = "lease";

struct GrantMessage {
  Seq seq = 0;                ///< a majority of other machines has all records up to this one
  std::int64_t until_us = 0;  ///< CLOCK_BOOTTIME: from then on somebody else may serve the store
};

/// One thread.
class Grant {
 public:
  /// Errors: no replicator listens at `run_dir`/grant; the text says what to do.
  [[nodiscard]] static process::StartResult<std::unique_ptr<Grant>> connect(
      const std::string& run_dir);

  /// Takes all that has come, without waiting. Error, a phrase: there will be no grant any more,
  /// and this process has to end.
  [[nodiscard]] tl::expected<void, std::string> receive();
  /// The newest grant's; nothing before the first one.
  [[nodiscard]] std::optional<Seq> seq() const noexcept { return seq_; }
  /// Bytes may leave now. Reads the clock, so that a process that was stopped finds out.
  [[nodiscard]] bool holds() const noexcept { return left_us() > 0; }
  /// Cold, so that it is not inlined where most daemons have no grant, and each reply would pay.
  [[nodiscard, gnu::cold]] std::int64_t left_us() const noexcept;

  /// Tells the replicator that the daemon waits for the records up to `last_seq`, once for each.
  void ask_for(Seq last_seq) noexcept;

  [[nodiscard]] int fd() const noexcept { return socket_.get(); }

 private:
  explicit Grant(process::Descriptor socket) : socket_(std::move(socket)) {}

  process::Descriptor socket_;
  std::optional<Seq> seq_;
  std::int64_t until_us_ = 0;
  std::optional<Seq> asked_;
};

}  // namespace vxs::daemon
