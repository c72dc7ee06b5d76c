#include "store/base/random.hh"

#include <fcntl.h>
#include <sys/random.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>

#include "store/base/descriptor.hh"

namespace vxs {

bool is_entropy_pending() {
  char byte = 0;
  return ::getrandom(&byte, 1, GRND_NONBLOCK) < 0 && errno == EAGAIN;
}

std::uint64_t random_bits() {
  std::uint64_t bits = 0;
  if (::getrandom(&bits, sizeof bits, GRND_NONBLOCK) == sizeof bits) return bits;
  const Descriptor device(::open(kRandomDevice, O_RDONLY | O_CLOEXEC));
  if (device) (void)!::read(device.get(), &bits, sizeof bits);
  // The time keeps the results distinct even if the device is missing or repeats itself every boot.
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return bits ^ static_cast<std::uint64_t>(now.count());
}

}  // namespace vxs
