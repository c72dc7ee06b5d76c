// Reads the index and the entry headers of a pack written by vxenstored, and verifies packs.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"
#include "store/history/git/pack_builder.hh"

namespace vxs::store {

struct PackedObject {
  std::uint64_t offset = 0;
  std::uint32_t position = 0;  ///< in the order of visit_packed_ids()
};
/// Lists the objects in `<stem>.idx`, sorted by offset. Errors: kDamaged, kIo.
[[nodiscard]] Result<std::vector<PackedObject>> read_pack_order(Env& env, const std::string& stem);

/// Verifies the checksums of `<stem>.pack` and `<stem>.idx`, which cover every byte of both files,
/// and that the files belong together. Uses a fixed amount of memory. Errors: kDamaged, kIo.
[[nodiscard]] Result<void> verify_pack(Env& env, const std::string& stem, ObjectHasher& hasher);

/// Looks up an object in `<stem>.idx`, of which it reads only a small part. Returns false if that
/// part is corrupt. Error: kIo.
[[nodiscard]] Result<bool> pack_contains(Env& env, const std::string& stem, const ObjectId& id);

/// Passes each object ID in `<stem>.idx` to `visit`. Uses a fixed amount of memory, and does not
/// detect a corrupt index. Error: kIo.
[[nodiscard]] Result<void> visit_packed_ids(Env& env, const std::string& stem,
                                            const std::function<void(const ObjectId&)>& visit);

/// The header of a pack entry.
struct EntryHeader {
  unsigned type = 0;           ///< 1 commit, 2 tree, 3 blob, 6 OFS_DELTA
  std::uint64_t size = 0;      ///< uncompressed size of the data
  std::uint64_t distance = 0;  ///< for a delta, the distance back to its base
  std::size_t length = 0;      ///< length of the header in bytes
};
/// Returns nullopt if the header is truncated or has a type that vxenstored never writes.
[[nodiscard]] std::optional<EntryHeader> parse_entry_header(std::string_view entry) noexcept;

}  // namespace vxs::store
