// Carries the reason for a failed takeover from the process that failed to the supervisor.
#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <array>
#include <string>

#include "store/base/descriptor.hh"

namespace vxs::swap {

/// A file in memory that holds one message. Without a file, it discards what is written.
class TakeoverReport {
 public:
  /// The name under which the supervisor keeps the file, for as long as the takeover can be undone.
  static constexpr const char* kName = "takeover";

  TakeoverReport() = default;
  [[nodiscard]] static TakeoverReport create() {
    return TakeoverReport(::memfd_create("vxenstored-takeover", MFD_CLOEXEC));
  }
  /// `fd` may be -1.
  [[nodiscard]] static TakeoverReport copy_of(int fd) {
    return TakeoverReport(::fcntl(fd, F_DUPFD_CLOEXEC, 3));
  }

  [[nodiscard]] int fd() const noexcept { return file_.get(); }
  /// Replaces the message.
  void write(const std::string& text) const {
    (void)!::pwrite(fd(), text.c_str(), text.size() + 1, 0);
  }
  /// Returns the start of the message, or an empty string if there is none.
  [[nodiscard]] std::string read() const {
    std::array<char, 2048> text{};
    (void)!::pread(fd(), text.data(), text.size() - 1, 0);
    return text.data();
  }

 private:
  explicit TakeoverReport(int fd) : file_(fd) {}
  Descriptor file_;
};

}  // namespace vxs::swap
