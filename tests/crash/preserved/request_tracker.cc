#include "tests/crash/preserved/request_tracker.hh"

#include <algorithm>
#include <utility>

#include "tests/support/store_dump.hh"

namespace vxs::test::preserved {
namespace {

using support::Frame;

constexpr std::size_t kMaxPayload = 4096;  // A6, B0.6
// Enough entries for about 20 requests with their replies, events and notes.
constexpr std::size_t kMaxTranscriptEntries = 60;
constexpr std::size_t kMaxPrintedBytes = 60;

std::optional<Frame> next_valid_frame(std::string_view& input) {
  try {
    if (Frame frame; support::decode(input, frame, kMaxPayload)) return frame;
    return std::nullopt;
  } catch (const support::WireError& error) {
    throw Violation(error.what());
  }
}

}  // namespace

std::string describe(const Frame& frame, std::size_t bytes) {
  const std::string payload = frame.payload.substr(0, kMaxPrintedBytes);
  return support::type_name(frame.type) + " (req " + std::to_string(frame.req_id) + ", tx " +
         std::to_string(frame.tx_id) + ", " +
         std::to_string(std::max(bytes, frame.payload.size())) + " bytes) " + quote_bytes(payload);
}

RequestTracker::RequestTracker(bool unique_req_ids, OnEvent on_event, OnReply on_reply)
    : unique_req_ids_(unique_req_ids),
      on_event_(std::move(on_event)),
      on_reply_(std::move(on_reply)) {}

void RequestTracker::queue_request(std::uint32_t type, std::string payload, std::uint32_t tx_id,
                                   ReplyCheck check) {
  Frame frame{type, unique_req_ids_ ? next_req_id_++ : 0, tx_id, std::move(payload)};
  const std::size_t begin = out_.size();
  out_ += support::encode(frame);
  if (split_) {
    const std::size_t frame_size = out_.size() - begin;
    hold_ = Hold{.end = begin + std::min(split_->end, frame_size - 1),
                 .release_at = split_->release_at};
    split_.reset();
  }
  pending_.push_back(PendingRequest{.request = std::move(frame),
                                    .end = out_.size(),
                                    .sent = std::nullopt,
                                    .check = std::move(check)});
}

void RequestTracker::split_next(std::size_t bytes, Time release_at) {
  if (hold_) return;  // Only one request can be split at a time.
  split_ = Hold{.end = std::max<std::size_t>(bytes, 1), .release_at = release_at};
}

std::string_view RequestTracker::sendable_bytes(Time now) const {
  std::size_t end = hold_ && now < hold_->release_at ? hold_->end : out_.size();
  for (const PendingRequest& pending : pending_) {
    if (wait_for_tx_start_ && pending.request.type == support::kTransactionStart)
      end = std::min(end, pending.end);
  }
  return std::string_view(out_).substr(out_sent_, end - std::min(end, out_sent_));
}

std::optional<Time> RequestTracker::held_until() const {
  return hold_ ? std::optional(hold_->release_at) : std::nullopt;
}

void RequestTracker::on_sent(std::size_t bytes, Time now) {
  out_sent_ += bytes;
  if (hold_ && out_sent_ > hold_->end) hold_.reset();
  for (; fully_sent_ < pending_.size() && pending_[fully_sent_].end <= out_sent_; ++fully_sent_) {
    pending_[fully_sent_].sent = now;
    record_frame('>', pending_[fully_sent_].request, now);
  }
  if (out_sent_ < 65536 && out_sent_ != out_.size()) return;
  for (PendingRequest& pending : pending_) pending.end -= std::min(pending.end, out_sent_);
  if (hold_) hold_->end -= std::min(hold_->end, out_sent_);
  out_.erase(0, std::exchange(out_sent_, 0));
}

std::optional<Time> RequestTracker::waiting_since() const {
  if (pending_.empty() || !pending_.front().sent) return std::nullopt;
  return last_reply_at_ ? std::max(*last_reply_at_, *pending_.front().sent)
                        : *pending_.front().sent;
}

void RequestTracker::on_received(std::string_view bytes, Time now) {
  in_.append(bytes);
  std::string_view unread = in_;
  while (auto frame = next_valid_frame(unread)) dispatch(*std::move(frame), now);
  in_.erase(0, in_.size() - unread.size());
}

void RequestTracker::dispatch(Frame frame, Time now) {
  record_frame('<', frame, now);
  if (frame.type == support::kWatchEvent) {
    handle_event(frame, now);
  } else {
    handle_reply(frame, now);
  }
}

void RequestTracker::handle_reply(const Frame& reply, Time now) {
  if (pending_.empty()) throw Violation("unsolicited reply: " + describe(reply));
  const Frame& request = pending_.front().request;
  if (!pending_.front().sent) {
    throw Violation("reply arrived before the request was fully sent: " + describe(reply) + " to " +
                    describe(request));
  }
  if ((reply.type != request.type && !reply.is_error()) || reply.req_id != request.req_id ||
      reply.tx_id != request.tx_id) {
    throw Violation("expected the reply to " + describe(request) + ", got " + describe(reply));
  }
  const Time since = *waiting_since();
  PendingRequest pending = std::move(pending_.front());
  pending_.pop_front();
  --fully_sent_;
  last_reply_at_ = now;
  ++reply_count_;
  if (on_reply_) on_reply_(since, now);
  if (const std::string error = pending.check(reply); !error.empty()) {
    throw Violation(describe(pending.request) + " returned " + describe(reply) + ": " + error);
  }
}

void RequestTracker::handle_event(const Frame& event, Time /*now*/) {
  const std::size_t first = event.payload.find('\0');
  const std::size_t second =
      first == std::string::npos ? first : event.payload.find('\0', first + 1);
  if (second == std::string::npos || second + 1 != event.payload.size() || event.req_id != 0 ||
      event.tx_id != 0) {
    throw Violation("malformed watch event: " + describe(event));
  }
  ++event_count_;
  on_event_({event.payload.substr(0, first), event.payload.substr(first + 1, second - first - 1)});
}

void RequestTracker::record_frame(char mark, const Frame& frame, Time now) {
  transcript_.push_back(
      {.at = now,
       .mark = mark,
       .frame = {frame.type, frame.req_id, frame.tx_id, frame.payload.substr(0, kMaxPrintedBytes)},
       .bytes = frame.payload.size()});
  if (transcript_.size() > kMaxTranscriptEntries) transcript_.pop_front();
}

void RequestTracker::add_note(std::string text, Time now) {
  transcript_.push_back({.at = now, .mark = '-', .frame = {0, 0, 0, std::move(text)}, .bytes = 0});
  if (transcript_.size() > kMaxTranscriptEntries) transcript_.pop_front();
}

std::string RequestTracker::transcript() const {
  std::string text;
  for (const TranscriptEntry& entry : transcript_) {
    const auto ms = std::chrono::duration<double, std::milli>(entry.at.time_since_epoch()).count();
    text += std::to_string(ms) + ' ' + entry.mark + ' ' +
            (entry.mark == '-' ? entry.frame.payload : describe(entry.frame, entry.bytes)) + '\n';
  }
  std::size_t remaining = 20;
  for (const PendingRequest& pending : pending_) {
    if (remaining-- == 0) break;
    text += std::string(pending.sent ? "unanswered: " : "not fully sent: ") +
            describe(pending.request) + '\n';
  }
  return text;
}

}  // namespace vxs::test::preserved
