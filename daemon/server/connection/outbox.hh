// A connection's unsent output: replies and watch events, in order. A message may be sent once the
// journal record that it depends on is durable (docs/explanation/architecture.md, "Journal").
#pragma once

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/server/common/observer.hh"
#include "daemon/server/common/peer.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/session/session_stream.hh"
#include "protocol/ids.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// The origin of a watch event: the connection of the guest whose request fired it, or kHostSource.
using EventSource = ConnectionId;
/// dom0, the daemon itself, or unknown (the event was queued by an earlier process).
inline constexpr EventSource kHostSource = 0;

/// Stores the messages and accounts for their memory. Backpressure decides when events are
/// coalesced or dropped. A position is a byte offset from the start of the output stream. Main
/// thread only.
class Outbox {
 public:
  Outbox() = default;
  ~Outbox();
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  /// Reports each sent message to `observer`, for the trace file (I10). `client` is the
  /// recipient. Both must remain valid while messages are sent.
  void report_to(Observer& observer, const Peer& client) noexcept {
    observer_ = &observer;
    client_ = &client;
  }

  /// Charges each message to `account` until it is sent or dropped (G6). The events in a long
  /// queue have a surcharge for their metadata.
  /// REQUIRES: nothing is queued.
  void charge_to(std::shared_ptr<Account> account) {
    assert(messages_.empty());
    account_ = std::move(account);
  }

  /// Starts storing messages in `bytes`. Before attach() and after detach(), messages are
  /// discarded. `bytes` may contain whole messages from an earlier process, which were sent up to
  /// position `sent`; the remaining events count as queued at `now_us`. The client may already have
  /// received the next `maybe_sent` bytes, so no event is merged into them. If the connection has
  /// an account, call charge_to() first.
  void attach(SessionStream& bytes, std::uint64_t sent, std::int64_t now_us,
              std::size_t maybe_sent = 0);
  /// Discards all unsent messages.
  void detach() noexcept;

  // --- appending ---------------------------------------------------------------
  /// Appends a reply, regardless of quotas. It may be sent once record `required` is durable (0
  /// means immediately). `cause` is the guest's request, which stays outstanding until the reply is
  /// sent (G5). If the stream has no memory for the reply, it is deferred until retry_reply().
  void append_reply(const protocol::Header& header, std::string_view payload, Seq required,
                    RequestRef cause = {});
  [[nodiscard]] bool has_deferred_reply() const noexcept { return deferred_reply_ != nullptr; }
  /// Tries again to append the deferred reply.
  /// REQUIRES: has_deferred_reply(), and the reply's record is durable.
  void retry_reply();

  struct EventOptions {
    /// Whether the event may be merged (D14) or coalesced. False for "@" events.
    bool merge = true;
    /// The event may be sent once this record is durable. 0 means immediately.
    Seq required = 0;
    EventSource source = kHostSource;
    /// Length of the watch's own path, which is a prefix of the event's path.
    std::size_t watch_path_size = 0;
    /// The monotonic time at which the event was fired. Used by expire().
    std::int64_t queued_us = 0;
    /// Whether the watcher's own request fired the event.
    bool self_caused = false;
  };
  enum class MergeResult : std::uint8_t {
    kNo,
    kIdentical,  ///< into an identical event (D14)
    kAncestor,   ///< into the replacement that coalesce() left for this guest and watch
  };
  /// Merges an event into a queued one, if possible. Events from different sources never merge, so
  /// coalescing one source's events cannot affect another's.
  [[nodiscard]] MergeResult merge_event(std::string_view path, std::string_view token,
                                        const EventOptions& options);
  /// Appends an event that could not be merged. Returns false if there is no memory.
  [[nodiscard]] bool append_event(std::string_view path, std::string_view token,
                                  const EventOptions& options);

  /// Keeps a guest's request outstanding until everything queued so far has been sent (G5).
  void hold(const RequestRef& request, std::int64_t now_us);
  /// Returns the start time of the oldest hold(), if there is one.
  [[nodiscard]] std::optional<std::int64_t> held_since() const noexcept;
  void release_holds() noexcept { holds_.clear(); }

  /// Marks the end of the current request's output, for response_sendable().
  void end_response() noexcept { response_end_ = end_; }

  // --- removing unread events ----------------------------------------------------
  // An event that is partly sent is never changed, because the rest of it must follow.

  /// Drops the events that last fired at or before `until_us` (D15), and returns their number.
  std::size_t expire(std::int64_t until_us);
  struct CoalesceResult {
    std::size_t events = 0;         ///< the number of events removed or changed
    std::size_t max_per_watch = 0;  ///< the largest number of events replaced by a single one
  };
  /// For each of `sources` and each watch, replaces the queued events with one event for their
  /// deepest common ancestor, at the position of the first. Takes time proportional to the size of
  /// the whole queue.
  CoalesceResult coalesce(std::span<const EventSource> sources);
  /// Discards all unsent output, including the rest of a partly sent message.
  void clear() noexcept;

