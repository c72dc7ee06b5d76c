#include <cerrno>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/crc32c.hh"
#include "store/base/result.hh"
#include "store/base/varint.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/system_codec.hh"
#include "store/journal/unreadable.hh"

namespace vxs::store {
namespace {

tl::unexpected<Error> damaged_at(const std::string& path, std::uint64_t offset,
                                 std::string_view reason) {
  return damaged(path + " at byte " + std::to_string(offset) + ": " + std::string(reason));
}

tl::unexpected<Error> read_error(const std::string& path, std::uint64_t offset,
                                 const Error& error) {
  if (is_unreadable(error)) return damaged_at(path, offset, error.message);
  return tl::unexpected(error);
}

/// Rebuilds a tree from the node blocks of a checkpoint.
class TreeLoader {
 public:
  TreeLoader(PermTable& perms, Tree& tree) : perms_(perms), tree_(tree) {}

  [[nodiscard]] bool load_block(const BlockHeader& header, std::string_view payload) {
    VarintReader in(payload);
    while (!in.done()) {
      const bool ok = header.section == static_cast<std::uint16_t>(Section::kNodes)
                          ? load_node(in)
                          : load_special_node(in);
      if (!ok) return false;
    }
    return true;
  }

  [[nodiscard]] std::uint64_t node_count() const noexcept { return node_count_; }
  [[nodiscard]] std::uint64_t list_count() const noexcept { return lists_.size(); }

 private:
  bool load_node(VarintReader& in) {
    std::uint64_t levels_up = 0;
    std::string_view name;
    std::string_view value;
    std::uint64_t generation = 0;
    if (!in.varint(levels_up) || !in.bytes(name) || !in.bytes(value) || !read_perm_list(in) ||
        !in.varint(generation)) {
      return false;
    }
    if (node_count_++ == 0) {
      return levels_up == 0 && name.empty() && tree_.load("/", value, *list_, generation);
    }
    // `levels_up` is relative to the previous node: 0 for its child, 1 for its sibling, 2 for its
    // parent's sibling, and so on.
    if (levels_up > depth_ || name.find('\0') != std::string_view::npos) return false;
    depth_ = depth_ + 1 - static_cast<std::size_t>(levels_up);
    return tree_.load_next(depth_, name, value, *list_, generation);
  }

  bool load_special_node(VarintReader& in) {
    std::string_view name;
    std::uint64_t generation = 0;
    if (!in.bytes(name) || !name.starts_with('@') || !read_perm_list(in) ||
        !in.varint(generation)) {
      return false;
    }
    return tree_.load(name, {}, *list_, generation);
  }

  bool read_perm_list(VarintReader& in) {
    std::uint64_t number = 0;
    if (!in.varint(number)) return false;
    if (number == 0) {
      if (!read_new_perm_list(in)) return false;
      number = lists_.size();
    }
    if (number > lists_.size()) return false;
    list_ = &lists_[static_cast<std::size_t>(number) - 1];
    return true;
  }

  bool read_new_perm_list(VarintReader& in) {
    std::uint64_t count = 0;
    if (!in.varint(count) || count == 0 || count > kBlockPayloadBytes * 16) return false;
    entries_.clear();
    for (std::uint64_t i = 0; i < count; ++i) {
      std::uint64_t domid = 0;
      std::uint64_t access = 0;
      std::uint64_t incarnation = 0;
      if (!in.varint(domid) || !in.varint(access) || !in.varint(incarnation) || domid > 0xFFFF ||
          access > 3) {
        return false;
      }
      entries_.push_back(
          {static_cast<DomId>(domid), static_cast<protocol::Access>(access), incarnation});
    }
    lists_.push_back(perms_.intern(entries_));
    return true;
  }

