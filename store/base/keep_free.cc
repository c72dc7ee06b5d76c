#include "store/base/keep_free.hh"

#include <cerrno>
#include <utility>

#include "store/base/result.hh"

namespace vxs {
namespace {

class KeepFreeFile final : public EnvFile {
 public:
  KeepFreeFile(KeepFreeEnv& env, std::string path, std::unique_ptr<EnvFile> file)
      : env_(env), path_(std::move(path)), file_(std::move(file)) {}

  Result<void> write_at(std::uint64_t offset, std::string_view data) override {
    VXS_TRY(env_.check(path_, data.size()));
    return file_->write_at(offset, data);
  }
  Result<void> preallocate(std::uint64_t size) override {
    VXS_TRY(env_.check(path_, size));
    return file_->preallocate(size);
  }
  Result<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
    return file_->read_at(offset, size, out);
  }
  Result<void> sync() override { return file_->sync(); }
  Result<void> truncate(std::uint64_t size) override { return file_->truncate(size); }
  Result<std::uint64_t> size() override { return file_->size(); }

 private:
  KeepFreeEnv& env_;
  std::string path_;
  std::unique_ptr<EnvFile> file_;
};

}  // namespace

DiskSpace KeepFreeEnv::space(const std::string& path) {
  DiskSpace space = target().space(path);
  if (space.total != 0) space.free -= std::min(space.free, min_free_bytes(space));
  return space;
}

Result<void> KeepFreeEnv::check(const std::string& path, std::uint64_t bytes) {
  if (space(path).free >= bytes) return {};
  last_rejected_bytes_ = bytes;
  return os_error("reserve free space for", path, ENOSPC);
}

Result<std::unique_ptr<EnvFile>> KeepFreeEnv::create_file(const std::string& path) {
  auto file = target().create_file(path);
  if (!file) return file;
  return std::make_unique<KeepFreeFile>(*this, path, *std::move(file));
}

Result<std::unique_ptr<EnvFile>> KeepFreeEnv::open_file(const std::string& path, bool writable) {
  auto file = target().open_file(path, writable);
  if (!file || !writable) return file;
  return std::make_unique<KeepFreeFile>(*this, path, *std::move(file));
}

Result<std::unique_ptr<EnvMapping>> KeepFreeEnv::create_mapping(const std::string& path,
                                                                std::size_t size) {
  VXS_TRY(check(path.substr(0, path.rfind('/')), size));
  return target().create_mapping(path, size);
}

}  // namespace vxs
