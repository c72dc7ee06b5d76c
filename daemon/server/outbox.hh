// A connection's unsent output: replies and watch events, in order. Each is released when the
// record that it depends on is safe (docs/architecture.md, "Journal").
#pragma once

#include <cassert>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "daemon/server/account.hh"
#include "daemon/session/session_stream.hh"
#include "protocol/ids.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

class Connection;
class Observer;

/// One thread. Bytes leave through sendable() and sent().
class Outbox {
 public:
  Outbox() = default;
  ~Outbox();
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  /// Reports each message that is sent to `observer`, for the trace file (I10). `connection` is the
  /// one that this outbox belongs to. Both must outlive the outbox.
  void report_to(Observer& observer, const Connection& connection) noexcept {
    observer_ = &observer;
    connection_ = &connection;
  }

  /// Charges each message to `account` until it is sent or dropped (G6).
  /// REQUIRES: nothing is queued.
  void charge_to(std::shared_ptr<Account> account) {
    assert(messages_.empty());
    account_ = std::move(account);
  }

  /// Stores messages in `bytes` from now on. Without it, that is before attach() and after
  /// detach(), messages are dropped. `bytes` may hold whole messages of an earlier process, which
  /// were sent up to the position `sent`; the rest may leave, and its events count as queued at
  /// `now_us`. If the connection has an account, call charge_to() first.
  void attach(SessionStream& bytes, std::uint64_t sent, std::int64_t now_us);
  /// Drops all messages that were not sent.
  void detach() noexcept;

  /// Appends a reply, whatever the quotas say. It leaves when the record `required` is safe; 0: at
  /// once. `cause`: the guest's request that it answers, which is outstanding until the reply is
  /// sent (G5).
  void append_reply(const protocol::Header& header, std::string_view payload, Seq required,
                    Cause cause = {});

  /// The position at which the next message to send begins, also if a part of it was sent.
  [[nodiscard]] std::uint64_t frame_begin() const noexcept { return frame_; }
  /// Bytes before this position may leave; those behind it wait for the journal.
  [[nodiscard]] std::uint64_t may_leave() const noexcept {
    return marks_.empty() ? end_ : marks_.front().begin;
  }
  [[nodiscard]] std::uint64_t end() const noexcept { return end_; }

  struct EventTerms {
    bool merge = true;           ///< drop it if the same path and token are queued already (D14)
    Seq required = 0;            ///< it leaves when this record is safe; 0: at once
    Cause cause{};               ///< the guest's request that is outstanding until it is sent (G5)
    std::int64_t queued_us = 0;  ///< for expire() and waited_for_since()
    bool by_others = false;      ///< somebody else than this client caused it (G6)
  };
  /// Appends a watch event. False: it was dropped, by `merge` or for lack of memory.
  bool append_event(std::string_view path, std::string_view token, const EventTerms& terms);
  /// D15: drops the events queued at or before `until_us`, and returns how many. An event of which
  /// a part was sent stays, because the rest must follow, but its `cause` does not wait for it any
  /// more.
  std::size_t expire(std::int64_t until_us);
  /// Drops all events but those of special watches such as @releaseDomain, and those of which a
  /// part was sent.
  void drop_events();
  /// Guests' requests do not wait any more until the messages in this outbox are sent.
  void release_causes() noexcept;

  /// Whether bytes may leave now, and which.
  [[nodiscard]] bool has_sendable() const noexcept { return sent_ != may_leave(); }
  [[nodiscard]] std::string_view sendable() const noexcept {
    return has_sendable() ? bytes_->view(sent_, may_leave()) : std::string_view();
  }
  /// `count` of these bytes were sent.
  void sent(std::size_t count);
  /// The client has closed its end: writes that to the trace file, and changes nothing.
  void failed() const;
  /// Skips `count` of these bytes as if they had been sent.
  void discard(std::size_t count);

  /// The records up to `safe` are safe: messages that waited for them may leave.
  void release(Seq safe);

  /// Drops everything that was not sent, even the rest of a message of which a part was sent.
  void clear() noexcept;

