// The scripted server's end of a guest's ring.
#pragma once

#include <string>
#include <string_view>

#include "tests/fakexen/machine.hh"
#include "tests/support/guest_page.hh"

namespace vxs::test::preserved {

class ScriptedRing {
 public:
  // Maps the ring page and binds the event channel. `handle` comes from Machine::open_handle().
  // Throws std::runtime_error.
  ScriptedRing(fakexen::Machine& machine, std::uint32_t handle, std::uint32_t domid,
               fakexen::Port remote);
  ~ScriptedRing();
  ScriptedRing(const ScriptedRing&) = delete;
  ScriptedRing& operator=(const ScriptedRing&) = delete;

  [[nodiscard]] std::uint32_t domid() const { return domain_.domid; }
  // True if the original domain still exists and is not dying.
  [[nodiscard]] bool is_domain_alive() const;
  // True if the original domain no longer exists, even if its domid has been reused.
  [[nodiscard]] bool is_stale() const;

  // True if the guest has requested a reconnection (A20).
  [[nodiscard]] bool reconnect_requested() const;
  // Resets the indices and the error, feature and connection fields, as INTRODUCE does.
  void reset_ring();
  void rebind(fakexen::Port remote);

  // Appends the available request bytes. Notifies the guest unless `skip_notify` is set.
  void receive(std::string& bytes, bool skip_notify);
  // Writes as many bytes as fit, and returns their number.
  std::size_t send(std::string_view bytes, bool skip_notify);

  [[nodiscard]] support::GuestPage& page() { return page_; }
  // Makes the destructor leave the page mapped.
  void leak_mapping() { leak_mapping_ = true; }

 private:
  fakexen::Machine& machine_;
  std::uint32_t handle_;
  fakexen::Domain domain_;
  support::GuestPage page_;
  fakexen::Port port_ = 0;
  bool leak_mapping_ = false;
};

}  // namespace vxs::test::preserved
