// HistoryWriter: aggregates the changes of guests that have exceeded their history quota.
#include <algorithm>
#include <array>
#include <bit>
#include <charconv>

#include "store/history/history_writer.hh"

namespace vxs::store {
namespace {

/// A line in vxenstored/over-quota which means that an aggregate commit has not been written yet.
constexpr std::string_view kMissing = "aggregate-pending";
constexpr std::size_t kShownHash = 12;

using HandleHalves = std::array<std::uint64_t, 2>;

/// Formats a guest as "DOMID INCARNATION BURST HANDLE HANDLE", with the handle split into two
/// numbers.
std::string guest_line(const GuestShare::Guest& guest) {
  const auto [first, second] = std::bit_cast<HandleHalves>(guest.handle);
  std::string line = std::to_string(guest.domid);
  for (const std::uint64_t number : {guest.incarnation, guest.at_once, first, second}) {
    line += ' ' + std::to_string(number);
  }
  return line + '\n';
}

std::optional<GuestShare::Guest> parse_guest(std::string_view line) {
  std::array<std::uint64_t, 5> numbers{};
  const char* const end = line.data() + line.size();
  const char* at = line.data();
  for (std::uint64_t& number : numbers) {
    const auto read = std::from_chars(at, end, number);
    if (read.ec != std::errc{}) return std::nullopt;
    at = read.ptr == end ? end : read.ptr + 1;
  }
  return GuestShare::Guest{
      .domid = static_cast<DomId>(numbers[0]),
      .incarnation = numbers[1],
      .at_once = numbers[2],
      .handle = std::bit_cast<GuestShare::Handle>(HandleHalves{numbers[3], numbers[4]})};
}

}  // namespace

HistoryResult<void> HistoryWriter::read_beyond_share() {
  const auto text = files_.read_own("over-quota");
  if (!text) return tl::unexpected(text.error());
  beyond_share_ = *text;
  for (std::string_view rest = *text; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    if (line == kMissing) lacks_summary_ = !head_.commit.is_null();
    if (const auto guest = parse_guest(line)) share_.restore(*guest);
  }
  return {};
}

HistoryResult<void> HistoryWriter::note_beyond_share() {
  std::string text;
  if (lacks_summary_ || !summary_.empty()) text = std::string(kMissing) + '\n';
  for (const auto& guest : share_.beyond()) text += guest_line(guest);
  if (text == beyond_share_) return {};
  if (auto done = files_.write_own("over-quota", text); !done) return done;
  beyond_share_ = std::move(text);
  return {};
}

std::string HistoryWriter::left_out_text(std::string_view path, std::string_view value) {
  if (value.empty()) return shown_value(value);
  if (redaction_.hides(path, value)) return std::string(kRedacted);
  // A hash of the unmasked value would allow a password to be guessed offline.
  const auto masked = redaction_.mask(path, value);
  if (masked) value = *masked;
  const std::string blob = std::string(value) + '\n';
  return std::string(kLeftOut) + ' ' + std::to_string(value.size()) + " bytes " +
         objects_->hasher().hash(ObjectType::kBlob, blob).hex().substr(0, kShownHash);
}

HistoryResult<void> HistoryWriter::hold_back(const CommitRecord& record) {
  summary_.count(record);
  for (const Change& change : record.changes) {
    const bool has_value = change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kWrite;
    if (change.kind == ChangeKind::kWrite && !summary_.has(change.path)) {
      const auto same = shadow_->has_left_out(change.path, change.value);
      if (!same) return tl::unexpected(same.error());
      if (*same) continue;
    }
    summary_.add(record, change,
                 has_value ? left_out_text(change.path, change.value) : std::string());
  }
  return {};
}

HistoryResult<bool> HistoryWriter::sum_up(std::int64_t time_us) {
  if (broken_) return tl::unexpected(*broken_);
  const bool at_the_end = time_us == kAtTheEnd;
  if (at_the_end ? summary_.empty() : !summary_.is_due(time_us)) return false;
  const ObjectId before = head_.commit;
  if (auto done = write_summary(summary_, at_the_end ? 0 : time_us); !done) {
    return tl::unexpected(done.error());
  }
  return head_.commit != before;
}

HistoryResult<void> HistoryWriter::write_summary(Summary& summary, std::int64_t time_us) {
  if (auto done = close_fold(); !done) return done;
  if (auto ready = ready_shadow(); !ready) return ready;
  const std::uint64_t bytes_before = objects_->pack().bytes();
  HistoryResult<ObjectId> root;
  names_->clear();
  shadow_->leave_values_out(true);
  for (const Summary::Step& step : summary.steps()) {
    shadow_->number_from(step.seq, step.number);
    if (const auto done = shadow_->apply_loosely(step.change, step.seq); !done) {
      root = tl::unexpected(done.error());
      break;
    }
  }
  shadow_->leave_values_out(false);
  if (root) root = shadow_->flush();
  if (!root) {
    broken_ = root.error();
    return tl::unexpected(root.error());
  }
  if (*root != head_.tree) commit_summary(summary, *root);
  if (auto done = add_splits(head_.seq, summary.last_us()); !done) return done;
  const auto bytes = static_cast<double>(objects_->pack().bytes() - bytes_before);
  std::size_t guests = 0;
  summary.for_each_guest([&](DomId domid, std::size_t nodes) {
    ++guests;
    share_.charge(domid, bytes * static_cast<double>(nodes) / static_cast<double>(summary.size()));
  });
  summary_.wait(time_us, share_.time_for(bytes, guests));
  summary.clear();
  pack_bytes_ = objects_->pack().bytes();  // These bytes have been charged above.
  return {};
}

void HistoryWriter::commit_summary(const Summary& summary, const ObjectId& tree) {
  DomId domid = 0;
  std::size_t guests = 0;
  summary.for_each_guest([&](DomId guest, std::size_t) {
    domid = guest;
    ++guests;
  });
  MessageParts author;
  author.origin.domid = domid;
  author.by_daemon = guests > 1;
  const ObjectId parent = head_.commit;
  const std::int64_t time_us = summary.last_us();
  const ObjectId commit = write_commit(tree, {&parent, 1}, author_of(author), time_us,
                                       summary.message(last_added_, boot_id_));
  advance(commit, tree, last_added_, time_us);
}

}  // namespace vxs::store
