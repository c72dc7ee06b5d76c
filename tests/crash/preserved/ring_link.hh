// A Link over a guest's Xenstore ring. Like a real guest, it checks the ring only after an event
// channel notification, so a missing notification shows up as a timeout.
#pragma once

#include <functional>
#include <memory>

#include "tests/crash/preserved/link.hh"
#include "tests/support/fake_guest.hh"

namespace vxs::test::preserved {

// Called when the client disconnects voluntarily; see Link::before_disconnect().
using OnDisconnect = std::function<void(bool domain_dies)>;

// The ring must be ready for use, that is, introduced or reconnected. `machine` and `guest` must
// outlive the link. The link throws Violation if the daemon leaves the ring page in an invalid
// state.
std::unique_ptr<Link> make_ring_link(fakexen::Machine& machine, support::FakeGuest& guest,
                                     OnDisconnect on_disconnect);

}  // namespace vxs::test::preserved
