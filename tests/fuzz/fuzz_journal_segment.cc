// Fuzzes SegmentScan. The target builds a valid segment, injects a fault and checks the result of
// the scan. A fault corrupts bytes, truncates the file or overwrites one frame with another.
//
// The input is one byte of flags, a fault {position u16, length u8, pattern u8}, and one byte per
// record, which gives the payload length.
#include <algorithm>
#include <bit>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/bytes.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/recovery/segment_scan.hh"
#include "tests/fuzz/check.hh"

namespace {

using vxs::Seq;
using vxs::fuzz::check;
using namespace vxs::store;

constexpr Seq kFirstSeq = 100;
constexpr std::uint16_t kType = 1;

enum : unsigned {
  kSameBootFlag = 2,
  kQuorumFlag = 4,
  kFaultFlag = 8,
  kTruncateFlag = 16,
  kOverwriteFlag = 32
};

struct Extent {
  std::size_t begin = 0;
  std::size_t end = 0;
};

struct Segment {
  SegmentIdentity identity;
  std::string file = std::string(kSegmentHeaderBytes, '\0');
  std::vector<std::string> payloads;
  std::vector<Extent> frames;

  [[nodiscard]] Seq last_seq() const { return kFirstSeq + payloads.size() - 1; }
};

void append_frame(Segment& segment, unsigned char command) {
  const std::size_t offset = segment.file.size();
  const std::string payload(command & 63U, static_cast<char>(segment.payloads.size() + command));
  segment.file.resize(offset + frame_bytes(payload.size()));
  char* const frame = segment.file.data() + offset;
  payload.copy(frame + kFrameHeaderBytes, payload.size());
  put_frame_header(frame, kFirstSeq + segment.payloads.size(), kType, 0, payload.size());
  seal_frame(frame, segment.identity.seed());
  segment.payloads.push_back(payload);
  segment.frames.push_back({.begin = offset, .end = segment.file.size()});
}

Segment build(unsigned flags, std::string_view commands) {
  Segment segment;
  segment.identity.nonce = 0x1122334455667788;
  segment.identity.incarnation = 3;
  segment.identity.needs_quorum = (flags & kQuorumFlag) != 0;
  for (const char command : commands) append_frame(segment, static_cast<unsigned char>(command));
  vxs::store_integer<std::uint64_t>(segment.file.data() + kPublishedOffset, segment.file.size(),
                                    std::endian::little);
  segment.file.append(256, '\0');  // preallocated space
  return segment;
}

/// Overwrites one frame with another frame of the same length. Returns the overwritten range.
Extent overwrite_frame(Segment& segment, std::size_t from_index, std::size_t to_index) {
  const Extent from = segment.frames[from_index % segment.frames.size()];
  const Extent to = segment.frames[to_index % segment.frames.size()];
  if (from.begin == to.begin || from.end - from.begin != to.end - to.begin) return {};
  segment.file.replace(to.begin, to.end - to.begin, segment.file, from.begin,
                       from.end - from.begin);
  return to;
}

/// Injects the fault and returns the byte range that it may have changed.
Extent inject_fault(Segment& segment, unsigned flags, std::size_t position, std::size_t length,
                    unsigned char pattern) {
  if ((flags & kFaultFlag) == 0) return {};
  if ((flags & kOverwriteFlag) != 0) return overwrite_frame(segment, pattern, position);
  std::string& file = segment.file;
  const std::size_t begin = std::min(kSegmentHeaderBytes + position, file.size());
  if ((flags & kTruncateFlag) != 0) {
    const Extent truncated{.begin = begin, .end = file.size()};
    file.resize(begin);
    return truncated;
  }
  const std::size_t end = std::min(begin + length, file.size());
  for (std::size_t i = begin; i < end; ++i) file[i] = static_cast<char>(file[i] ^ pattern);
  return pattern == 0 ? Extent{} : Extent{.begin = begin, .end = end};
}

void check_scan_result(const Segment& segment, unsigned flags, const Extent& fault, Seq last_read,
                       SegmentScan::Step end) {
  using Step = SegmentScan::Step;
  const bool is_untouched = fault.begin == fault.end;
  if (is_untouched) {
    check(last_read == segment.last_seq() && end == Step::kEnd,
          "an intact segment must be read completely");
  }
  if (last_read == segment.last_seq()) return;
  const bool may_be_copy = (flags & kSameBootFlag) == 0 || segment.identity.needs_quorum;
  check(end == Step::kDamaged || (end == Step::kTorn && may_be_copy),
        "the loss of a published record must be reported");
  if (may_be_copy && (flags & (kTruncateFlag | kOverwriteFlag)) == kTruncateFlag) {
    check(end == Step::kTorn, "a truncated copy must not be reported as corruption");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  constexpr std::size_t kPrefix = 5;
  if (size <= kPrefix || size > kPrefix + 400) return 0;
  const unsigned flags = data[0];
  const std::string_view commands(reinterpret_cast<const char*>(data) + kPrefix, size - kPrefix);
  Segment segment = build(flags, commands);
  const std::size_t position = data[1] + 256U * data[2];
  const Extent fault = inject_fault(segment, flags, position, data[3], data[4]);

  SegmentScan scan(segment.file, segment.identity, kFirstSeq, (flags & kSameBootFlag) != 0);
  Seq last_read = kFirstSeq - 1;
  SegmentScan::Step step = scan.next();
  for (; step == SegmentScan::Step::kRecord; step = scan.next()) {
    ++last_read;
    check(last_read <= segment.last_seq(),
          "the scan must not return more records than were written");
    check(scan.frame().seq == last_read && scan.frame().type == kType &&
              scan.frame().payload == segment.payloads[last_read - kFirstSeq],
          "each record must match the one that was written");
  }
  if (step != SegmentScan::Step::kEnd)
    check(!scan.reason().empty(), "a failed scan must report a reason");
  check_scan_result(segment, flags, fault, last_read, step);
  return 0;
}