  /// True if something waits for a record to be safe.
  [[nodiscard]] bool gated() const noexcept { return !marks_.empty(); }
  [[nodiscard]] bool empty() const noexcept { return sent_ == end_; }
  [[nodiscard]] std::size_t unsent() const noexcept { return end_ - sent_; }
  /// There was no memory for a message. The client would miss it, so its connection has to end, or
  /// to begin a new session with clear().
  [[nodiscard]] bool overflowed() const noexcept { return overflowed_; }
  /// What became of this client's events, since the process began.
  struct EventCounts {
    std::uint64_t sent = 0;
    std::uint64_t merged = 0;   ///< the client had not read one that says the same (D14)
    std::uint64_t dropped = 0;  ///< it did not read them in time, or had no memory left (D15, D16)
  };
  [[nodiscard]] const EventCounts& event_counts() const noexcept { return counts_; }
  /// An event did not come as far as append_event().
  void count_merged() noexcept { ++counts_.merged; }
  void count_dropped() noexcept { ++counts_.dropped; }
  [[nodiscard]] std::size_t unsent_event_bytes() const noexcept { return event_bytes_; }
  [[nodiscard]] std::size_t unsent_events() const noexcept { return events_; }
  /// Bytes of the unsent events that this client did not cause itself.
  [[nodiscard]] std::size_t bytes_by_others() const noexcept { return bytes_by_others_; }
  /// All bytes before this position were sent.
  [[nodiscard]] std::uint64_t position() const noexcept { return sent_; }
  /// What the account is charged: for each message its payload and 16 bytes. O(messages).
  [[nodiscard]] std::size_t charged_bytes() const noexcept;
  /// When the oldest event was queued; nothing if none is.
  [[nodiscard]] std::optional<std::int64_t> oldest_event_us() const noexcept;
  /// When the oldest event was queued that keeps a guest's request outstanding; nothing if none
  /// does.
  [[nodiscard]] std::optional<std::int64_t> waited_for_since() const noexcept;

 private:
  /// Bytes from `begin` to the next mark wait for the record `required`, and for the marks before.
  struct Mark {
    std::uint64_t begin;
    Seq required;
  };
  /// A message that was not sent: an event, or a reply that is charged or has a `cause`. Its
  /// payload ends at the position `end`.
  struct Message {
    std::uint64_t end;
    std::size_t size;
    bool event;
    bool by_others;
    std::int64_t queued_us;
    Cause cause;
    [[nodiscard]] std::uint64_t begin() const noexcept {
      return end - size - protocol::kHeaderSize;
    }
  };
  [[nodiscard]] bool append(const protocol::Header& header, std::string_view payload);
  void mark(Seq required);
  /// Writes the messages that begin or end in the next `count` bytes to the trace file.
  void report(std::size_t count) const;
  void queue(const Message& message);
  /// Drops the events for which `goes(message)` is true, but for one of which a part was sent.
  /// Returns how many.
  template <typename Goes>
  std::size_t drop(const Goes& goes);
  /// Takes a message out of all counts. REQUIRES: its bytes are still there, unless queued_events_
  /// is empty.
  void forget(const Message& message);
  /// Replaces all bytes from the position `from` on by `rest`.
  void replace(std::uint64_t from, std::string_view rest, std::uint64_t may_leave);

  SessionStream* bytes_ = nullptr;  ///< nullptr before attach() and after detach()
  std::uint64_t end_ = 0;
  std::uint64_t sent_ = 0;
  std::uint64_t frame_ = 0;
  bool overflowed_ = false;
  std::deque<Mark> marks_;
  std::deque<Message> messages_;
  std::shared_ptr<Account> account_;
  /// Ordered: guests choose the texts, and could make the hashes of all of them equal.
  std::set<std::string, std::less<>> queued_events_;
  EventCounts counts_;
  std::size_t events_ = 0;
  std::size_t event_bytes_ = 0;
  std::size_t bytes_by_others_ = 0;
  Observer* observer_ = nullptr;
  const Connection* connection_ = nullptr;
};

}  // namespace vxs::daemon