  /// Returns the size of the events from `source` that were queued since its last coalesce(). This
  /// is an upper bound on the memory that the next coalesce() frees.
  [[nodiscard]] std::size_t coalescible_bytes(EventSource source) const noexcept;
  /// The sum of coalescible_bytes() over all guests.
  [[nodiscard]] std::size_t coalescible_guest_bytes() const noexcept { return guest_bytes_; }
  /// Like coalescible_guest_bytes(), but includes the surcharge for those events; see charge_to().
  [[nodiscard]] std::size_t coalescible_guest_charge() const noexcept;
  /// The guests with coalescible events, largest first.
  [[nodiscard]] std::vector<EventSource> guest_sources() const;

  // --- sending -------------------------------------------------------------------
  [[nodiscard]] bool has_sendable() const noexcept { return sent_ != sendable_end(); }
  /// The bytes that may be sent now. Valid until the next non-const call.
  [[nodiscard]] std::string_view sendable() const noexcept {
    return has_sendable() ? bytes_->view(sent_, sendable_end()) : std::string_view();
  }
  /// Records that the first `count` sendable bytes were sent.
  void sent(std::size_t count);
  /// Writes to the trace file that the client closed its end. Changes nothing.
  void trace_send_failure() const;
  /// Skips the first `count` sendable bytes as if they had been sent.
  void discard(std::size_t count);
  /// Releases the messages that were waiting for records up to and including `durable_seq`.
  void release(Seq durable_seq);

  /// All bytes before this position were sent.
  [[nodiscard]] std::uint64_t position() const noexcept { return sent_; }
  /// The start of the next message to send, even if it is partly sent.
  [[nodiscard]] std::uint64_t frame_begin() const noexcept { return frame_begin_; }
  /// Bytes before this position may be sent. Later ones wait for the journal.
  [[nodiscard]] std::uint64_t sendable_end() const noexcept {
    return marks_.empty() ? end_ : marks_.front().begin;
  }
  [[nodiscard]] std::uint64_t end() const noexcept { return end_; }
  /// Whether all output up to the last end_response() may be sent.
  [[nodiscard]] bool response_sendable() const noexcept {
    return !deferred_reply_ && sendable_end() >= response_end_;
  }

  // --- state ---------------------------------------------------------------------
  /// Whether any output waits for the journal.
  [[nodiscard]] bool waits_for_journal() const noexcept { return !marks_.empty(); }
  [[nodiscard]] bool empty() const noexcept { return sent_ == end_; }
  [[nodiscard]] std::size_t unsent_bytes() const noexcept { return end_ - sent_; }
  /// Whether clear() failed for lack of memory, leaving stale output. If so, the connection must be
  /// closed or cleared again.
  [[nodiscard]] bool overflowed() const noexcept { return overflowed_; }
  [[nodiscard]] std::size_t unsent_events() const noexcept { return events_; }
  /// Includes the 16-byte headers, as all byte counts here do.
  [[nodiscard]] std::size_t unsent_event_bytes() const noexcept { return event_bytes_; }
  /// Bytes of the unsent events that this client's own requests did not fire.
  [[nodiscard]] std::size_t foreign_event_bytes() const noexcept { return foreign_bytes_; }
  /// Bytes of the unsent events that an earlier process queued.
  [[nodiscard]] std::size_t inherited_bytes() const noexcept { return inherited_bytes_; }
  /// Recomputes the number of bytes charged to the account. O(messages).
  [[nodiscard]] std::size_t charged_bytes() const noexcept;
  /// Returns the time at which the oldest unsent event was queued, if there is one.
  [[nodiscard]] std::optional<std::int64_t> oldest_event_us() const noexcept;

  /// Totals for this client since the process started.
  struct EventCounts {
    std::uint64_t sent = 0;
    std::uint64_t merged = 0;     ///< into an identical queued event (D14)
    std::uint64_t coalesced = 0;  ///< replaced by an event for an ancestor
    std::uint64_t dropped = 0;    ///< expired, too long, or over the memory limit (D15, B9, D16)
  };
  [[nodiscard]] const EventCounts& event_counts() const noexcept { return counts_; }
  /// Counts an event that was dropped instead of being appended.
  void count_dropped() noexcept { ++counts_.dropped; }
  /// Counts events that were coalesced before they were appended.
  void count_coalesced(std::size_t events) noexcept { counts_.coalesced += events; }

