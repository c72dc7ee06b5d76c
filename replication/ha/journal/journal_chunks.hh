// The layout of a journal directory in etcd, and helpers for reading journal files. Each file is
// split into chunks, and each chunk is stored under a key made of the file name and the chunk's
// offset. docs/internals/journal-format.md describes the files themselves.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::replication {

/// The value of LeaderKey::journal_format: "<segment version>.<checkpoint version>".
inline constexpr const char* kJournalFormat = "4.1";
static_assert(store::kJournalVersion == 4 && store::kCheckpointVersion == 1,
              "An HA store's journal outlives every upgrade: see 'Format upgrades' in "
              "docs/explanation/replication.md.");

/// Maximum size of a chunk. etcd rejects transactions larger than 1.5 MiB, and large transactions
/// delay its other clients.
inline constexpr std::uint64_t kMaxChunkBytes = 64 << 10;

struct ChunkName {
  std::string file;
  std::uint64_t offset = 0;
};
/// Formats a chunk name, such as "segment-0000000007/0000010000". The offset has ten hexadecimal
/// digits, so that the keys sort in file order.
[[nodiscard]] std::string format_chunk_name(const ChunkName& name);
/// The inverse of format_chunk_name(). Returns nullopt if `text` is not a valid chunk name.
[[nodiscard]] std::optional<ChunkName> parse_chunk_name(std::string_view text);

/// An open segment or checkpoint file.
struct JournalFile {
  std::unique_ptr<EnvFile> file;
  /// Length of the part that will not change any more; for a segment, its published length. 0 if
  /// there is nothing to upload yet.
  std::uint64_t bytes = 0;
  std::uint32_t identity = 0;     ///< distinguishes files that reuse the same name
  store::SegmentOpening opening;  ///< segments only
};
[[nodiscard]] Result<JournalFile> open_journal_file(Env& env, const std::string& directory,
                                                    const std::string& name);

/// Tracks the last complete record in a segment.
struct RecordCursor {
  std::uint64_t next_offset = 0;  ///< offset just past the last complete record; 0 initially
  Seq seq = 0;                    ///< sequence number of that record; 0 if there is none
  /// Advances past every record that ends at or before the offset `end`.
  [[nodiscard]] Result<void> advance(EnvFile& segment, std::uint64_t end);
};

/// The byte range [begin, end) of a file that is stored in etcd, and the last complete record in
/// it.
struct Extent {
  std::uint64_t begin = 0, end = 0;
  RecordCursor records{};
};
/// Maps file names to extents.
using Extents = std::map<std::string, Extent>;

/// Returns the sequence number of the newest record or checkpoint in `directory`, or 0 if the
/// directory has neither or does not exist.
[[nodiscard]] Result<Seq> last_seq(Env& env, const std::string& directory);

}  // namespace vxs::replication
