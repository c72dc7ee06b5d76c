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

#include "tests/crash/kept/clock.hh"
#include "tests/support/frame_client.hh"

namespace vxs::test::kept {

// Thrown when the daemon breaks one of its guarantees. what() describes the failure.
class Violation : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

class Conversation {
 public:
  // Validates a reply. Returns an error message, or "" if the reply is correct. May queue further
  // requests.
  using Judge = std::function<std::string(const support::Frame&)>;
  using OnEvent = std::function<void(const support::Event&)>;
  // Called for each reply. `since` is the earliest time at which the daemon could have replied.
  using OnAnswer = std::function<void(Time since, Time now)>;

  // If `unique_req_ids` is false, every request has req_id 0, as with libxenstore.
  Conversation(bool numbered, OnEvent on_event, OnAnswer on_answer);

  void ask(std::uint32_t type, std::string payload, std::uint32_t tx_id, Judge judge);
  // Sends the next request in two parts: the first `bytes` bytes immediately, and the remainder at
  // `release_at`.
  void split_next(std::size_t bytes, Time release);

  // Returns the bytes that may be sent now. Call on_sent() with the number actually sent.
  [[nodiscard]] std::string_view leaving(Time now) const;
  void left(std::size_t bytes, Time now);
  [[nodiscard]] bool wants_to_send(Time now) const { return !leaving(now).empty(); }
  // Time at which the second part of a split request may be sent, if one is being held.
  [[nodiscard]] std::optional<Time> release() const;

  // Processes bytes received from the daemon. Throws Violation.
  void arrived(std::string_view bytes, Time now);

  [[nodiscard]] std::size_t unanswered() const { return expected_.size(); }
  // From now on, holds back any request that follows a TRANSACTION_START until the reply to that
  // TRANSACTION_START arrives.
  void let_starts_be_last() { lone_starts_ = true; }
  [[nodiscard]] std::size_t unsent() const { return out_.size() - out_done_; }
  // Earliest time at which the daemon could have replied to the oldest pending request, or nullopt
  // if no pending request has been sent completely.
  [[nodiscard]] std::optional<Time> waiting_since() const;
  [[nodiscard]] std::uint64_t answered() const { return answered_; }
  [[nodiscard]] std::uint64_t events() const { return events_; }

  // Adds a note, such as "killed", to the transcript.
  void note(std::string text, Time now);
  // Formats the most recent requests, replies, events and notes, followed by the pending requests.
  [[nodiscard]] std::string history() const;

 private:
  struct Expected {
    support::Frame asked;
    std::size_t end = 0;  // Offset in out_ of the end of the request.
    std::optional<Time> sent;
    Judge judge;
  };
  struct Line {
    Time at;
    char mark = '-';       // '>' sent, '<' received, '-' note.
    support::Frame frame;  // The payload is truncated.
    std::size_t bytes = 0;
  };
  struct Hold {
    std::size_t end = 0;  // Offset in out_ of the first held byte.
    Time release;
  };
  void take(support::Frame frame, Time now);
  void take_reply(const support::Frame& reply, Time now);
  void take_event(const support::Frame& event, Time now);
  void remember(char mark, const support::Frame& frame, Time now);

  bool numbered_;
  OnEvent on_event_;
  OnAnswer on_answer_;
  std::uint32_t next_req_id_ = 1;
  std::string out_;
  std::size_t out_done_ = 0;
  bool lone_starts_ = false;
  std::string in_;
  std::deque<Expected> expected_;
  std::size_t sent_whole_ = 0;  // Number of entries in pending_ that were sent completely.
  std::optional<Time> last_answer_;
  std::optional<Hold> hold_;
  std::optional<Hold> split_;  // Applies to the next request; `end` is relative to its start.
  std::deque<Line> lines_;
  std::uint64_t answered_ = 0, events_ = 0;
};

// Formats a frame as "READ (req 7, tx 0, 12 bytes) /a". If the payload was truncated, `bytes` is
// its original length.
std::string describe(const support::Frame& frame, std::size_t bytes = 0);

}  // namespace vxs::test::kept
