#include <algorithm>
#include <cassert>
#include <unordered_map>
#include <utility>

#include "store/base/crash_point.hh"
#include "store/base/crc32c.hh"
#include "store/base/result.hh"
#include "store/base/varint.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/system_codec.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kWriteBufferBytes = std::size_t{32} << 10;

/// Packs entries into blocks and writes the blocks to a file. Stops writing after the first error.
class BlockWriter {
 public:
  BlockWriter(EnvFile& file, const CheckpointMeta& meta) : file_(file) {
    out_ = encode_checkpoint_header(meta);
    seed_ = checkpoint_seed(out_);
    // The thread's heap retains every page that these buffers touch, so avoid copies.
    block_.reserve(kBlockPayloadBytes + kBlockPayloadBytes / 8);
    begin_block();
  }

  void add_node(std::size_t depth, const Node& node) {
    const std::size_t entry_start = block_.size();
    // Position relative to the previous node: 0 for its child, 1 for its sibling, and so on.
    append_varint(block_, is_first_node_ ? 0 : last_depth_ + 1 - depth);
    is_first_node_ = false;
    last_depth_ = depth;
    append_bytes(node.name());
    append_bytes(node.value());
    append_perms(node.perms().get());
    append_varint(block_, node.generation());
    ++node_count_;
    end_entry(entry_start, Section::kNodes);
  }

  void add_special_node(std::string_view name, const Node& node) {
    const std::size_t entry_start = block_.size();
    append_bytes(name);
    append_perms(node.perms().get());
    append_varint(block_, node.generation());
    end_entry(entry_start, Section::kSpecialNodes);
  }

  /// Adds an encoded entry. The entries of one section must be added consecutively.
  void add_entry(Section section, std::string_view bytes) {
    if (section != entry_section_) end_section(entry_section_);
    entry_section_ = section;
    const std::size_t entry_start = block_.size();
    block_.append(bytes);
    end_entry(entry_start, section);
  }
  void end_entries() { end_section(entry_section_); }

  /// Writes the ring data as a single block. The block is marked as skippable, because the state is
  /// complete without it.
  void add_rings(std::string_view bytes) {
    assert(bytes.size() <= kMaxRingsBytes);
    if (bytes.empty()) return;
    block_.append(bytes);
    close_block(Section::kRings, kBlockMaySkip);
  }

  void end_section(Section section) {
    if (block_.size() > kBlockHeaderBytes) close_block(section);
  }

  Result<void> finish() {
    append_varint(block_, node_count_);
    append_varint(block_, lists_.size());
    append_varint(block_, index_);
    close_block(Section::kEnd);
    flush(out_);
    return result_;
  }

  [[nodiscard]] bool failed() const noexcept { return !result_; }

 private:
  void append_bytes(std::string_view bytes) {
    append_varint(block_, bytes.size());
    block_.append(bytes);
  }

  // The first use of a permission list is encoded as 0 followed by the list. Later uses are encoded
  // as its 1-based index.
  void append_perms(const PermSet* set) {
    if (set == last_set_) {
      append_varint(block_, last_number_);
      return;
    }
    const auto [it, is_new] = lists_.try_emplace(set, lists_.size() + 1);
    last_set_ = set;
    last_number_ = it->second;
    append_varint(block_, is_new ? 0 : it->second);
    if (!is_new) return;
    append_varint(block_, set->entries().size());
    for (const protocol::PermEntry& entry : set->entries()) {
      append_varint(block_, entry.domid);
      append_varint(block_, static_cast<std::uint8_t>(entry.access));
      append_varint(block_, entry.incarnation);
    }
  }

  void begin_block() { block_.assign(kBlockHeaderBytes, '\0'); }

  // An entry never spans blocks. If the last entry overflowed the block, move it to the next one.
  void end_entry(std::size_t entry_start, Section section) {
    if (block_.size() <= kBlockHeaderBytes + kBlockPayloadBytes) return;
    if (entry_start == kBlockHeaderBytes) {
      close_block(section);
      return;
    }
    std::string entry = block_.substr(entry_start);
    block_.resize(entry_start);
    close_block(section);
    block_.append(entry);
  }

  void close_block(Section section, std::uint16_t flags = 0) {
    seal_block(block_, section, index_++, seed_, flags);
    if (out_.size() + block_.size() < kWriteBufferBytes) {
      out_.append(block_);
    } else {
      flush(out_);
      flush(block_);
    }
    begin_block();
  }

