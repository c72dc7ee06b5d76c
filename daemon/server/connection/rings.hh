// The interface through which the server controls a domain's ring on INTRODUCE, RELEASE and domain
// destruction. It is implemented in daemon/transport/. Sockets need no such interface, because no
// request opens a socket.
//
// Main thread only. Rings are identified by domid. The Server owns each ring's Connection.
#pragma once

#include <cerrno>
#include <cstdint>

#include "daemon/server/connection/connection.hh"
#include "daemon/xen/hypervisor.hh"
#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Values of the ring page's `error` field (A17).
enum class RingError : std::uint32_t { kNone = 0, kCommunication = 1, kIndex = 2, kProtocol = 3 };

/// The reason why a ring could not be attached.
struct AttachError {
  int code = 0;  ///< an errno; ENOSPC if no connection slot or event channel is free
};

class Rings {
 public:
  virtual ~Rings() = default;

  /// Maps grant reference 1 and binds `remote_port`. If `honour_page_port` is set and the page's
  /// evtchn_port is non-zero, binds that port instead (A23). Does not modify the ring indices or
  /// features, and does not start serving. Returns the remote port that was bound. On failure,
  /// nothing remains mapped or bound.
  [[nodiscard]] virtual Result<Port, AttachError> attach(DomId domid, Port remote_port,
                                                         bool honour_page_port) = 0;

  /// Returns true if the page and port show that this is not the ring that the previous daemon
  /// served. False only means that there is no evidence. For introduced domains whose rings are not
  /// attached.
  [[nodiscard]] virtual bool was_replaced(DomId, Port /*remote_port*/) { return false; }
  /// Returns whether the event channel of the domain's ring, attached or waiting, is still bound.
  [[nodiscard]] virtual bool is_connected(DomId) { return false; }
  /// Returns false only if it is certain that no VIRQ_DOM_EXC is waiting to be handled.
  [[nodiscard]] virtual bool domain_exception_pending() { return true; }

  enum class StartMode : std::uint8_t {
    /// First INTRODUCE: zero the indices, publish the features, acknowledge connection==1 (F2).
    kFresh,
    /// After a daemon restart: continue from the position in the ring's session slot, or in the
    /// page if it has no slot. Only adds features (A19). Unmasks and notifies the event channel and
    /// polls for requests. Completes an interrupted ring reset.
    kResumed,
  };
  /// Starts passing the requests of an attached ring to `connection`, which must stay valid until
  /// detach().
  virtual void serve(DomId domid, Connection& connection, StartMode mode) = 0;

  /// Stores the output of `connection` in its session until serve() or detach(), for a ring that
  /// cannot be attached yet. If no session slot is free, output is dropped and the caller should
  /// try again later.
  virtual void buffer_output(DomId, Connection&) {}

  /// Handles a repeated INTRODUCE (F3). Binds the new port (a failure is only logged), discards
  /// partial input and output, zeroes the indices, clears `error` and re-enables a disabled ring.
  /// Called after the Server has dropped the connection's watches, transactions and output. If the
  /// connection is still disabled, only binds the port.
  virtual void reintroduce(DomId domid, Port remote_port) = 0;
  /// Like reintroduce(), but keeps the port. A ring that is not attached is reset when it is.
  virtual void reset(DomId) {}

  /// Stops serving the ring, unbinds the port and unmaps the page. Does nothing if there is no
  /// ring.
  virtual void detach(DomId domid) = 0;

  /// Reports the sequence number of a ring reset's record, if the reset had already happened while
  /// the journal was rejecting records.
  virtual void reset_recorded(DomId, Seq) {}

  /// Saves the domain's credit deficit (Account::credits_full_ms()), so that it survives a restart.
  virtual void save_credit_deficit(DomId, std::uint32_t) {}

  /// Stops or resumes reading requests from the ring (quotas: G5, G6; credits: E13). Output is
  /// still sent while the ring is throttled.
  virtual void set_throttled(DomId domid, bool throttled) = 0;
};

/// The implementation for a daemon without Xen. attach() always fails.
class NullRings final : public Rings {
 public:
  Result<Port, AttachError> attach(DomId, Port, bool) override {
    return tl::unexpected(AttachError{.code = ENOSYS});
  }
  void serve(DomId, Connection&, StartMode) override {}
  void reintroduce(DomId, Port) override {}
  void detach(DomId) override {}
  void set_throttled(DomId, bool) override {}
};

}  // namespace vxs::daemon
