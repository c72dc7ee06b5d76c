// A fake guest that uses the Xenstore protocol over its ring. It can run in any process. With domid
// 0 it acts as the dom0 kernel, whose ring is /proc/xen/xsd_kva and needs no INTRODUCE.
#pragma once

#include "tests/fakexen/machine.hh"
#include "tests/support/eventually.hh"
#include "tests/support/frame_client.hh"
#include "tests/support/guest_page.hh"

namespace vxs::support {

// Like a real guest, FakeGuest only wakes up on event channel notifications. Data that arrives
// without a notification causes a WireError at the deadline. WireError is also thrown if the domain
// is destroyed or the ring indices are invalid.
//
// Not thread-safe, but several guests may share a machine.
class FakeGuest : public FrameClient {
 public:
  // The domain must already exist, and `machine` must outlive the guest. Throws std::system_error
  // on failure.
  FakeGuest(fakexen::Machine& machine, uint32_t domid);
  ~FakeGuest() override;
  FakeGuest(FakeGuest&& other) noexcept;
  FakeGuest& operator=(FakeGuest&&) = delete;

  [[nodiscard]] uint32_t domid() const { return domain_.domid; }
  [[nodiscard]] GuestPage& page() { return page_; }
  [[nodiscard]] fakexen::Port port() const { return domain_.store_port; }
  // Returns the payload of the INTRODUCE request for this domain.
  [[nodiscard]] std::string introduce_payload() const;

  // Notifies the daemon. Has no effect if the event channel is not bound.
  void notify();

  // Writes as much of `bytes` as fits in the ring and returns the number of bytes written. Notifies
  // the daemon unless `skip_notify` is set.
  size_t send_some(std::string_view bytes, bool skip_notify = false);
  void send_bytes(std::string_view bytes) override;

  // Reloads the store port and discards buffered input. Call this after a reintroduction or a soft
  // reset.
  void reinitialise();

  // Switches the guest and grant reference 1 to a new ring page. Existing mappings of the old page
  // no longer see the guest's writes. Throws std::system_error on failure.
  void move_page();

  // Waits until `field` equals `value`. Returns false on timeout.
  bool wait_for_field(GuestPage::Field field, uint32_t value,
                      std::chrono::milliseconds timeout = kDefaultTimeout);

 private:
  bool fill(Deadline deadline) override;
  // Consumes the available response bytes. Returns false if there were none.
  bool read_some();
  // Waits until the doorbell differs from `seen`. Returns false on timeout.
  bool wait(uint32_t seen, Deadline deadline);
  void check_alive();

  fakexen::Machine* machine_;
  fakexen::Domain domain_;
  GuestPage page_;
};

}  // namespace vxs::support
