#include "store/base/keep_free.hh"

#include <cerrno>
#include <utility>

namespace vxs::store {
namespace {

class KeepFreeFile final : public EnvFile {
 public:
  KeepFreeFile(KeepFreeEnv& env, std::string path, std::unique_ptr<EnvFile> file)
      : env_(env), path_(std::move(path)), file_(std::move(file)) {}

  IoResult<void> write_at(std::uint64_t offset, std::string_view data) override {
    if (auto checked = env_.check(path_, data.size()); !checked) return checked;
    return file_->write_at(offset, data);
  }
  IoResult<void> preallocate(std::uint64_t size) override {
    if (auto checked = env_.check(path_, size); !checked) return checked;
    return file_->preallocate(size);
  }
  IoResult<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    return file_->read_at(offset, size, out);
  }
  IoResult<void> sync() override { return file_->sync(); }
  IoResult<void> truncate(std::uint64_t size) override { return file_->truncate(size); }
  IoResult<std::uint64_t> size() override { return file_->size(); }

 private:
  KeepFreeEnv& env_;
  std::string path_;
  std::unique_ptr<EnvFile> file_;
};

}  // namespace

DiskSpace KeepFreeEnv::space(const std::string& path) {
  DiskSpace space = env_.space(path);
  if (space.total != 0) space.free -= std::min(space.free, min_free_bytes(space));
  return space;
}

IoResult<void> KeepFreeEnv::check(const std::string& path, std::uint64_t bytes) {
  if (space(path).free >= bytes) return {};
  last_rejected_bytes_ = bytes;
  return tl::unexpected(make_io_error(ENOSPC, "reserve free space for", path));
}

IoResult<std::unique_ptr<EnvFile>> KeepFreeEnv::create_file(const std::string& path) {
  auto file = env_.create_file(path);
  if (!file) return file;
  return std::make_unique<KeepFreeFile>(*this, path, *std::move(file));
}

IoResult<std::unique_ptr<EnvFile>> KeepFreeEnv::open_file(const std::string& path, bool writable) {
  auto file = env_.open_file(path, writable);
  if (!file || !writable) return file;
  return std::make_unique<KeepFreeFile>(*this, path, *std::move(file));
}

IoResult<std::unique_ptr<EnvMapping>> KeepFreeEnv::create_mapping(const std::string& path,
                                                                  std::size_t size) {
  if (const auto checked = check(path.substr(0, path.rfind('/')), size); !checked) {
    return tl::unexpected(checked.error());
  }
  return env_.create_mapping(path, size);
}

}  // namespace vxs::store
