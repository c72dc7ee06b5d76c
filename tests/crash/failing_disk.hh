// Controls libfailing_disk.so, a preloaded library that makes the creation of journal files fail.
// The library also denies memory to the overflow area, which would otherwise hide a full tmpfs.
#pragma once

#include <fstream>
#include <string>

#include "tests/support/helper_path.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {

class FailingDisk {
 public:
  /// Returns the options for a daemon that this object controls.
  [[nodiscard]] support::VxenstoredOptions options() const {
    return {.env = {{"LD_PRELOAD", support::helper_path("libfailing_disk.so")},
                    {"FAILING_DISK", file_}}};
  }
  /// Makes new segments and checkpoints fail with `error`, or succeed again if it is 0.
  void set_errno(unsigned error) const { std::ofstream(file_) << std::string(error, ' '); }

 private:
  support::TempDir dir_;
  std::string file_ = dir_.path() + "/errno";
};

}  // namespace vxs::test
