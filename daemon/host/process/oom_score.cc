#include "daemon/host/process/oom_score.hh"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::process {
namespace {

bool write_oom_score(const Descriptor& file, std::string_view text) {
  return ::pwrite(file.get(), text.data(), text.size(), 0) > 0;
}

}  // namespace

Descriptor open_oom_score() {
  return Descriptor(::open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC));
}

ScopedOomScore::ScopedOomScore(const Descriptor& file, int minimum) : file_(file) {
  std::array<char, 16> buffer{};
  const ssize_t size = ::pread(file.get(), buffer.data(), buffer.size(), 0);
  if (size <= 0) return;
  const std::string_view text =
      trim(std::string_view(buffer.data(), static_cast<std::size_t>(size)));
  if (parse_integer<int>(text).value_or(minimum) >= minimum) return;
  // Without a capability, the lowest value allowed is the last one that a privileged process wrote
  // to this file. Writing the current value shows whether it can be restored.
  if (write_oom_score(file, text) && write_oom_score(file, std::to_string(minimum))) {
    old_value_ = text;
  }
}

ScopedOomScore::~ScopedOomScore() {
  if (!old_value_.empty()) (void)write_oom_score(file_, old_value_);
}

}  // namespace vxs::process
