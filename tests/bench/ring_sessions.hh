#pragma once
// Sessions in which guests send requests over rings. They need a Server with guests enabled.

#include <memory>

#include "tests/bench/closed_loop.hh"
#include "tests/bench/workload.hh"

namespace vxs::bench {

// Runs `guests` closed loops, one thread each. Each guest uses separate nodes, and the store is
// otherwise empty.
[[nodiscard]] std::unique_ptr<Session> make_ring_loop(const ScriptFactory& script, unsigned guests);

// Measures RingGuests::start() on a host with `existing_guests` idle guests that were started in
// the same way. An operation is one VM start.
[[nodiscard]] std::unique_ptr<Session> make_ring_vm_start(unsigned existing_guests);

// Measures RingGuests::stop() (node removal, RELEASE and domain destruction) on a host with
// `existing_guests` other guests. An operation is one VM stop.
[[nodiscard]] std::unique_ptr<Session> make_ring_vm_stop(unsigned existing_guests);

// Runs a closed loop in one of `existing_guests` guests while the others are idle. `script`
// accesses the state node of that guest's vif.
[[nodiscard]] std::unique_ptr<Session> make_ring_single_guest(const ScriptFactory& script,
                                                              unsigned existing_guests);

}  // namespace vxs::bench