  PermTable& perms_;
  Tree& tree_;
  std::vector<PermRef> lists_;
  const PermRef* list_ = nullptr;
  std::vector<protocol::PermEntry> entries_;
  std::size_t depth_ = 0;  ///< Depth of the previous node; 0 for "/".
  std::uint64_t node_count_ = 0;
};

void clear(Tree& tree) {
  while (tree.root().child_count() > 0) {
    const std::string path = "/" + std::string(NodeCursor(tree.root())->name());
    Change remove;
    remove.kind = ChangeKind::kRemove;
    remove.path = path;
    if (!tree.apply(remove, 0)) return;  // Cannot fail: the node exists.
  }
}

bool end_block_matches(std::string_view payload, std::uint64_t node_count, std::uint64_t list_count,
                       std::uint64_t block_count) {
  VarintReader in(payload);
  std::uint64_t value[3] = {};
  for (auto& v : value) {
    if (!in.varint(v)) return false;
  }
  return in.done() && value[0] == node_count && value[1] == list_count && value[2] == block_count;
}

/// Result of a BlockVisitor.
enum class BlockResult : std::uint8_t {
  kAccepted,
  kMalformed,  ///< The checksum is correct, but the contents are invalid.
  kUnknown,    ///< An unknown section that must not be skipped.
};
using BlockVisitor =
    std::function<BlockResult(const BlockHeader& header, std::string_view payload)>;

/// Calls `visit` for every block in file order, after verifying its checksum, and finishes with
/// the end block. The payload is valid only during the call. Errors: kIo, kDamaged, kRejected.
Result<CheckpointMeta> scan_checkpoint(EnvFile& file, const std::string& path,
                                       const BlockVisitor& visit) {
  auto size = file.size();
  if (!size) return read_error(path, 0, size.error());
  std::string file_header;
  if (auto read = file.read_at(0, kCheckpointHeaderBytes, file_header); !read) {
    return read_error(path, 0, read.error());
  }
  CheckpointMeta meta;
  switch (decode_checkpoint_header(file_header, meta)) {
    case HeaderState::kGood:
      break;
    case HeaderState::kUnsupportedVersion:
      return unsupported_format(path, "unsupported checkpoint format version");
    default:
      return damaged_at(path, 0, "the checkpoint header is damaged");
  }
  const std::uint32_t seed = checkpoint_seed(file_header);
  std::uint64_t offset = kCheckpointHeaderBytes;
  std::string header_bytes;
  std::string payload;
  for (std::uint32_t index = 0;; ++index) {
    if (auto read = file.read_at(offset, kBlockHeaderBytes, header_bytes); !read) {
      return read_error(path, offset, read.error());
    }
    if (header_bytes.size() < kBlockHeaderBytes)
      return damaged_at(path, offset, "unexpected end of file");
    const BlockHeader header = decode_block_header(header_bytes);
    if (header.bytes > kMaxBlockBytes || offset + kBlockHeaderBytes + header.bytes > *size) {
      return damaged_at(path, offset, "invalid block length");
    }
    if (auto read = file.read_at(offset + kBlockHeaderBytes, header.bytes, payload); !read) {
      return read_error(path, offset, read.error());
    }
    if (payload.size() != header.bytes || header.index != index ||
        !verify_block_checksum(header, header_bytes, payload, seed)) {
      return damaged_at(path, offset, "block checksum mismatch");
    }
    const std::uint64_t next = offset + kBlockHeaderBytes + header.bytes;
    const bool end = header.section == static_cast<std::uint16_t>(Section::kEnd);
    switch (visit(header, payload)) {
      case BlockResult::kUnknown:
        return unsupported_format(
            path, "unsupported checkpoint section " + std::to_string(header.section));
      case BlockResult::kMalformed:
        return damaged_at(path, offset, "invalid block contents");
      case BlockResult::kAccepted:
        break;
    }
    if (end) {
      if (next != *size) return damaged_at(path, next, "unexpected data after the end block");
      return meta;
    }
    offset = next;
  }
}

}  // namespace

Result<CheckpointMeta> load_checkpoint(Env& env, const std::string& path, PermTable& perms,
                                       Tree& tree) {
  SystemState system;
  return load_checkpoint(env, path, perms, tree, system);
}

Result<CheckpointMeta> load_checkpoint(Env& env, const std::string& path, PermTable& perms,
                                       Tree& tree, SystemState& system) {
  auto file = env.open_file(path, false);
  if (!file) return read_error(path, 0, file.error());
  return load_checkpoint(**file, path, perms, tree, system);
}

Result<CheckpointMeta> load_checkpoint(EnvFile& file, const std::string& path, PermTable& perms,
                                       Tree& tree, SystemState& system) {
  Tree loaded_tree = tree;
  clear(loaded_tree);
  TreeLoader loader(perms, loaded_tree);
  SystemLoader system_loader;
  std::uint64_t block_count = 0;
  std::string rings;
  auto meta = scan_checkpoint(file, path, [&](const BlockHeader& header, std::string_view payload) {
    switch (static_cast<Section>(header.section)) {
      case Section::kEnd:
        return end_block_matches(payload, loader.node_count(), loader.list_count(), block_count)
                   ? BlockResult::kAccepted
                   : BlockResult::kMalformed;
      case Section::kSpecialNodes:
      case Section::kNodes:
        ++block_count;
        return loader.load_block(header, payload) ? BlockResult::kAccepted
                                                  : BlockResult::kMalformed;
      default:
        break;
    }
    ++block_count;
    if (header.section == static_cast<std::uint16_t>(Section::kRings)) {
      rings = payload;
      return BlockResult::kAccepted;
    }
    if (SystemLoader::handles(header.section)) {
      return system_loader.load_block(header.section, payload) ? BlockResult::kAccepted
                                                               : BlockResult::kMalformed;
    }
    return (header.flags & kBlockMaySkip) != 0 ? BlockResult::kAccepted : BlockResult::kUnknown;
  });
  if (meta) {
    tree = std::move(loaded_tree);
    system = std::move(system_loader.state());
    meta->rings = std::move(rings);
  }
  return meta;
}

}  // namespace vxs::store
