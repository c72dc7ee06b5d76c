#include "replication/ha/journal/journal_chunks.hh"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cerrno>

#include "store/base/bytes.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::replication {
namespace {

constexpr std::size_t kOffsetDigits = 10;
/// In both segments and checkpoints, this offset holds the checksum of the preceding 252 bytes. It
/// identifies the file because it covers a segment's nonce or a checkpoint's timestamp.
constexpr std::size_t kIdentityOffset = 252;
/// Size of a segment header up to and including the published length.
constexpr std::size_t kHeaderPrefixBytes = store::kPublishedOffset + sizeof(std::uint64_t);

bool is_journal_file(std::string_view name) {
  return store::parse_segment_name(name) || store::parse_checkpoint_name(name);
}

}  // namespace

std::string format_chunk_name(const ChunkName& name) {
  return fmt::format("{}/{:0{}x}", name.file, name.offset, kOffsetDigits);
}

std::optional<ChunkName> parse_chunk_name(std::string_view text) {
  const std::string_view file = consume_until(text, '/');
  const auto offset = parse_integer<std::uint64_t>(text, 16);
  if (!offset || text.size() != kOffsetDigits || !is_journal_file(file)) return std::nullopt;
  return ChunkName{std::string(file), *offset};
}

Result<JournalFile> open_journal_file(Env& env, const std::string& directory,
                                      const std::string& name) {
  JournalFile result;
  result.file = VXS_TRY(env.open_file(directory + "/" + name, false));
  const auto size = VXS_TRY(result.file->size());
  std::string head;
  VXS_TRY(result.file->read_at(0, kHeaderPrefixBytes, head));
  // A file with an incomplete header has nothing to upload yet.
  if (head.size() < store::kIdentityBytes) return result;
  result.identity = load_integer<std::uint32_t>(head.data() + kIdentityOffset, std::endian::little);
  if (!store::parse_segment_name(name)) {
    result.bytes = size;
    return result;
  }
  store::SegmentIdentity identity;
  if (store::decode_identity(head, identity) == store::HeaderState::kGood &&
      store::decode_opening(head, identity.seed(), result.opening) == store::HeaderState::kGood) {
    result.bytes = std::min(size, store::decode_published_length(head));
  }
  return result;
}

Result<void> RecordCursor::advance(EnvFile& segment, std::uint64_t end) {
  if (next_offset == 0) next_offset = store::kSegmentHeaderBytes;
  std::string buffer;  // segment data starting at offset `begin`
  std::uint64_t begin = next_offset;
  while (next_offset + store::kFrameHeaderBytes <= end) {
    if (next_offset + store::kFrameHeaderBytes > begin + buffer.size()) {
      begin = next_offset;
      VXS_TRY(segment.read_at(begin, std::min(end - begin, kMaxChunkBytes), buffer));
      if (buffer.size() < store::kFrameHeaderBytes) break;  // the file was truncated
    }
    const char* const header = buffer.data() + (next_offset - begin);
    const std::uint64_t bytes = store::stored_frame_bytes(header);
    if (next_offset + bytes > end) break;
    next_offset += bytes;
    seq = store::stored_frame_seq(header);
  }
  return {};
}

Result<Seq> last_seq(Env& env, const std::string& directory) {
  const auto names = env.list_directory(directory);
  if (!names && names.error().code == ENOENT) return Seq{0};
  if (!names) return tl::unexpected(names.error());
  Seq last = 0;
  for (const std::string& name : *names) {
    if (!is_journal_file(name)) continue;
    auto file = VXS_TRY(open_journal_file(env, directory, name));
    if (const auto checkpoint = store::parse_checkpoint_name(name))
      last = std::max(last, *checkpoint);
    if (!store::parse_segment_name(name) || file.bytes == 0) continue;
    RecordCursor records;
    VXS_TRY(records.advance(*file.file, file.bytes));
    last = std::max(last, records.seq);
  }
  return last;
}

}  // namespace vxs::replication
