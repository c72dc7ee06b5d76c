// Private mounts for simulating full and read-only file systems. They are only visible to this
// process and its children. The constructors call require_mount_namespace (prerequisites.hh). A
// test must call it earlier if it starts a process that should see a later mount.
#pragma once

#include <cstdint>
#include <string>

namespace vxs::test {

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
  void fill(std::uint64_t keep_free = 0);
  void remove_ballast();
  // Remounts the file system. Throws on failure, such as EBUSY if a file is open for writing.
  void set_read_only(bool read_only);

 private:
  std::string directory_;
  std::uint64_t bytes_;
};

// Bind-mounts a directory read-only over itself for the lifetime of the object. Unlike a remount,
// this works while files are open for writing. It only affects files that are opened afterwards.
class ReadOnlyBindMount {
 public:
  explicit ReadOnlyBindMount(std::string directory);
  ~ReadOnlyBindMount();
  ReadOnlyBindMount(const ReadOnlyBindMount&) = delete;
  ReadOnlyBindMount& operator=(const ReadOnlyBindMount&) = delete;

 private:
  std::string directory_;
};

}  // namespace vxs::test
