// The interface through which INTRODUCE, RELEASE and a domain's death reach its ring
// (daemon/transport/). Sockets need no such interface, because no request opens a socket.
//
// One thread. A ring belongs to a domid; the Connection on top of it is the Server's.
#pragma once

#include <cerrno>
#include <cstdint>

#include "daemon/xen/hypervisor.hh"
#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::daemon {

class Connection;

/// The page's `error` field (A17).
enum class RingError : std::uint32_t { kNone = 0, kCommunication = 1, kIndex = 2, kProtocol = 3 };

/// Why a ring could not be attached.
struct AttachError {
  int code = 0;  ///< errno; ENOSPC: no connection slot or event channel is free
};

class Rings {
 public:
  virtual ~Rings() = default;

  /// Maps grant 1 and binds the remote port (or the page's own evtchn_port where it is not zero and
  /// `honour_page_port`, A23). Touches neither indices nor features; nothing is served yet. Returns
  /// the remote port bound. If the page cannot be mapped or the port not bound nothing is kept.
  [[nodiscard]] virtual tl::expected<Port, AttachError> attach(DomId domid, Port remote_port,
                                                               bool honour_page_port) = 0;

  /// For an introduced domain whose ring is not attached: returns true if the page and port show
  /// that this is not the ring that the previous daemon served. False means "no evidence".
  [[nodiscard]] virtual bool was_replaced(DomId, Port /*remote_port*/) { return false; }
  /// Returns whether the event channel of the domain's ring, attached or waiting, is still bound.
  [[nodiscard]] virtual bool is_connected(DomId) { return false; }
  /// Returns false only if it is certain that no VIRQ_DOM_EXC is waiting to be handled.
  [[nodiscard]] virtual bool domain_exception_pending() { return true; }

  enum class Begin : std::uint8_t {
    kFresh,    ///< first INTRODUCE: zero the indices, publish features, answer connection==1 (F2)
    kResumed,  ///< after a restart of the daemon: goes on where it was, as its slot of the session
               ///< area says, or where it has none the page; features are only added (A19); unmask,
               ///< notify, look for requests. Begins anew if it was about to
  };
  /// Serves requests of an attached ring to `connection` from now on; it must outlive detach().
  virtual void serve(DomId domid, Connection& connection, Begin begin) = 0;

  /// For a ring that cannot be attached yet: stores the output of `connection` in its session until
  /// serve() or detach(). If no session slot is free, output is dropped; call it again later.
  virtual void keep_waiting(DomId, Connection&) {}

  /// Re-INTRODUCE (F3): binds the new port (a failure is tolerated and logged), drops
  /// partial input and what was half written, zeroes the indices, clears `error`, revives a frozen
  /// ring. Called after the Server dropped the connection's watches, transactions and output.
  virtual void reintroduce(DomId domid, Port remote_port) = 0;

  /// Stops serving, unbinds, unmaps. Harmless for a domid without a ring.
  virtual void detach(DomId domid) = 0;

  /// The ring began anew before the journal could take the record of that, which is `seq` now.
  virtual void beginning_recorded(DomId, Seq) {}

  /// The domain owes credits: what a restart must not forget (Account::credits_back()).
  virtual void owes(DomId, std::uint32_t) {}

  /// Input is not read while paused (quotas, G5, G6; credits, E12). Output goes on.
  virtual void pause(DomId domid, bool paused) = 0;
};

/// For a daemon without Xen: nothing can be attached.
class NoRings final : public Rings {
 public:
  tl::expected<Port, AttachError> attach(DomId, Port, bool) override {
    return tl::unexpected(AttachError{.code = ENOSYS});
  }
  void serve(DomId, Connection&, Begin) override {}
  void reintroduce(DomId, Port) override {}
  void detach(DomId) override {}
  void pause(DomId, bool) override {}
};

}  // namespace vxs::daemon
