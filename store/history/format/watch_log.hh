// The watch log, which records in the tree of each commit which clients were watching which paths
// (docs/reference/git-format.md, "The watch log"). These functions do no I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/ids.hh"

namespace vxs::store {

/// The Git path of the newest part of the log.
inline constexpr std::string_view kWatchLogFile = ".special/watch-log";
/// The Git path of the directory with the earlier parts.
inline constexpr std::string_view kWatchLogDirectory = ".special/watches";
/// The state file with the events after the newest commit, relative to the repository.
inline constexpr std::string_view kPendingWatchesFile = "vxenstored/pending-watches";

/// Returns the Git path of an earlier part. The oldest is number 0.
[[nodiscard]] std::string watch_log_part_path(std::uint64_t number);

/// The first line of kWatchLogFile.
struct WatchLogHeader {
  Seq start = 0;            ///< The log lacks the watches that ended at or before this record.
  Seq previous = 0;         ///< The log in the commit of this record still has them.
  std::uint64_t parts = 0;  ///< The number of earlier parts.
  std::uint64_t room = 0;   ///< The bytes by which they may grow until the next compaction.

  [[nodiscard]] static std::optional<WatchLogHeader> parse(std::string_view text) noexcept;
  [[nodiscard]] std::string format() const;
};

/// The owner of a watch. All text is escaped.
struct WatchClient {
  DomId domid = 0;
  Incarnation incarnation = 0;
  bool is_privileged = false;
  std::string host{};  ///< HA stores only: the member on which the process runs.
  std::int32_t pid = 0;
  /// If set, `pid` and `command` describe the process that ran this tool, such as xenstore-watch.
  std::string tool{};
  std::string command{};  ///< Empty for a ring. May be kUnknownWatcher.
};
/// The command of a socket client that the history knows only from a snapshot.
inline constexpr std::string_view kUnknownWatcher = "unknown";

/// One line of the log.
struct WatchEvent {
  enum class Kind : std::uint8_t {
    // These remain in effect until a later event ends them.
    kWatch,   ///< A watch was registered.
    kFound,   ///< A snapshot contained a watch, which was registered at an unknown time.
    kTarget,  ///< The client's domain has the access rights of `guest`.
    kOmit,    ///< The connection's watches that `guest` pays for are no longer known.
    kLost,    ///< Events of any client may be missing.
    // These only end earlier events.
    kUnwatch,  ///< A watch was removed.
    kClose,    ///< The connection was closed or reset.
    kRelease,  ///< `guest` was released.
    kClear,    ///< A snapshot or a reset replaced the whole state.
  };
  Seq seq = 0;
  std::int64_t time_us = 0;
  Kind kind = Kind::kWatch;
  ConnectionId connection = 0;
  std::uint64_t number = 0;  ///< Unique among the connection's current watches.
  std::string path{};        ///< Escaped.
  std::optional<std::uint32_t> depth{};
  DomId guest = 0;
  WatchClient client{};

  [[nodiscard]] bool is_watch() const noexcept {
    return kind == Kind::kWatch || kind == Kind::kFound;
  }
  /// A malformed line or an unknown kind becomes kLost.
  [[nodiscard]] static WatchEvent parse(std::string_view line);
  /// Appends the line and a newline.
  void append_to(std::string& out) const;
};

/// Escapes text for any field of an event except the command, which may contain spaces.
[[nodiscard]] std::string escape_watch_field(std::string_view text);
/// Calls `visit` with the line of each event in `text`.
void for_each_watch_line(std::string_view text, const std::function<void(std::string_view)>& visit);
/// Returns the lines of the events after record `after`, up to and including record `up_to`.
[[nodiscard]] std::string select_watch_lines(std::string_view text, Seq after, Seq up_to);
/// Returns the sequence number of the last event in `text`, or 0 if there is none.
[[nodiscard]] Seq last_watch_seq(std::string_view text);

/// Determines which events are in effect. It keeps no text, so a log can be read in parts.
class WatchReplay {
 public:
  /// `on_end` is called during apply() with the ID of each event that ceases to be in effect.
  explicit WatchReplay(std::function<void(std::size_t id)> on_end) : on_end_(std::move(on_end)) {}

  /// Applies the next event. Returns true if it remains in effect, under the caller's `id`.
  bool apply(const WatchEvent& event, std::size_t id);

 private:
  struct Entry {
    std::size_t id = 0;
    std::optional<DomId> device_owner{};  // The guest whose device is watched.
  };
  using Key = std::pair<std::uint64_t, std::uint64_t>;
  using Entries = std::map<Key, Entry>;

  bool put(Entries& entries, const Key& key, const Entry& entry);
  void end(Entries& entries, const Key& key);
  /// Ends the entries whose keys start with `first`, optionally only for one guest's devices.
  void end_all(Entries& entries, std::uint64_t first, std::optional<DomId> device_owner = {});
  void close(ConnectionId connection);
  void release(DomId guest);

  std::function<void(std::size_t)> on_end_;
  Entries watches_;    // By connection and number.
  Entries omissions_;  // By connection and guest; kLost has the key {0, 0}.
  Entries targets_;    // By domid and 0.
  std::map<DomId, ConnectionId> rings_;
};

/// Returns the guest to whose frontend or backend `path` belongs, if any.
[[nodiscard]] std::optional<DomId> watched_device_owner(std::string_view path) noexcept;

}  // namespace vxs::store
