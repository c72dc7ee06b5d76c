// HistoryWriter: aggregates the changes of guests that have exceeded their history quota.
#include <algorithm>
#include <array>
#include <bit>
#include <charconv>

#include "store/base/result.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::store {
namespace {

/// A line in vxenstored/over-quota which means that an aggregate commit has not been written yet.
constexpr std::string_view kAggregatePending = "aggregate-pending";
constexpr std::size_t kHashDigits = 12;

using HandleHalves = std::array<std::uint64_t, 2>;

/// Formats a guest as "DOMID INCARNATION BURST HANDLE HANDLE", with the handle split into two
/// numbers.
std::string format_guest(const HistoryQuota::Guest& guest) {
  const auto [first, second] = std::bit_cast<HandleHalves>(guest.handle);
  std::string line = std::to_string(guest.domid);
  for (const std::uint64_t number : {guest.incarnation, guest.burst_bytes, first, second}) {
    line += ' ' + std::to_string(number);
  }
  return line + '\n';
}

std::optional<HistoryQuota::Guest> parse_guest(std::string_view line) {
  std::array<std::uint64_t, 5> numbers{};
  const char* const end = line.data() + line.size();
  const char* pos = line.data();
  for (std::uint64_t& number : numbers) {
    const auto parsed = std::from_chars(pos, end, number);
    if (parsed.ec != std::errc{}) return std::nullopt;
    pos = parsed.ptr == end ? end : parsed.ptr + 1;
  }
  return HistoryQuota::Guest{
      .domid = static_cast<DomId>(numbers[0]),
      .incarnation = numbers[1],
      .burst_bytes = numbers[2],
      .handle = std::bit_cast<HistoryQuota::Handle>(HandleHalves{numbers[3], numbers[4]})};
}

}  // namespace

Result<void> HistoryWriter::load_quota_state() {
  const auto text = VXS_TRY(files_.read_state("over-quota"));
  saved_quota_state_ = text;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    if (line == kAggregatePending) has_lost_aggregate_ = !head_.commit.is_null();
    if (const auto guest = parse_guest(line)) quota_.restore(*guest);
  }
  return {};
}

Result<void> HistoryWriter::save_quota_state() {
  std::string text;
  if (has_lost_aggregate_ || !aggregate_.empty()) text = std::string(kAggregatePending) + '\n';
  for (const auto& guest : quota_.over_quota_guests()) text += format_guest(guest);
  if (text == saved_quota_state_) return {};
  VXS_TRY(files_.write_state("over-quota", text));
  saved_quota_state_ = std::move(text);
  return {};
}

std::string HistoryWriter::format_omitted_value(std::string_view path, std::string_view value) {
  if (value.empty()) return format_value(value);
  if (redaction_.hides(path, value)) return std::string(kRedacted);
  // Mask credentials before hashing. A hash of the unmasked value would allow a password to be
  // guessed offline.
  const auto masked = redaction_.mask(path, value);
  if (masked) value = *masked;
  const std::string blob = std::string(value) + '\n';
  return std::string(kOmitted) + ' ' + std::to_string(value.size()) + " bytes " +
         objects_->hasher().hash(ObjectType::kBlob, blob).hex().substr(0, kHashDigits);
}

Result<void> HistoryWriter::add_to_aggregate(const CommitRecord& record) {
  aggregate_.count_record(record);
  for (const Change& change : record.changes) {
    const bool has_value = change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kWrite;
    if (change.kind == ChangeKind::kWrite && !aggregate_.contains(change.path)) {
      const auto unchanged = VXS_TRY(shadow_->is_already_omitted(change.path, change.value));
      if (unchanged) continue;
    }
    aggregate_.add(record, change,
                   has_value ? format_omitted_value(change.path, change.value) : std::string());
  }
  return {};
}

Result<bool> HistoryWriter::flush_aggregate(std::int64_t time_us) {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  const bool at_shutdown = time_us == kShutdownTime;
  if (at_shutdown ? aggregate_.empty() : !aggregate_.is_due(time_us)) return false;
  const ObjectId previous_head = head_.commit;
  VXS_TRY(write_aggregate(aggregate_, at_shutdown ? 0 : time_us));
  return head_.commit != previous_head;
}

Result<void> HistoryWriter::write_aggregate(PendingAggregate& aggregate, std::int64_t time_us) {
  VXS_TRY(flush_squash());
  VXS_TRY(prepare_shadow());
  const std::uint64_t bytes_before = objects_->pack().bytes();
  Result<ObjectId> root;
  vm_names_->clear();
  shadow_->set_omit_values(true);
  for (const PendingAggregate::NetChange& step : aggregate.net_changes()) {
    shadow_->set_next_creation_number(step.seq, step.number);
    if (const auto result = shadow_->apply_leniently(step.change, step.seq); !result) {
      root = tl::unexpected(result.error());
      break;
    }
  }
  shadow_->set_omit_values(false);
  if (root) root = shadow_->flush();
  if (!root) {
    fatal_error_ = root.error();
    return tl::unexpected(root.error());
  }
  if (*root != head_.tree) commit_aggregate(aggregate, *root);
  VXS_TRY(add_splits(head_.seq, aggregate.last_us()));
  const auto bytes = static_cast<double>(objects_->pack().bytes() - bytes_before);
  std::size_t guests = 0;
  aggregate.for_each_guest([&](DomId domid, std::size_t nodes) {
    ++guests;
    quota_.charge(domid,
                  bytes * static_cast<double>(nodes) / static_cast<double>(aggregate.size()));
  });
  aggregate_.postpone(time_us, quota_.refill_time_us(bytes, guests));
  aggregate.clear();
  charged_pack_bytes_ = objects_->pack().bytes();  // These bytes have been charged above.
  return {};
}

void HistoryWriter::commit_aggregate(const PendingAggregate& aggregate, const ObjectId& tree) {
  DomId domid = 0;
  std::size_t guests = 0;
  aggregate.for_each_guest([&](DomId guest, std::size_t) {
    domid = guest;
    ++guests;
  });
  MessageParts author;
  author.origin.domid = domid;
  author.by_daemon = guests > 1;
  const ObjectId parent = head_.commit;
  const std::int64_t time_us = aggregate.last_us();
  const ObjectId commit = write_commit(tree, {&parent, 1}, format_author(author), time_us,
                                       aggregate.message(last_added_seq_, boot_id_));
  advance_head(commit, tree, last_added_seq_, time_us);
}

}  // namespace vxs::store
