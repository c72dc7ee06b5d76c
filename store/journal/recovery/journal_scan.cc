#include "store/journal/recovery/journal_scan.hh"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "store/base/result.hh"
#include "store/journal/recovery/segment_scan.hh"
#include "store/journal/unreadable.hh"

namespace vxs::store {
namespace {

using State = FoundSegment::State;

// Returns true if the file has any non-zero byte after the header page.
Result<bool> has_data(Env& env, const FoundSegment& segment) {
  auto file = VXS_TRY(read_tolerating_errors(env, segment.path));
  const std::string_view contents = file;
  return contents.size() > kSegmentHeaderBytes && !all_zero(contents.substr(kSegmentHeaderBytes));
}

// Reconstructs an unreadable opening block from the segment's first record.
Result<void> infer_opening(Env& env, FoundSegment& segment) {
  auto file = VXS_TRY(read_tolerating_errors(env, segment.path));
  SegmentScan scan(file, segment.identity, 0, true);
  segment.opening_inferred = true;
  switch (scan.next()) {
    case SegmentScan::Step::kRecord:
      segment.opening = {scan.frame().seq, scan.frame().seq - 1, false};
      return {};
    case SegmentScan::Step::kEnd:
      segment.state = State::kUnused;
      return {};
    default:
      segment.state = State::kBad;
      return {};
  }
}

Result<void> read_header(Env& env, FoundSegment& segment) {
  auto file = VXS_TRY(env.open_file(segment.path, false));
  auto size = VXS_TRY(file->size());
  segment.file_bytes = size;
  const auto page = VXS_TRY(read_tolerating_errors(env, segment.path, kSegmentHeaderBytes));
  segment.published_length = decode_published_length(page);

  switch (decode_identity(page, segment.identity)) {
    case HeaderState::kUnsupportedVersion:
      segment.state = State::kUnsupportedVersion;
      return {};
    case HeaderState::kZero:
    case HeaderState::kBad: {
      auto data = VXS_TRY(has_data(env, segment));
      segment.state = data ? State::kBad : State::kUnused;
      return {};
    }
    case HeaderState::kGood:
      break;
  }
  const HeaderState opening = decode_opening(page, segment.identity.seed(), segment.opening);
  if (opening == HeaderState::kGood) return {};
  if (opening == HeaderState::kZero && segment.published_length == 0) {
    segment.state = State::kUnused;
    return {};
  }
  return infer_opening(env, segment);
}

}  // namespace

Result<JournalScan> scan_journal_directory(Env& env, const std::string& directory) {
  JournalScan scan;
  auto names = env.list_directory(directory);
  if (!names) {
    if (names.error().code == ENOENT) return scan;
    return tl::unexpected(names.error());
  }
  const std::string prefix = directory + '/';
  for (const std::string& name : *names) {
    if (const auto number = parse_segment_name(name)) {
      FoundSegment segment;
      segment.path = prefix + name;
      segment.number = *number;
      if (auto read = read_header(env, segment); !read) {
        if (read.error().code == ENOENT) continue;  // A running daemon has just removed it.
        return tl::unexpected(read.error());
      }
      scan.segments.push_back(std::move(segment));
    } else if (const auto seq = parse_checkpoint_name(name)) {
      scan.checkpoints.push_back(*seq);
    } else if (name.starts_with("checkpoint-") && name.ends_with(".tmp")) {
      scan.temporary_files.push_back(prefix + name);
    }
  }
  std::sort(scan.checkpoints.begin(), scan.checkpoints.end());
  std::sort(scan.segments.begin(), scan.segments.end(),
            [](const FoundSegment& a, const FoundSegment& b) { return a.number < b.number; });
  return scan;
}

}  // namespace vxs::store
