// Private mounts for simulating full and read-only file systems. They are only visible to this
// process and its children.
#pragma once

#include <cstdint>
#include <string>

namespace vxs::test {

// Moves the process into a private mount namespace. Later calls have no effect. Requires root, and
// must be called before any thread is started. Throws std::runtime_error on failure.
void leave_mount_namespace();

// Mounts a tmpfs of size `bytes` on `directory`, which is created if necessary. The destructor
// unmounts it.
class SmallMount {
 public:
  SmallMount(std::string directory, std::uint64_t bytes);
  ~SmallMount();
  SmallMount(const SmallMount&) = delete;
  SmallMount& operator=(const SmallMount&) = delete;

  // fill() allocates a ballast file so that only `keep_free` bytes remain. remove_ballast() deletes
  // it.
  void fill(std::uint64_t left = 0);
  void empty();
  // Remounts the file system. Throws on failure, such as EBUSY if a file is open for writing.
  void set_read_only(bool read_only);

 private:
  std::string directory_;
  std::uint64_t bytes_;
};

// Bind-mounts a directory read-only over itself for the lifetime of the object. Unlike a remount,
// this works while files are open for writing. It only affects files that are opened afterwards.
class ReadOnlyCover {
 public:
  explicit ReadOnlyCover(std::string directory);
  ~ReadOnlyCover();
  ReadOnlyCover(const ReadOnlyCover&) = delete;
  ReadOnlyCover& operator=(const ReadOnlyCover&) = delete;

 private:
  std::string directory_;
};

}  // namespace vxs::test
