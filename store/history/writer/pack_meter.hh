// Measures the growth of the open pack, which is the cost that guests are charged for.
#pragma once

#include <cstdint>

#include "store/history/git/object_store.hh"

namespace vxs::store {

/// Valid until the pack is published.
class PackMeter {
 public:
  explicit PackMeter(ObjectStore& objects) noexcept
      : pack_(objects.pack()), start_(pack_.bytes()) {}

  /// The bytes that have been added since construction, apart from the excluded ones.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return pack_.bytes() - start_; }
  /// Excludes the bytes of a meter that was started later.
  void exclude(const PackMeter& part) noexcept { start_ += part.bytes(); }

 private:
  const PackBuilder& pack_;
  std::uint64_t start_;
};

}  // namespace vxs::store
