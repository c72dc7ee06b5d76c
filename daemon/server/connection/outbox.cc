#include "daemon/server/connection/outbox.hh"

#include <algorithm>
#include <cassert>
#include <iterator>
#include <tuple>

#include "protocol/path.hh"

namespace vxs::daemon {

using logging::TraceDirection;
using logging::TraceSwitch;

namespace {

constexpr auto kEventType = static_cast<std::uint32_t>(protocol::MessageType::kWatchEvent);

protocol::Header event_header(std::size_t payload_size) {
  return {
      .type = kEventType, .req_id = 0, .tx_id = 0, .len = static_cast<std::uint32_t>(payload_size)};
}

std::string event_payload(std::string_view path, std::string_view token) {
  std::string payload;
  payload.reserve(path.size() + token.size() + 2);
  payload.append(path).push_back('\0');
  payload.append(token).push_back('\0');
  return payload;
}

/// Returns the merge index key for the event that replaces a watch's coalesced events. The leading
/// NUL keeps it distinct from all event payloads.
std::string replacement_key(std::string_view watch_path, std::string_view token) {
  return '\0' + event_payload(watch_path, token);
}

/// Splits an event's payload into the path and the rest, which begins with the path's NUL.
std::pair<std::string_view, std::string_view> split_event(std::string_view payload) {
  const std::size_t nul = std::min(payload.find('\0'), payload.size());
  return {payload.substr(0, nul), payload.substr(nul)};
}

std::uint32_t message_size(std::string_view payload) {
  return static_cast<std::uint32_t>(protocol::kHeaderSize + payload.size());
}

/// An event needs about 200 bytes of metadata, which is ten times the size of the smallest one. In
/// a long queue, this surcharge keeps the heap within four times the charge.
constexpr std::size_t kEventSurcharge = 48;
constexpr std::size_t kEventsWithoutSurcharge = 1024;

/// Indexing a guest's whole queue would let it multiply the duration of a restart.
constexpr std::size_t kMaxInheritedIndexBytes = 64 * 1024;

std::size_t surcharge(std::size_t events) {
  return (events - std::min(events, kEventsWithoutSurcharge)) * kEventSurcharge;
}

}  // namespace

Outbox::~Outbox() {
  for (auto& message : messages_) untrack(message);
}

void Outbox::attach(SessionStream& bytes, std::uint64_t sent, std::int64_t now_us,
                    std::size_t maybe_sent) {
  bytes_ = &bytes;
  frame_begin_ = sent_ = bytes_->begin();
  end_ = bytes_->end();
  response_end_ = 0;
  for (std::uint64_t offset = sent_; offset < end_;) {
    const auto frame = protocol::decode_outgoing_frame(bytes_->view(offset, end_));
    if (frame.status != protocol::DecodeStatus::kFrame) break;  // damaged by a crashing process
    offset += frame.consumed;
    if (offset <= sent) continue;
    const bool event = frame.header.type == kEventType;
    if (!event && !account_) continue;
    // The stream does not store an event's source or watch, so these events are never coalesced.
    Message message{.end = offset,
                    .size = message_size(frame.payload),
                    .event = event,
                    .inherited = event,
                    .first_firing = {.time_us = now_us}};
    const bool is_recent = !account_ || end_ - offset < kMaxInheritedIndexBytes;
    if (event && is_recent && offset > sent + maybe_sent && !protocol::is_special(frame.payload))
      add_to_index(message, std::string(frame.payload));
    track(std::move(message));
  }
  discard(sent - sent_);
}

void Outbox::detach() noexcept {
  clear();
  bytes_ = nullptr;
}

// --- accounting ------------------------------------------------------------------

void Outbox::track(Message message) {
  const Message& added = messages_.emplace_back(std::move(message));
  if (added.event && ++events_ > kEventsWithoutSurcharge && account_)
    account_->add_queued(kEventSurcharge);
  if (added.coalescible && added.source == kHostSource) {
    host_bytes_ += added.size;
  } else if (added.coalescible) {
    ++guest_events_;
    guest_bytes_ += added.size;
    bytes_by_guest_[added.source] += added.size;
  }
  count_bytes(added, added.size);
}

void Outbox::untrack(Message& message) {
  if (message.event && events_-- > kEventsWithoutSurcharge && account_)
    account_->add_queued(-std::int64_t{kEventSurcharge});
  clear_coalescible(message);
  remove_from_index(message);
  count_bytes(message, -std::int64_t{message.size});
}

void Outbox::count_bytes(const Message& message, std::int64_t bytes) {
  if (message.event) event_bytes_ += static_cast<std::size_t>(bytes);
  if (message.event && !message.self_caused) foreign_bytes_ += static_cast<std::size_t>(bytes);
  if (message.inherited) inherited_bytes_ += static_cast<std::size_t>(bytes);
  if (account_) account_->add_queued(bytes);
}

void Outbox::clear_coalescible(Message& message) {
  if (!message.coalescible) return;
  message.coalescible = false;
  if (message.source == kHostSource) {
    host_bytes_ -= message.size;
    return;
  }
  --guest_events_;
  guest_bytes_ -= message.size;
  const auto guest = bytes_by_guest_.find(message.source);
  guest->second -= message.size;
  if (guest->second == 0) bytes_by_guest_.erase(guest);
}

void Outbox::add_to_index(Message& message, std::string key, std::string_view ancestor) {
  const auto [entry, added] = merge_index_.try_emplace(
      {message.source, std::move(key)}, IndexEntry{message.first_firing, std::string(ancestor)});
  message.entry = entry;
  message.indexed = added;
}

void Outbox::remove_from_index(Message& message) {
  if (!message.indexed) return;
  message.first_firing = message.latest_firing();
  merge_index_.erase(message.entry);
  message.indexed = false;
}

std::size_t Outbox::coalescible_bytes(EventSource source) const noexcept {
  if (source == kHostSource) return host_bytes_;
  const auto guest = bytes_by_guest_.find(source);
  return guest == bytes_by_guest_.end() ? 0 : guest->second;
}

std::size_t Outbox::coalescible_guest_charge() const noexcept {
  return guest_bytes_ + (account_ ? surcharge(events_) - surcharge(events_ - guest_events_) : 0);
}

std::vector<EventSource> Outbox::guest_sources() const {
  std::vector<EventSource> sources;
  sources.reserve(bytes_by_guest_.size());
  for (const auto& [source, bytes] : bytes_by_guest_) sources.push_back(source);
  std::ranges::stable_sort(sources, std::greater<>(),
                           [this](EventSource source) { return coalescible_bytes(source); });
  return sources;
}

std::size_t Outbox::charged_bytes() const noexcept {
  std::size_t bytes = surcharge(events_);
  for (const auto& message : messages_) bytes += message.size;
  return bytes;
}

std::optional<std::int64_t> Outbox::oldest_event_us() const noexcept {
  for (const auto& message : messages_) {
    if (message.event) return message.first_firing.time_us;
  }
  return std::nullopt;
}

// --- appending -------------------------------------------------------------------

void Outbox::mark(Seq required) {
  if (marks_.empty() ? required == 0 : marks_.back().required == required) return;
  marks_.push_back(Mark{.begin = end_, .required = required});
}

bool Outbox::append(const protocol::Header& header, std::string_view payload, Seq required) {
  const auto encoded = protocol::encode_header(header);
  if (!bytes_->append({encoded.data(), encoded.size()}, payload)) return false;
  mark(required);
  end_ += encoded.size() + payload.size();
  return true;
}

void Outbox::append_reply(const protocol::Header& header, std::string_view payload, Seq required,
                          RequestRef cause) {
  if (bytes_ == nullptr) return;
  if (!append(header, payload, required)) {
    deferred_reply_ = std::make_unique<DeferredReply>(DeferredReply{
        .header = header, .payload = std::string(payload), .cause = std::move(cause)});
    return;
  }
  if (!account_ && !cause) return;
  track({.end = end_, .size = message_size(payload), .cause = std::move(cause)});
}

void Outbox::retry_reply() {
  const auto reply = std::move(deferred_reply_);
  append_reply(reply->header, reply->payload, 0, std::move(reply->cause));
  end_response();
}

// An event whose record is durable must not merge into one that waits for the journal. A crash
// would lose the waiting event, and the next process would not fire the durable one again.
bool Outbox::may_merge(const EventOptions& options) const noexcept {
  return options.merge && (options.required != 0 || marks_.empty());
}

Outbox::MergeResult Outbox::merge_event(std::string_view path, std::string_view token,
                                        const EventOptions& options) {
  if (!may_merge(options) || merge_index_.empty()) return MergeResult::kNo;
  const Firing firing{options.queued_us, options.watch_path_size};
  if (options.source != kHostSource) {
    const std::string_view watch_path = path.substr(0, options.watch_path_size);
    const auto found = merge_index_.find({options.source, replacement_key(watch_path, token)});
    if (found != merge_index_.end() &&
        protocol::common_ancestor(found->second.ancestor, path) == found->second.ancestor) {
      found->second.firing.merge(firing);
      ++counts_.coalesced;
      return MergeResult::kAncestor;
    }
  }
  const auto found = merge_index_.find({options.source, event_payload(path, token)});
  if (found == merge_index_.end()) return MergeResult::kNo;
  found->second.firing.merge(firing);
  ++counts_.merged;
  return MergeResult::kIdentical;
}

bool Outbox::append_event(std::string_view path, std::string_view token,
                          const EventOptions& options) {
  if (bytes_ == nullptr) return false;
  std::string payload = event_payload(path, token);
  if (!append(event_header(payload.size()), payload, options.required)) return false;
  Message message{.end = end_,
                  .size = message_size(payload),
                  .event = true,
                  .self_caused = options.self_caused,
                  .mergeable = options.merge,
                  .coalescible = options.merge,
                  .source = options.source,
                  .first_firing = {options.queued_us, options.watch_path_size}};
  if (options.merge) add_to_index(message, std::move(payload));
  track(std::move(message));
  return true;
}

void Outbox::hold(const RequestRef& request, std::int64_t now_us) {
  if (!holds_.empty() && holds_.back().request == request) {
    holds_.back().end = end_;
  } else {
    holds_.push_back({.end = end_, .since_us = now_us, .request = request});
  }
}

std::optional<std::int64_t> Outbox::held_since() const noexcept {
  if (holds_.empty()) return std::nullopt;
  return holds_.front().since_us;
}

// --- removing unread events --------------------------------------------------------

std::string_view Outbox::payload_of(const Message& message) const noexcept {
  return bytes_->view(message.begin() + protocol::kHeaderSize, message.end);
}

std::size_t Outbox::expire(std::int64_t until_us) {
  std::vector<Edit> edits;
  for (std::size_t index = 0; index < messages_.size(); ++index) {
    Message& message = messages_[index];
    if (message.event && message.begin() >= sent_ && message.latest_firing().time_us <= until_us) {
      edits.push_back({.index = index, .path_size = 0});
    }
  }
  if (!rewrite(edits)) return 0;
  counts_.dropped += edits.size();
  return edits.size();
}

// The replacement takes the first event's position, so it is durable whenever any of the replaced
// events was. It may be sent before the later changes are durable, which is harmless: the replies
// to the watcher's reads wait for the journal.
Outbox::CoalesceResult Outbox::coalesce(std::span<const EventSource> sources) {
  std::vector<EventSource> sorted(sources.begin(), sources.end());
  std::ranges::sort(sorted);
  struct Group {
    std::size_t first;
    std::string_view ancestor;
    std::size_t count = 1;
  };
  // The key is the source, the watch's path and its token.
  std::map<std::tuple<EventSource, std::string_view, std::string_view>, Group> groups;
  std::vector<Edit> edits;
  for (std::size_t index = 0; index < messages_.size(); ++index) {
    Message& message = messages_[index];
    if (!message.mergeable || !std::ranges::binary_search(sorted, message.source)) continue;
    clear_coalescible(message);
    if (message.begin() < sent_) continue;
    const auto [path, token] = split_event(payload_of(message));
    const auto [group, added] = groups.try_emplace(
        {message.source, path.substr(0, message.latest_firing().watch_path_size), token},
        Group{.first = index, .ancestor = path});
    if (added) continue;
    ++group->second.count;
    group->second.ancestor = protocol::common_ancestor(group->second.ancestor, path);
    edits.push_back({.index = index, .path_size = 0});
    // The replacement expires no earlier than the newest event that it stands for.
    messages_[group->second.first].latest_firing().merge(message.latest_firing());
  }
  std::size_t max_per_watch = 0;
  for (const auto& [watch, group] : groups) {
    max_per_watch = std::max(max_per_watch, group.count);
    if (group.count == 1) continue;
    Message& first = messages_[group.first];
    const auto& [source, watch_path, tail] = watch;
    remove_from_index(first);
    add_to_index(first, replacement_key(watch_path, tail.substr(1, tail.size() - 2)),
                 group.ancestor);
    if (group.ancestor != split_event(payload_of(first)).first) {
      edits.push_back({.index = group.first, .path_size = group.ancestor.size()});
    }
  }
  std::ranges::sort(edits, {}, &Edit::index);
  if (!rewrite(edits)) {
    for (const auto& [watch, group] : groups) remove_from_index(messages_[group.first]);
    return {};
  }
  counts_.coalesced += edits.size();
  return {.events = edits.size(), .max_per_watch = max_per_watch};
}

bool Outbox::rewrite(std::span<const Edit> edits) {
  if (edits.empty()) return true;

  // Build the new bytes, and record each shift: positions at or after `from` decrease by
  // `distance`.
  struct Shift {
    std::uint64_t from;
    std::uint64_t distance;
  };
  std::vector<Shift> shifts;
  shifts.reserve(edits.size());
  const std::uint64_t begin = messages_[edits.front().index].begin();
  std::string new_bytes;
  std::uint64_t copied = begin;
  for (const Edit& edit : edits) {
    const Message& message = messages_[edit.index];
    new_bytes.append(bytes_->view(copied, message.begin()));
    if (edit.path_size != 0) {
      const auto [path, token] = split_event(payload_of(message));
      const auto header = protocol::encode_header(event_header(edit.path_size + token.size()));
      new_bytes.append(header.data(), header.size()).append(path, 0, edit.path_size).append(token);
    }
    copied = message.end;
    shifts.push_back({.from = copied, .distance = copied - begin - new_bytes.size()});
  }
  new_bytes.append(bytes_->view(copied, end_));
  const auto new_position = [&shifts](std::uint64_t position) {
    const auto next = std::ranges::upper_bound(shifts, position, {}, &Shift::from);
    return next == shifts.begin() ? position : position - std::prev(next)->distance;
  };

  // Publish exactly the messages that were published before. A reply may only be published together
  // with the count of completed requests, which the session does.
  if (!bytes_->rewrite(begin, new_bytes, new_position(bytes_->published_end()))) return false;

  end_ = new_position(end_);
  response_end_ = new_position(response_end_);
  for (Mark& mark : marks_) mark.begin = new_position(mark.begin);
  for (Hold& hold : holds_) hold.end = new_position(hold.end);
  auto edit = edits.begin();
  std::size_t write_index = edit->index;
  for (std::size_t index = write_index; index < messages_.size(); ++index) {
    Message& message = messages_[index];
    const std::uint64_t new_begin = new_position(message.begin());
    const bool edited = edit != edits.end() && edit->index == index;
    if (edited && (edit++)->path_size == 0) {
      untrack(message);
      continue;
    }
    message.end = new_position(message.end);
    if (edited) {
      assert(!message.coalescible);
      const auto size = static_cast<std::uint32_t>(message.end - new_begin);
      count_bytes(message, std::int64_t{size} - message.size);
      message.size = size;
    }
    if (write_index != index) messages_[write_index] = std::move(message);
    ++write_index;
  }
  messages_.resize(write_index);
  while (!holds_.empty() && holds_.front().end <= sent_) holds_.pop_front();
  return true;
}

void Outbox::clear() noexcept {
  for (auto& message : messages_) untrack(message);
  messages_.clear();
  holds_.clear();
  marks_.clear();
  deferred_reply_.reset();
  overflowed_ = false;
  response_end_ = 0;
  frame_begin_ = sent_;
  if (bytes_ == nullptr) return;
  if (bytes_->rewrite(sent_, {}, std::min(bytes_->published_end(), sent_))) {
    end_ = sent_;
  } else {
    overflowed_ = true;
  }
}

// --- sending ---------------------------------------------------------------------

void Outbox::sent(std::size_t count) {
  if (observer_ != nullptr && observer_->wants(TraceSwitch::kIo)) trace_sent(count);
  discard(count);
}

void Outbox::trace_sent(std::size_t count) const {
  const std::uint64_t sent_end = sent_ + count;
  for (std::uint64_t offset = frame_begin_; offset < sent_end;) {
    const auto frame = protocol::decode_outgoing_frame(bytes_->view(offset, end_));
    if (frame.status != protocol::DecodeStatus::kFrame) return;  // damaged by a crashing process
    const bool partly_sent = offset < sent_;
    offset += frame.consumed;
    if (offset > sent_end && partly_sent) return;  // a middle part of the message
    const auto final_direction = partly_sent ? TraceDirection::kOutEnd : TraceDirection::kOut;
    observer_->message_out(offset > sent_end ? TraceDirection::kOutStart : final_direction,
                           *client_, frame.header, frame.payload);
  }
}

void Outbox::trace_send_failure() const {
  if (observer_ == nullptr || !observer_->wants(TraceSwitch::kIo)) return;
  const auto frame = protocol::decode_outgoing_frame(bytes_->view(frame_begin_, end_));
  if (frame.status != protocol::DecodeStatus::kFrame) return;
  observer_->message_out(TraceDirection::kOutError, *client_, frame.header, frame.payload);
}

void Outbox::discard(std::size_t count) {
  sent_ += count;
  if (sent_ == end_) frame_begin_ = end_;  // the usual case
  while (frame_begin_ < sent_) {
    const auto frame = protocol::decode_outgoing_frame(bytes_->view(frame_begin_, sent_));
    if (frame.status != protocol::DecodeStatus::kFrame) break;
    frame_begin_ += frame.consumed;
  }
  while (!messages_.empty() && messages_.front().end <= sent_) {
    if (messages_.front().event) ++counts_.sent;
    untrack(messages_.front());
    messages_.pop_front();
  }
  while (!holds_.empty() && holds_.front().end <= sent_) holds_.pop_front();
}

void Outbox::release(Seq durable_seq) {
  while (!marks_.empty() && marks_.front().required <= durable_seq) marks_.pop_front();
}

}  // namespace vxs::daemon