 private:
  /// Bytes from `begin` to the next mark wait for record `required`, and for all earlier marks.
  struct Mark {
    std::uint64_t begin;
    Seq required;
  };
  struct Hold {
    std::uint64_t end;
    std::int64_t since_us;
    RequestRef request;
  };
  struct DeferredReply {
    protocol::Header header;
    std::string payload;
    RequestRef cause;
  };
  /// The properties of a queued event that change when another event is merged into it.
  struct Firing {
    std::int64_t time_us = 0;
    std::size_t watch_path_size = 0;

    /// Identical events can come from nested watches that share a token. The merged event belongs
    /// to the deeper watch, so that coalescing never goes above the path of either watch.
    void merge(const Firing& other) noexcept {
      time_us = std::max(time_us, other.time_us);
      watch_path_size = std::max(watch_path_size, other.watch_path_size);
    }
  };
  struct IndexEntry {
    Firing firing;
    std::string ancestor{};  ///< the path of a replacement; empty for other events
  };
  /// The key is the source and payload of a queued event, or the source and watch of a replacement.
  /// The map is ordered because guests choose the payloads and could force hash collisions.
  using MergeIndex = std::map<std::pair<EventSource, std::string>, IndexEntry>;
  /// An unsent event, or an unsent reply that is charged to an account or has a `cause`.
  struct Message {
    std::uint64_t end = 0;
    std::uint32_t size = 0;  ///< header and payload
    bool event : 1 = false;
    bool self_caused : 1 = false;
    bool inherited : 1 = false;
    bool mergeable : 1 = false;
    bool coalescible : 1 = false;  ///< counted in coalescible_bytes()
    bool indexed : 1 = false;      ///< `entry` is valid
    EventSource source = kHostSource;
    Firing first_firing{};
    MergeIndex::iterator entry{};
    RequestRef cause{};

    [[nodiscard]] std::uint64_t begin() const noexcept { return end - size; }
    [[nodiscard]] Firing& latest_firing() noexcept {
      return indexed ? entry->second.firing : first_firing;
    }
  };
  /// Shortens the path of the event messages_[index] to `path_size` bytes. 0 removes the event.
  struct Edit {
    std::size_t index;
    std::size_t path_size;
  };

  /// Returns false, with nothing changed, if there is no memory.
  [[nodiscard]] bool append(const protocol::Header& header, std::string_view payload, Seq required);
  /// Makes the bytes that are appended from now on wait for record `required`.
  void mark(Seq required);
  [[nodiscard]] bool may_merge(const EventOptions& options) const noexcept;
  [[nodiscard]] std::string_view payload_of(const Message& message) const noexcept;
  /// Writes the messages that begin or end in the next `count` bytes to the trace file.
  void trace_sent(std::size_t count) const;
  /// Stores a message's metadata and adds it to all counts.
  void track(Message message);
  /// Removes a message from all counts and from the merge index.
  void untrack(Message& message);
  /// Adds `bytes`, which may be negative, to the byte counts that include `message`.
  void count_bytes(const Message& message, std::int64_t bytes);
  /// Removes a message from coalescible_bytes().
  void clear_coalescible(Message& message);
  void add_to_index(Message& message, std::string key, std::string_view ancestor = {});
  void remove_from_index(Message& message);
  /// Applies `edits`, which are sorted by index, in one crash-safe step. Returns false, with
  /// nothing changed, if there is no memory.
  [[nodiscard]] bool rewrite(std::span<const Edit> edits);

  SessionStream* bytes_ = nullptr;  ///< nullptr before attach() and after detach()
  std::uint64_t end_ = 0;
  std::uint64_t sent_ = 0;
  std::uint64_t frame_begin_ = 0;
  std::uint64_t response_end_ = 0;
  bool overflowed_ = false;
  std::unique_ptr<DeferredReply> deferred_reply_;
  std::list<Mark> marks_;  ///< usually empty, and an empty deque occupies 600 bytes
  std::deque<Message> messages_;
  std::list<Hold> holds_;
  std::shared_ptr<Account> account_;
  MergeIndex merge_index_;
  EventCounts counts_;
  std::size_t events_ = 0;
  std::size_t event_bytes_ = 0;
  std::size_t foreign_bytes_ = 0;
  std::size_t inherited_bytes_ = 0;
  // See coalescible_bytes().
  std::size_t host_bytes_ = 0;
  std::size_t guest_bytes_ = 0;
  std::size_t guest_events_ = 0;
  std::map<EventSource, std::size_t> bytes_by_guest_;  ///< guests with 0 bytes have no entry
  Observer* observer_ = nullptr;
  const Peer* client_ = nullptr;
};

}  // namespace vxs::daemon
