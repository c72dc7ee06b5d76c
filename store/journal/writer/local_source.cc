#include "store/journal/writer/local_source.hh"

#include <algorithm>
#include <atomic>
#include <utility>

namespace vxs::store {
namespace {

/// Reads the published part of a mapped segment.
class MappedSegmentFile final : public EnvFile {
 public:
  explicit MappedSegmentFile(std::shared_ptr<EnvMapping> mapping) : mapping_(std::move(mapping)) {}

  Result<void> read_at(std::uint64_t offset, std::size_t count, std::string& out) override {
    const std::string_view bytes(reinterpret_cast<const char*>(mapping_->bytes().data()), *size());
    out = bytes.substr(std::min<std::size_t>(offset, bytes.size()), count);
    return {};
  }
  Result<std::uint64_t> size() override {
    auto* word = reinterpret_cast<std::uint64_t*>(mapping_->bytes().data() + kPublishedOffset);
    return std::atomic_ref<std::uint64_t>(*word).load(std::memory_order_acquire);
  }
  Result<void> write_at(std::uint64_t, std::string_view) override { return rejected("read-only"); }
  Result<void> sync() override { return {}; }
  Result<void> preallocate(std::uint64_t) override { return rejected("read-only"); }
  Result<void> truncate(std::uint64_t) override { return rejected("read-only"); }

 private:
  std::shared_ptr<EnvMapping> mapping_;
};

}  // namespace

std::optional<SegmentInfo> LocalSegmentSource::find_segment(Seq seq) {
  found_ = journal_.find_segment(seq);
  return found_ ? std::optional(found_->info) : std::nullopt;
}

std::unique_ptr<EnvFile> LocalSegmentSource::open() {
  if (found_->mapping) return std::make_unique<MappedSegmentFile>(found_->mapping);
  auto file = env_.open_file(std::string(found_->path), false);
  return file ? *std::move(file) : nullptr;
}

}  // namespace vxs::store
