// The lock that protects all of MachineState. For use in machine*.cc only.
#pragma once

#include <cerrno>

#include "tests/fakexen/machine.hh"

namespace vxs::fakexen {

// A scoped lock on the machine's robust mutex. A process that is killed while it holds the lock
// leaves at most one domain or port partially updated. Updates are ordered so that a partial one
// reads as closed, unbound or dying, so no recovery is needed.
class Machine::Lock {
 public:
  explicit Lock(MachineState& state) : mutex_(&state.mutex) {
    if (pthread_mutex_lock(mutex_) == EOWNERDEAD) pthread_mutex_consistent(mutex_);
  }
  ~Lock() { pthread_mutex_unlock(mutex_); }
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

 private:
  pthread_mutex_t* mutex_;
};

}  // namespace vxs::fakexen
