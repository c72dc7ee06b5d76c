#include "tests/support/store/memory_env.hh"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace vxs::fuzz {

namespace {

class MemoryFile final : public EnvFile {
 public:
  explicit MemoryFile(std::shared_ptr<std::string> content) : content_(std::move(content)) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    if (content_->size() < offset + data.size()) content_->resize(offset + data.size());
    data.copy(content_->data() + offset, data.size());
    return {};
  }
  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    const std::size_t begin = std::min<std::size_t>(offset, content_->size());
    out = content_->substr(begin, size);
    return {};
  }
  Result<void> sync() override { return {}; }
  Result<void> preallocate(std::uint64_t size) override {
    if (content_->size() < size) content_->resize(size);
    return {};
  }
  Result<void> truncate(std::uint64_t size) override {
    content_->resize(size);
    return {};
  }
  Result<std::uint64_t> size() override { return content_->size(); }

 private:
  std::shared_ptr<std::string> content_;
};

auto not_found_error(std::string_view action, const std::string& path) {
  return os_error(action, path, ENOENT);
}

}  // namespace

void MemoryEnv::put(const std::string& path, std::string content) {
  files_[path] = std::make_shared<std::string>(std::move(content));
}

Result<std::unique_ptr<EnvFile>> MemoryEnv::create_file(const std::string& path) {
  const auto [it, is_new] = files_.try_emplace(path, std::make_shared<std::string>());
  if (!is_new) return os_error("create", path, EEXIST);
  return std::make_unique<MemoryFile>(it->second);
}

Result<std::unique_ptr<EnvFile>> MemoryEnv::open_file(const std::string& path, bool /*writable*/) {
  const auto it = files_.find(path);
  if (it == files_.end()) return not_found_error("open", path);
  return std::make_unique<MemoryFile>(it->second);
}

Result<std::unique_ptr<EnvMapping>> MemoryEnv::create_mapping(const std::string& path,
                                                              std::size_t /*size*/) {
  return os_error("map", path, ENODEV);
}

Result<std::string> MemoryEnv::read_file(const std::string& path) {
  const auto it = files_.find(path);
  if (it == files_.end()) return not_found_error("read", path);
  return *it->second;
}

Result<void> MemoryEnv::rename_file(const std::string& from, const std::string& to) {
  const auto it = files_.find(from);
  if (it == files_.end()) return not_found_error("rename", from);
  files_[to] = std::exchange(it->second, nullptr);
  files_.erase(it);
  return {};
}

Result<void> MemoryEnv::remove_file(const std::string& path) {
  if (files_.erase(path) == 0) return not_found_error("remove", path);
  return {};
}

Result<std::vector<std::string>> MemoryEnv::list_directory(const std::string& path) {
  const std::string prefix = path + "/";
  std::vector<std::string> names;
  for (const auto& [name, content] : files_) {
    if (name.starts_with(prefix)) names.push_back(name.substr(prefix.size()));
  }
  return names;
}

Result<void> MemoryEnv::make_directories(const std::string& /*path*/) { return {}; }
Result<void> MemoryEnv::sync_directory(const std::string& /*path*/) { return {}; }
bool MemoryEnv::exists(const std::string& path) { return files_.contains(path); }
bool MemoryEnv::is_memory_file_system(const std::string& /*path*/) { return false; }

}  // namespace vxs::fuzz
