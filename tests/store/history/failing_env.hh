// An Env wrapper that injects ENOSPC errors into operations that modify the file system.
#pragma once

#include <atomic>
#include <cerrno>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "store/base/env.hh"

namespace vxs::history_test {

class FailingEnv final : public store::Env {
 public:
  explicit FailingEnv(store::Env& real) : real_(real) {}

  /// Makes operation number `index` and the following `extra_failures` operations fail. Operations
  /// are numbered from 0, starting at this call.
  void fail_at(int index, int extra_failures = 0) {
    next_ = 0;
    first_ = index;
    last_ = index + extra_failures;
  }
  void clear_faults() { first_ = last_ = -1; }
  /// Simulates a full disk: create_file() fails while `full` is true. Thread-safe.
  void set_disk_full(bool full) { full_ = full; }
  /// Number of create_file() calls that failed because of set_disk_full().
  [[nodiscard]] int rejected_creates() const { return rejected_creates_; }
  [[nodiscard]] int operations() const { return next_; }
  /// Called before each file is created, so that a test can simulate concurrent activity.
  std::function<void(const std::string& path)> before_create = [](const std::string&) {};

  store::IoResult<std::unique_ptr<store::EnvFile>> create_file(const std::string& path) override {
    before_create(path);
    if (full_) ++rejected_creates_;
    if (full_ || should_fail()) return injected_error(path);
    auto file = real_.create_file(path);
    if (!file) return file;
    return std::make_unique<File>(*this, *std::move(file));
  }
  store::IoResult<std::unique_ptr<store::EnvFile>> open_file(const std::string& path,
                                                             bool writable) override {
    return real_.open_file(path, writable);
  }
  store::IoResult<std::unique_ptr<store::EnvMapping>> create_mapping(const std::string& path,
                                                                     std::size_t size) override {
    return real_.create_mapping(path, size);
  }
  store::IoResult<std::unique_ptr<store::EnvMapping>> create_anonymous(std::size_t size) override {
    return real_.create_anonymous(size);
  }
  std::uint64_t random_bits() override { return real_.random_bits(); }
  store::IoResult<std::string> read_file(const std::string& path) override {
    return real_.read_file(path);
  }
  store::IoResult<void> rename_file(const std::string& from, const std::string& to) override {
    if (should_fail()) return injected_error(from);
    return real_.rename_file(from, to);
  }
  store::IoResult<void> remove_file(const std::string& path) override {
    if (should_fail()) return injected_error(path);
    return real_.remove_file(path);
  }
  store::IoResult<std::vector<std::string>> list_directory(const std::string& path) override {
    return real_.list_directory(path);
  }
  store::IoResult<void> make_directories(const std::string& path) override {
    if (should_fail()) return injected_error(path);
    return real_.make_directories(path);
  }
  store::IoResult<void> sync_directory(const std::string& path) override {
    if (should_fail()) return injected_error(path);
    return real_.sync_directory(path);
  }
  bool exists(const std::string& path) override { return real_.exists(path); }
  bool is_memory_file_system(const std::string& path) override {
    return real_.is_memory_file_system(path);
  }
  /// Sets the value that space() returns. Thread-safe.
  void set_space(store::DiskSpace space) {
    free_ = space.free;
    total_ = space.total;
  }
  store::DiskSpace space(const std::string&) override { return {.free = free_, .total = total_}; }

 private:
  class File final : public store::EnvFile {
   public:
    File(FailingEnv& env, std::unique_ptr<store::EnvFile> real)
        : env_(env), real_(std::move(real)) {}
    store::IoResult<void> write_at(std::uint64_t offset, std::string_view data) override {
      if (!env_.should_fail()) return real_->write_at(offset, data);
      // Simulate a partial write, as on a full disk.
      static_cast<void>(real_->write_at(offset, data.substr(0, data.size() / 2)));
      return injected_error("write");
    }
    store::IoResult<void> read_at(std::uint64_t offset, std::size_t size,
                                  std::string& out) override {
      return real_->read_at(offset, size, out);
    }
    store::IoResult<void> sync() override {
      if (env_.should_fail()) return injected_error("fsync");
      return real_->sync();
    }
    store::IoResult<void> preallocate(std::uint64_t size) override {
      return real_->preallocate(size);
    }
    store::IoResult<void> truncate(std::uint64_t size) override { return real_->truncate(size); }
    store::IoResult<std::uint64_t> size() override { return real_->size(); }

   private:
    FailingEnv& env_;
    std::unique_ptr<store::EnvFile> real_;
  };

  bool should_fail() {
    const int current = next_++;
    return current >= first_ && current <= last_;
  }
  static tl::unexpected<store::IoError> injected_error(const std::string& context) {
    return tl::unexpected(store::IoError{ENOSPC, context + ": injected"});
  }

  store::Env& real_;
  int next_ = 0;
  int first_ = -1;
  int last_ = -1;
  std::atomic<bool> full_ = false;
  std::atomic<int> rejected_creates_ = 0;
  std::atomic<std::uint64_t> free_ = store::DiskSpace{}.free;
  std::atomic<std::uint64_t> total_ = store::DiskSpace{}.total;
};

}  // namespace vxs::history_test
