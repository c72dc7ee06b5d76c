#include "daemon/server/outbox.hh"

#include <algorithm>
#include <cassert>
#include <vector>

#include "daemon/server/observer.hh"

namespace vxs::daemon {

using logging::TraceDirection;
using logging::TraceSwitch;

void Outbox::mark(Seq required) {
  if (marks_.empty() ? required == 0 : marks_.back().required == required) return;
  marks_.push_back(Mark{.begin = end_, .required = required});
}

Outbox::~Outbox() {
  for (const auto& message : messages_) forget(message);
}

void Outbox::attach(SessionStream& bytes, std::uint64_t sent, std::int64_t now_us) {
  bytes_ = &bytes;
  frame_ = sent_ = bytes_->begin();
  end_ = bytes_->end();
  for (std::uint64_t at = sent_; at < end_;) {
    const auto frame = protocol::decode_own_frame(bytes_->view(at, end_));
    if (frame.status != protocol::DecodeStatus::kFrame) break;  // it was written whole
    at += frame.consumed;
    if (at <= sent) continue;
    const bool event =
        frame.header.type == static_cast<std::uint32_t>(protocol::MessageType::kWatchEvent);
    if (!event && !account_) continue;
    queue({.end = at,
           .size = frame.payload.size(),
           .event = event,
           .by_others = event,
           .queued_us = now_us,
           .cause = {}});
    if (event && !frame.payload.starts_with('@')) queued_events_.emplace(frame.payload);
  }
  discard(sent - sent_);
}

void Outbox::detach() noexcept {
  clear();
  bytes_ = nullptr;
}

void Outbox::queue(const Message& message) {
  messages_.push_back(message);
  const std::size_t bytes = message.size + protocol::kHeaderSize;
  if (message.event) {
    ++events_;
    event_bytes_ += bytes;
  }
  if (message.by_others) bytes_by_others_ += bytes;
  if (account_) account_->add_queued(static_cast<std::int64_t>(bytes));
}

void Outbox::forget(const Message& message) {
  const std::size_t bytes = message.size + protocol::kHeaderSize;
  if (message.by_others) bytes_by_others_ -= bytes;
  if (message.event) {
    --events_;
    event_bytes_ -= bytes;
    if (!queued_events_.empty()) {
      assert(bytes_ != nullptr);
      const auto text = queued_events_.find(bytes_->view(message.end - message.size, message.end));
      if (text != queued_events_.end()) queued_events_.erase(text);
    }
  }
  if (account_) account_->add_queued(-static_cast<std::int64_t>(bytes));
}

bool Outbox::append(const protocol::Header& header, std::string_view payload) {
  const auto encoded = protocol::encode_header(header);
  if (bytes_->append({encoded.data(), encoded.size()}, payload)) {
    end_ += encoded.size() + payload.size();
  } else {
    overflowed_ = true;
  }
  return !overflowed_;
}

void Outbox::append_reply(const protocol::Header& header, std::string_view payload, Seq required,
                          Cause cause) {
  if (bytes_ == nullptr) return;
  mark(required);
  if (!append(header, payload)) return;
  if (!account_ && !cause) return;
  queue({.end = end_,
         .size = payload.size(),
         .event = false,
         .by_others = false,
         .queued_us = 0,
         .cause = std::move(cause)});
}

bool Outbox::append_event(std::string_view path, std::string_view token, const EventTerms& terms) {
  if (bytes_ == nullptr) return false;
  std::string payload;
  payload.reserve(path.size() + token.size() + 2);
  payload.append(path).push_back('\0');
  payload.append(token).push_back('\0');
  // One that may leave must not be merged into one that waits: if the process ends first, the next
  // one does not fire it again.
  const bool outlives = terms.required == 0 && !marks_.empty();
  if (terms.merge && !outlives && queued_events_.contains(payload)) {
    ++counts_.merged;
    return false;
  }

  mark(terms.required);
  const bool fits = append(
      protocol::Header{.type = static_cast<std::uint32_t>(protocol::MessageType::kWatchEvent),
                       .req_id = 0,
                       .tx_id = 0,
                       .len = static_cast<std::uint32_t>(payload.size())},
      payload);
  if (!fits) return false;
  queue({.end = end_,
         .size = payload.size(),
         .event = true,
         .by_others = terms.by_others,
         .queued_us = terms.queued_us,
         .cause = terms.cause});
  if (terms.merge) queued_events_.insert(std::move(payload));
  return true;
}

void Outbox::sent(std::size_t count) {
  if (observer_ != nullptr && observer_->wants(TraceSwitch::kIo)) report(count);
  discard(count);
}

void Outbox::report(std::size_t count) const {
  const std::uint64_t until = sent_ + count;
  for (std::uint64_t at = frame_; at < until;) {
    const auto frame = protocol::decode_own_frame(bytes_->view(at, end_));
    if (frame.status != protocol::DecodeStatus::kFrame) return;  // scribbled over by who died
    const bool begun = at < sent_;
    at += frame.consumed;
    if (at > until && begun) return;  // one more part of it
    const auto whole = begun ? TraceDirection::kOutEnd : TraceDirection::kOut;
    observer_->message_out(at > until ? TraceDirection::kOutStart : whole, *connection_,
                           frame.header, frame.payload);
  }
}

void Outbox::failed() const {
  if (observer_ == nullptr || !observer_->wants(TraceSwitch::kIo)) return;
  const auto frame = protocol::decode_own_frame(bytes_->view(frame_, end_));
  if (frame.status != protocol::DecodeStatus::kFrame) return;
  observer_->message_out(TraceDirection::kOutError, *connection_, frame.header, frame.payload);
}

void Outbox::discard(std::size_t count) {
  sent_ += count;
  if (sent_ == end_) frame_ = end_;  // the usual case
  while (frame_ < sent_) {
    const auto frame = protocol::decode_own_frame(bytes_->view(frame_, sent_));
    if (frame.status != protocol::DecodeStatus::kFrame) break;
    frame_ += frame.consumed;
  }
  while (!messages_.empty() && messages_.front().end <= sent_) {
    if (messages_.front().event) ++counts_.sent;
    forget(messages_.front());
    messages_.pop_front();
  }
}

std::optional<std::int64_t> Outbox::oldest_event_us() const noexcept {
  for (const auto& message : messages_) {
    if (message.event) return message.queued_us;
  }
  return std::nullopt;
}

std::optional<std::int64_t> Outbox::waited_for_since() const noexcept {
  for (const auto& message : messages_) {
    if (message.event && message.cause) return message.queued_us;
  }
  return std::nullopt;
}

void Outbox::release_causes() noexcept {
  for (auto& message : messages_) message.cause.reset();
}

std::size_t Outbox::charged_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const auto& message : messages_) bytes += message.size + protocol::kHeaderSize;
  return bytes;
}

