// An ext4 file system in a loop-mounted image file.
#pragma once

#include <cstdint>
#include <string>

namespace vxs::support {

// Methods throw std::runtime_error if a command fails.
class Ext4Disk {
 public:
  // Enters a private mount namespace, or skips the test if it cannot mount images.
  static void require_support();
  // Creates an image file of `mib` MiB and formats it.
  static void create_image(const std::string& image, unsigned mib);

  // Creates `directory` and mounts the image on it. Call require_support() first.
  Ext4Disk(const std::string& image, std::string directory);
  // Unmounts the image. Retries while it is busy, because a git process can briefly outlive the
  // daemon that started it.
  ~Ext4Disk();
  Ext4Disk(const Ext4Disk&) = delete;
  Ext4Disk& operator=(const Ext4Disk&) = delete;

  // Syncs the file system and returns the total number of bytes written to the device.
  [[nodiscard]] std::uint64_t bytes_written() const;

 private:
  std::string directory_;
};

}  // namespace vxs::support
