// A base class for an Env that changes only some operations of another Env.
#pragma once

#include "store/base/env.hh"

namespace vxs {

/// Forwards every call to `target`, which must outlive this object.
class EnvWrapper : public Env {
 public:
  explicit EnvWrapper(Env& target) : target_(target) {}

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override {
    return target_.create_file(path);
  }
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override {
    return target_.open_file(path, writable);
  }
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override {
    return target_.create_mapping(path, size);
  }
  Result<std::string> read_file(const std::string& path) override {
    return target_.read_file(path);
  }
  Result<void> rename_file(const std::string& from, const std::string& to) override {
    return target_.rename_file(from, to);
  }
  Result<void> remove_file(const std::string& path) override { return target_.remove_file(path); }
  Result<std::vector<std::string>> list_directory(const std::string& path) override {
    return target_.list_directory(path);
  }
  Result<void> make_directories(const std::string& path) override {
    return target_.make_directories(path);
  }
  Result<void> sync_directory(const std::string& path) override {
    return target_.sync_directory(path);
  }
  bool exists(const std::string& path) override { return target_.exists(path); }
  bool is_memory_file_system(const std::string& path) override {
    return target_.is_memory_file_system(path);
  }
  DiskSpace space(const std::string& path) override { return target_.space(path); }
  std::uint64_t random_bits() override { return target_.random_bits(); }

 protected:
  [[nodiscard]] Env& target() const noexcept { return target_; }

 private:
  Env& target_;
};

}  // namespace vxs
