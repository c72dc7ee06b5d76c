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

class FailingEnv final : public Env {
 public:
  explicit FailingEnv(Env& real) : real_(real) {}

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

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override {
    before_create(path);
    if (full_) ++rejected_creates_;
    if (full_ || should_fail()) return injected_error(path);
    auto file = real_.create_file(path);
    if (!file) return file;
    return std::make_unique<File>(*this, *std::move(file));
  }
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override {
    return real_.open_file(path, writable);
  }
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override {
    return real_.create_mapping(path, size);
  }
  std::uint64_t random_bits() override { return real_.random_bits(); }
  Result<std::string> read_file(const std::string& path) override { return real_.read_file(path); }
  Result<void> rename_file(const std::string& from, const std::string& to) override {
    if (should_fail()) return injected_error(from);
    return real_.rename_file(from, to);
  }
  Result<void> remove_file(const std::string& path) override {
    if (should_fail()) return injected_error(path);
    return real_.remove_file(path);
  }
  Result<std::vector<std::string>> list_directory(const std::string& path) override {
    return real_.list_directory(path);
  }
  Result<void> make_directories(const std::string& path) override {
    if (should_fail()) return injected_error(path);
    return real_.make_directories(path);
  }
  Result<void> sync_directory(const std::string& path) override {
    if (should_fail()) return injected_error(path);
    return real_.sync_directory(path);
  }
  bool exists(const std::string& path) override { return real_.exists(path); }
  bool is_memory_file_system(const std::string& path) override {
    return real_.is_memory_file_system(path);
  }
  /// Sets the value that space() returns. Thread-safe.
  void set_space(DiskSpace space) {
    free_ = space.free;
    total_ = space.total;
  }
  DiskSpace space(const std::string&) override { return {.free = free_, .total = total_}; }

 private:
  class File final : public EnvFile {
   public:
    File(FailingEnv& env, std::unique_ptr<EnvFile> real) : env_(env), real_(std::move(real)) {}
    Result<void> write_at(std::uint64_t offset, std::string_view data) override {
      if (!env_.should_fail()) return real_->write_at(offset, data);
      // Simulate a partial write, as on a full disk.
      static_cast<void>(real_->write_at(offset, data.substr(0, data.size() / 2)));
      return injected_error("write");
    }
    Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
      return real_->read_at(offset, size, out);
    }
    Result<void> sync() override {
      if (env_.should_fail()) return injected_error("fsync");
      return real_->sync();
    }
    Result<void> preallocate(std::uint64_t size) override { return real_->preallocate(size); }
    Result<void> truncate(std::uint64_t size) override { return real_->truncate(size); }
    Result<std::uint64_t> size() override { return real_->size(); }

   private:
    FailingEnv& env_;
    std::unique_ptr<EnvFile> real_;
  };

  bool should_fail() {
    const int current = next_++;
    return current >= first_ && current <= last_;
  }
  static tl::unexpected<Error> injected_error(const std::string& context) {
    return io_error(context + ": injected", ENOSPC);
  }

  Env& real_;
  int next_ = 0;
  int first_ = -1;
  int last_ = -1;
  std::atomic<bool> full_ = false;
  std::atomic<int> rejected_creates_ = 0;
  std::atomic<std::uint64_t> free_ = DiskSpace{}.free;
  std::atomic<std::uint64_t> total_ = DiskSpace{}.total;
};

}  // namespace vxs::history_test
