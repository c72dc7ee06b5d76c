#include "tests/support/ext4_disk.hh"

#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <stdexcept>
#include <utility>

#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"

namespace vxs::support {
namespace {

void run(const std::string& command) {
  if (std::system(command.c_str()) != 0) throw std::runtime_error("command failed: " + command);
}

}  // namespace

void Ext4Disk::require_support() {
  // A user namespace cannot mount ext4.
  require_privilege("CAP_SYS_ADMIN", "unshare --mount true");
  require_privilege("loop devices", "test -w \"$(losetup --find)\"");
  require_package("e2fsprogs", "command -v mkfs.ext4");
  require_mount_namespace();
}

void Ext4Disk::create_image(const std::string& image, unsigned mib) {
  run("truncate -s " + std::to_string(mib) + "M '" + image +
      "' && mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 '" + image + "'");
}

Ext4Disk::Ext4Disk(const std::string& image, std::string directory)
    : directory_(std::move(directory)) {
  std::filesystem::create_directories(directory_);
  run("mount -t ext4 -o loop '" + image + "' '" + directory_ + "'");
}

Ext4Disk::~Ext4Disk() {
  const std::string command = "umount '" + directory_ + "'";
  if (!eventually([&] { return std::system(command.c_str()) == 0; })) {
    std::cerr << "cannot unmount " << directory_ << "\n";
  }
}

std::uint64_t Ext4Disk::bytes_written() const {
  run("sync -f '" + directory_ + "'");
  struct stat info {};
  if (::stat(directory_.c_str(), &info) != 0) throw std::runtime_error("stat " + directory_);
  std::ifstream file("/sys/dev/block/" + std::to_string(major(info.st_dev)) + ':' +
                     std::to_string(minor(info.st_dev)) + "/stat");
  constexpr int kSectorsWritten = 7;  // Documentation/block/stat.rst
  std::uint64_t sectors = 0;
  for (int field = 0; field < kSectorsWritten; ++field) file >> sectors;
  if (!file) throw std::runtime_error("cannot read block device statistics for " + directory_);
  return sectors * 512;
}

}  // namespace vxs::support
