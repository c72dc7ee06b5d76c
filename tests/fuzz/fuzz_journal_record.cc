// Fuzzes journal frames and the record decoder. The input is one byte for the record type, one byte
// that selects the position to corrupt, and the record's payload.
#include <algorithm>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "store/journal/format/record_codec.hh"
#include "store/journal/format/segment_format.hh"
#include "tests/fuzz/check.hh"
#include "tests/fuzz/small_tree.hh"

namespace {

using vxs::fuzz::check;
using namespace vxs::store;

constexpr vxs::Seq kSeq = 42;
constexpr std::uint32_t kSeed = 0x1234;

bool same(const Origin& a, const Origin& b) {
  return a.domid == b.domid && a.incarnation == b.incarnation && a.connection == b.connection &&
         a.pid == b.pid && a.uid == b.uid && a.command == b.command && a.ordinal == b.ordinal;
}

/// Compares only the fields that are meaningful for the kind of change.
bool same(const Change& a, const Change& b) {
  if (a.kind != b.kind || a.path != b.path) return false;
  const bool has_value = a.kind == ChangeKind::kCreate || a.kind == ChangeKind::kWrite;
  const bool has_perms = a.kind == ChangeKind::kCreate || a.kind == ChangeKind::kSetPerms;
  return (!has_value || a.value == b.value) && (!has_perms || a.perms == b.perms) &&
         (a.kind != ChangeKind::kCreate || a.implicit == b.implicit);
}

bool same(std::span<const Change> a, std::span<const Change> b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(),
                    [](const Change& x, const Change& y) { return same(x, y); });
}

bool same(const TransactionDetails& a, const TransactionDetails& b) {
  return a.started_us == b.started_us && a.rebased_to == b.rebased_to && a.retry == b.retry &&
         std::ranges::equal(a.steps, b.steps) && a.step_count == b.step_count &&
         std::ranges::equal(a.overwrites, b.overwrites) &&
         a.overwrites_incomplete == b.overwrites_incomplete;
}

bool same(const CommitRecord& a, const CommitRecord& b) {
  return a.seq == b.seq && a.time_us == b.time_us && same(a.origin, b.origin) && a.kind == b.kind &&
         a.tx_id == b.tx_id && a.base_seq == b.base_seq && same(a.changes, b.changes) &&
         a.note == b.note && same(a.details, b.details);
}

bool same(const AttemptRecord& a, const AttemptRecord& b) {
  return a.seq == b.seq && a.time_us == b.time_us && same(a.origin, b.origin) &&
         a.tx_id == b.tx_id && a.base_seq == b.base_seq && same(a.changes, b.changes) &&
         a.path == b.path && a.blocking_seq == b.blocking_seq &&
         a.blocking_domid == b.blocking_domid && a.request == b.request && a.outcome == b.outcome &&
         a.error == b.error && same(a.details, b.details);
}

bool same(const StartRecord& a, const StartRecord& b) {
  return a.seq == b.seq && a.time_us == b.time_us && a.boot_id == b.boot_id &&
         a.incarnation == b.incarnation && a.version == b.version && a.history == b.history;
}

bool same(const StateRecord& a, const StateRecord& b) {
  return a.seq == b.seq && a.time_us == b.time_us && a.change == b.change && a.request == b.request;
}

bool is_known_type(std::uint16_t type) {
  return (type >= 1 && type <= 3) || (type >= 10 && type <= 12) || (type >= 30 && type <= 35) ||
         type == 40 || type == 41;
}

bool same(const Record& a, const Record& b) {
  if (a.index() != b.index()) return false;
  return std::visit(
      [&b](const auto& record) {
        return same(record, std::get<std::decay_t<decltype(record)>>(b));
      },
      a);
}

std::string encode(const Record& record) {
  RecordEncoder encoder;
  std::size_t size = 0;
  check(encoder.measure(record, size), "a decoded record must be encodable");
  std::vector<char> buffer(size);  // no spare capacity, so that ASan detects an overrun
  encoder.write(buffer.data());
  return {buffer.data(), size};
}

/// Checks that a frame containing `payload` round-trips and that corruption is detected.
void check_frame(std::uint16_t type, std::string_view payload, unsigned flip_position) {
  std::string frame(frame_bytes(payload.size()), 'x');
  payload.copy(frame.data() + kFrameHeaderBytes, payload.size());
  put_frame_header(frame.data(), kSeq, type, kFrameMaySkip, payload.size());
  seal_frame(frame.data(), kSeed);
  const auto parsed = parse_frame(frame, kSeed);
  check(parsed && parsed->seq == kSeq && parsed->type == type && parsed->payload == payload &&
            parsed->flags == kFrameMaySkip && parsed->bytes == frame.size(),
        "the frame must round-trip");
  check(!parse_frame(std::string_view(frame).substr(0, frame.size() - 1), kSeed),
        "a truncated frame must be rejected");
  check(!parse_frame(frame, kSeed + 1), "a frame from another segment must be rejected");
  const std::size_t offset = flip_position % (kFrameHeaderBytes + payload.size());
  frame[offset] = static_cast<char>(frame[offset] ^ 0x10);
  check(!parse_frame(frame, kSeed), "a corrupt frame must be rejected");
}

/// Applies a commit as recovery does, and checks that an earlier snapshot is unaffected.
void apply_to_tree(const CommitRecord& commit, vxs::fuzz::SmallTree& fixture) {
  const Tree before = fixture.tree;
  const std::uint64_t hash = before.state_hash();
  for (const Change& change : commit.changes) {
    const std::uint64_t previous_hash = fixture.tree.state_hash();
    if (!fixture.tree.apply(change, commit.seq)) {
      check(fixture.tree.state_hash() == previous_hash,
            "a rejected change must not modify the tree");
    }
  }
  vxs::fuzz::check_tree(fixture.tree);
  check(before.state_hash() == hash, "the snapshot must not change");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  if (size < 2) return 0;
  const auto type = static_cast<std::uint16_t>(data[0] % 64);
  const std::string payload(reinterpret_cast<const char*>(data) + 2, size - 2);
  (void)parse_frame(payload, kSeed);
  check_frame(type, payload, data[1]);

  vxs::fuzz::SmallTree fixture;
  RecordDecoder decoder(fixture.perms);
  const auto record = decoder.decode(kSeq, type, payload);
  if (!record) {
    check(is_known_type(type) == (record.error() == RecordDecoder::Failure::kMalformed),
          "the error must be kMalformed if and only if the type is known");
    return 0;
  }
  check(is_known_type(type), "an unknown record type must be rejected");
  check(record_seq(**record) == kSeq, "the record must have the frame's sequence number");
  check(static_cast<std::uint16_t>(RecordEncoder::type_of(**record)) == type,
        "the record type must be preserved");
  const std::string encoded = encode(**record);
  RecordDecoder second_decoder(fixture.perms);
  const auto decoded = second_decoder.decode(kSeq, type, encoded);
  check(decoded.has_value() && same(**record, **decoded), "the record must round-trip");
  check(encode(**decoded) == encoded, "the encoding must be canonical");
  if (const auto* commit = std::get_if<CommitRecord>(*record)) apply_to_tree(*commit, fixture);
  return 0;
}
