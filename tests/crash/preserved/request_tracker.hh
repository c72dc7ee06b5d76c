// Tracks the requests on one connection. Checks that each gets exactly one reply, in order, and
// validates that reply. Performs no I/O and does not read the clock.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

#include "tests/crash/preserved/clock.hh"
#include "tests/support/frame_client.hh"

namespace vxs::test::preserved {

// Thrown when the daemon breaks one of its guarantees. what() describes the failure.
class Violation : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

class RequestTracker {
 public:
  // Validates a reply. Returns an error message, or "" if the reply is correct. May queue further
  // requests.
  using ReplyCheck = std::function<std::string(const support::Frame&)>;
  using OnEvent = std::function<void(const support::Event&)>;
  // Called for each reply. `since` is the earliest time at which the daemon could have replied.
  using OnReply = std::function<void(Time since, Time now)>;

  // If `unique_req_ids` is false, every request has req_id 0, as with libxenstore.
  RequestTracker(bool unique_req_ids, OnEvent on_event, OnReply on_reply);

  void queue_request(std::uint32_t type, std::string payload, std::uint32_t tx_id,
                     ReplyCheck check);
  // Sends the next request in two parts: the first `bytes` bytes immediately, and the remainder at
  // `release_at`.
  void split_next(std::size_t bytes, Time release_at);

  // Returns the bytes that may be sent now. Call on_sent() with the number actually sent.
  [[nodiscard]] std::string_view sendable_bytes(Time now) const;
  void on_sent(std::size_t bytes, Time now);
  [[nodiscard]] bool wants_to_send(Time now) const { return !sendable_bytes(now).empty(); }
  // Time at which the second part of a split request may be sent, if one is being held.
  [[nodiscard]] std::optional<Time> held_until() const;

  // Processes bytes received from the daemon. Throws Violation.
  void on_received(std::string_view bytes, Time now);

  [[nodiscard]] std::size_t pending_count() const { return pending_.size(); }
  // From now on, holds back any request that follows a TRANSACTION_START until the reply to that
  // TRANSACTION_START arrives.
  void enable_wait_for_tx_start() { wait_for_tx_start_ = true; }
  [[nodiscard]] std::size_t unsent_bytes() const { return out_.size() - out_sent_; }
  // Earliest time at which the daemon could have replied to the oldest pending request, or nullopt
  // if no pending request has been sent completely.
  [[nodiscard]] std::optional<Time> waiting_since() const;
  [[nodiscard]] std::uint64_t reply_count() const { return reply_count_; }
  [[nodiscard]] std::uint64_t event_count() const { return event_count_; }

  // Adds a note, such as "killed", to the transcript.
  void add_note(std::string text, Time now);
  // Formats the most recent requests, replies, events and notes, followed by the pending requests.
  [[nodiscard]] std::string transcript() const;

 private:
  struct PendingRequest {
    support::Frame request;
    std::size_t end = 0;  // Offset in out_ of the end of the request.
    std::optional<Time> sent;
    ReplyCheck check;
  };
  struct TranscriptEntry {
    Time at;
    char mark = '-';       // '>' sent, '<' received, '-' note.
    support::Frame frame;  // The payload is truncated.
    std::size_t bytes = 0;
  };
  struct Hold {
    std::size_t end = 0;  // Offset in out_ of the first held byte.
    Time release_at;
  };
  void dispatch(support::Frame frame, Time now);
  void handle_reply(const support::Frame& reply, Time now);
  void handle_event(const support::Frame& event, Time now);
  void record_frame(char mark, const support::Frame& frame, Time now);

  bool unique_req_ids_;
  OnEvent on_event_;
  OnReply on_reply_;
  std::uint32_t next_req_id_ = 1;
  std::string out_;
  std::size_t out_sent_ = 0;
  bool wait_for_tx_start_ = false;
  std::string in_;
  std::deque<PendingRequest> pending_;
  std::size_t fully_sent_ = 0;  // Number of entries in pending_ that were sent completely.
  std::optional<Time> last_reply_at_;
  std::optional<Hold> hold_;
  std::optional<Hold> split_;  // Applies to the next request; `end` is relative to its start.
  std::deque<TranscriptEntry> transcript_;
  std::uint64_t reply_count_ = 0, event_count_ = 0;
};

// Formats a frame as "READ (req 7, tx 0, 12 bytes) /a". If the payload was truncated, `bytes` is
// its original length.
std::string describe(const support::Frame& frame, std::size_t bytes = 0);

}  // namespace vxs::test::preserved
