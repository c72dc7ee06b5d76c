#include "tools/vxs/ingest/log_event.hh"

#include <algorithm>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/xen/paths.hh"

namespace vxs::ingest {
namespace {

constexpr std::int64_t kJitterUs = 2 * kSecondUs;
constexpr std::int64_t kBootUs = 60 * kSecondUs;
constexpr std::int64_t kHourUs = 3600 * kSecondUs;

}  // namespace

LogEvent::Kind kind_of_request(std::string_view name) noexcept {
  using enum LogEvent::Kind;
  if (name == "WRITE") return kWrite;
  if (name == "MKDIR") return kMkdir;
  if (name == "RM") return kRm;
  if (name == "SET_PERMS") return kSetPerms;
  if (name == "READ") return kRead;
  if (name == "DIRECTORY" || name == "DIRECTORY_PART") return kDirectory;
  if (name == "GET_PERMS") return kGetPerms;
  if (name == "WATCH") return kWatch;
  return name == "UNWATCH" ? kUnwatch : kOtherRequest;
}

std::string requested_path(std::string_view payload, DomId domid) {
  const std::string_view path = consume_until(payload, ' ');
  const bool is_relative = !path.empty() && !path.starts_with('/') && !path.starts_with('@');
  return is_relative ? xen::domain_path(domid, path) : std::string(path);
}

std::string parse_list(std::string_view text) {
  std::string list(trim(text));
  std::ranges::replace(list, ' ', '\0');
  return list + '\0';
}

bool parse_payload(std::string_view payload, LogEvent& event) {
  const std::string_view name = consume_until(payload, ' ');
  const bool is_special =
      event.changes_watch() && name.starts_with('@') && !has_control_characters(name);
  auto path = is_special ? std::string(name) : absolute_path(name, event.client.domid);
  if (!path) return false;
  event.path = *std::move(path);
  if (event.kind == LogEvent::Kind::kWrite) event.value = payload;
  if (event.changes_watch()) event.value = trim(payload);
  if (event.kind != LogEvent::Kind::kSetPerms) return true;
  event.value = parse_list(payload);
  auto perms = protocol::parse_perm_entries(event.value);
  if (!perms) return false;
  event.perms = *std::move(perms);
  return true;
}

std::optional<DomId> parse_guest_domid(std::string_view payload) {
  const auto domid = parse_integer<DomId>(consume_until(payload, ' '));
  return domid && *domid != 0 && *domid < kDomIdFirstReserved ? domid : std::nullopt;
}

EventQueue::Id EventQueue::push(LogEvent event) {
  if (events_.size() == kCapacity) pop();
  event.time_us = context_.clock.last_us();
  if (event.kind == LogEvent::Kind::kStart) boot_us_ = event.time_us;
  if (event.client.domid != 0) boot_us_.reset();
  // A host can boot with a wrong clock, but a file that was appended too late starts no later.
  if (step_ && event.kind == LogEvent::Kind::kStart)
    confirm_order(step_us_ > first_us_ + kJitterUs && event.time_us - step_us_ < kBootUs);
  events_.push_back(std::move(event));
  return first_id_ + events_.size() - 1;
}

void EventQueue::pop() {
  is_stopped_ = is_stopped_ || !context_.consume(std::move(events_.front()));
  events_.pop_front();
  ++first_id_;
}

void EventQueue::push_gap(const Line& line, std::string_view problem) {
  context_.warnings.add(line, std::string(problem) + "; changes may be missing");
  push({.kind = LogEvent::Kind::kGap, .line = line});
}

LogEvent* EventQueue::find(Id id) { return id < first_id_ ? nullptr : &events_[id - first_id_]; }

LogEvent* EventQueue::find_last_modification(Client client, TxId transaction) {
  const auto found = std::find_if(events_.rbegin(), events_.rend(), [&](const LogEvent& event) {
    return event.transaction == transaction && event.client == client && event.modifies();
  });
  return found == events_.rend() ? nullptr : &*found;
}

std::optional<Line> EventQueue::next_line() {
  return is_stopped_ ? std::nullopt : context_.lines.next();
}

void EventQueue::skip_unrecognised(const Line& line) {
  if (is_decoration(line.text) && is_filter_command(line.text))
    context_.warnings.note(store::Caveat::kFiltered);
  if (!last_record_ || is_decoration(line.text)) return;
  if (unrecognised_count_++ == 0) unrecognised_ = line;
}

void EventQueue::begin_record(const Line& line) {
  if (unrecognised_) {
    if (unrecognised_->text == "--")
      context_.warnings.note(store::Caveat::kFiltered);  // from grep -C
    push_gap(*unrecognised_, is_elision(unrecognised_->text)
                                 ? "lines were omitted"
                                 : "skipped " + plural(unrecognised_count_, "unrecognised line"));
  }
  unrecognised_.reset();
  unrecognised_count_ = 0;
  last_record_ = line;
}

void EventQueue::set_time(const Line& line, const Timestamp& timestamp) {
  const std::int64_t time_us = context_.clock.convert(timestamp);
  if (first_us_ == 0) first_us_ = time_us;
  const bool is_same_file = std::exchange(input_, line.input) == line.input;
  // A host corrects its clock while it boots, before it starts any guest.
  const bool is_booting = boot_us_ && latest_us_ - *boot_us_ < 2 * kBootUs;
  if (latest_us_ - time_us <= (is_booting ? kBootUs : kJitterUs)) {
    latest_us_ = std::max(latest_us_, time_us);
    return;
  }
  // The names of rotated files give their order. Local time repeats an hour when summer time ends.
  const bool is_explained = is_same_file ? !timestamp.utc_offset_seconds &&
                                               latest_us_ - time_us <= kHourUs &&
                                               context_.clock.is_near_zone_change()
                                         : context_.is_order_known;
  latest_us_ = time_us;
  if (is_explained || step_) return;
  step_ = line;
  step_us_ = time_us;
}

void EventQueue::confirm_order(bool is_consecutive) {
  const auto step = std::exchange(step_, std::nullopt);
  if (!step || is_consecutive) return;
  if (!std::exchange(has_disorder_, true))
    context_.warnings.add_first(*step, "the time goes back, so the lines may be out of order");
  context_.warnings.note(store::Caveat::kFiltered);
  context_.warnings.note(store::Caveat::kDisordered);
}

void EventQueue::finish() {
  confirm_order(false);
  // After an empty line, the remaining text is probably the rest of a report.
  if (unrecognised_ && last_record_ && unrecognised_->number == last_record_->number + 1) {
    context_.warnings.add(
        *unrecognised_,
        "skipped " + plural(unrecognised_count_, "unrecognised line") + " at the end of the log");
  }
  while (!events_.empty()) pop();
}

}  // namespace vxs::ingest