  void flush(std::string& buffer) {
    if (result_ && !buffer.empty()) result_ = file_.write_at(offset_, buffer);
    offset_ += buffer.size();
    buffer.clear();
  }

  EnvFile& file_;
  std::string out_;
  std::string block_;
  std::uint64_t offset_ = 0;
  std::uint32_t seed_ = 0;
  std::uint32_t index_ = 0;
  std::uint64_t node_count_ = 0;
  std::size_t last_depth_ = 0;
  bool is_first_node_ = true;
  Section entry_section_ = Section::kEnd;  ///< Section of the last add_entry() call.
  std::unordered_map<const PermSet*, std::size_t> lists_;
  const PermSet* last_set_ = nullptr;
  std::size_t last_number_ = 0;
  Result<void> result_;
};

Result<void> write_file(Env& env, const std::string& path, const CheckpointMeta& meta,
                        const Tree& snapshot, const SystemState& system) {
  auto file = VXS_TRY(env.create_file(path));
  VXS_TRY(write_checkpoint(*file, meta, snapshot, system));
  return file->sync();
}

void remove_superseded(Env& env, const std::string& directory, Seq newest) {
  auto names = env.list_directory(directory);
  if (!names) return;  // Retried at the next checkpoint.
  std::vector<Seq> older;
  for (const std::string& name : *names) {
    const auto seq = parse_checkpoint_name(name);
    if (seq && *seq < newest) older.push_back(*seq);
  }
  std::sort(older.begin(), older.end());
  if (!older.empty()) older.pop_back();
  for (const Seq seq : older) (void)env.remove_file(directory + "/" + checkpoint_name(seq));
}

std::string temporary_name(const std::string& directory, Seq seq) {
  return directory + "/" + checkpoint_name(seq) + ".tmp";
}

}  // namespace

Result<void> write_checkpoint(EnvFile& file, const CheckpointMeta& meta, const Tree& snapshot,
                              const SystemState& system) {
  BlockWriter writer(file, meta);
  for (const std::string_view name : {"@introduceDomain", "@releaseDomain"}) {
    if (const Node* node = snapshot.find(name)) writer.add_special_node(name, *node);
  }
  writer.end_section(Section::kSpecialNodes);
  snapshot.walk_nodes([&writer](const Node& node, std::size_t depth, std::size_t) {
    writer.add_node(depth, node);
    return !writer.failed();
  });
  writer.end_section(Section::kNodes);
  write_system_entries(system, [&writer](Section section, std::string_view entry) {
    writer.add_entry(section, entry);
  });
  writer.end_entries();
  writer.add_rings(meta.rings);
  return writer.finish();
}

Result<void> prepare_checkpoint(Env& env, const std::string& directory, const CheckpointMeta& meta,
                                const Tree& snapshot, const SystemState& system) {
  const std::string temporary = temporary_name(directory, meta.seq);
  if (env.exists(temporary)) (void)env.remove_file(temporary);  // Left behind by a crash.
  auto written = write_file(env, temporary, meta, snapshot, system);
  if (!written) discard_checkpoint(env, directory, meta.seq);
  VXS_CRASH_POINT("checkpoint-written");
  return written;
}

void discard_checkpoint(Env& env, const std::string& directory, Seq seq) {
  (void)env.remove_file(temporary_name(directory, seq));
}

Result<void> publish_checkpoint(Env& env, const std::string& directory, Seq seq) {
  const std::string path = directory + "/" + checkpoint_name(seq);
  const std::string temporary = temporary_name(directory, seq);
  if (auto renamed = env.rename_file(temporary, path); !renamed) {
    (void)env.remove_file(temporary);
    return renamed;
  }
  VXS_CRASH_POINT("checkpoint-renamed");
  VXS_TRY(env.sync_directory(directory));
  remove_superseded(env, directory, seq);
  return {};
}

Result<void> write_checkpoint(Env& env, const std::string& directory, const CheckpointMeta& meta,
                              const Tree& snapshot, const SystemState& system) {
  VXS_TRY(prepare_checkpoint(env, directory, meta, snapshot, system));
  return publish_checkpoint(env, directory, meta.seq);
}

}  // namespace vxs::store