std::size_t Outbox::expire(std::int64_t until_us) {
  return drop([until_us](const Message& message) { return message.queued_us <= until_us; });
}

void Outbox::drop_events() {
  (void)drop([this](const Message& message) {
    return bytes_->view(message.end - message.size, message.end).front() != '@';
  });
}

template <typename Goes>
std::size_t Outbox::drop(const Goes& goes) {
  struct Gap {
    std::uint64_t begin;
    std::size_t size;
  };
  std::vector<Gap> gaps;
  std::size_t gone = 0;
  for (auto message = messages_.begin(); message != messages_.end();) {
    if (!message->event || !goes(*message)) {
      ++message;
    } else if (message->begin() < sent_) {
      // Its rest must follow, whenever that is; who caused it does not wait for that.
      message->cause.reset();
      ++message;
    } else {
      forget(*message);
      gaps.push_back({message->begin(), message->size + protocol::kHeaderSize});
      gone += gaps.back().size;
      message = messages_.erase(message);
    }
  }
  if (gaps.empty()) return 0;
  counts_.dropped += gaps.size();
  std::string kept;
  kept.reserve(end_ - sent_ - gone);
  std::uint64_t from = sent_;
  std::size_t shift = 0;
  auto mark = marks_.begin();
  auto message = messages_.begin();
  const auto move_up_to = [&](std::uint64_t offset) {
    for (; mark != marks_.end() && mark->begin <= offset; ++mark) mark->begin -= shift;
    for (; message != messages_.end() && message->end <= offset; ++message) message->end -= shift;
  };
  for (const Gap& gap : gaps) {
    move_up_to(gap.begin);
    kept.append(bytes_->view(from, gap.begin));
    from = gap.begin + gap.size;
    shift += gap.size;
  }
  move_up_to(end_);
  kept.append(bytes_->view(from, end_));
  const std::uint64_t may_leave = marks_.empty() ? sent_ + kept.size() : marks_.front().begin;
  replace(sent_, kept, may_leave);
  return gaps.size();
}

void Outbox::replace(std::uint64_t from, std::string_view rest, std::uint64_t may_leave) {
  const std::uint64_t published = bytes_->published_end();
  if (bytes_->rewrite(from, rest, published <= from ? published : may_leave)) {
    end_ = from + rest.size();
  } else {
    overflowed_ = true;
  }
}

void Outbox::release(Seq safe) {
  while (!marks_.empty() && marks_.front().required <= safe) marks_.pop_front();
}

void Outbox::clear() noexcept {
  queued_events_.clear();
  for (const auto& message : messages_) forget(message);
  messages_.clear();
  marks_.clear();
  overflowed_ = false;
  if (bytes_ != nullptr) replace(sent_, {}, sent_);
  frame_ = sent_;
}

}  // namespace vxs::daemon
