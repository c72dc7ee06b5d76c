// Who may write a store to etcd, and what it writes: a state machine without clock, network or
// processes. It is told the time and etcd's answers, and says what to do next.
//
// All of its safety comes from two rules:
// - Each transaction is done only if nobody else has changed the key `writer` since the last one.
// - A transaction whose outcome is unknown is sent again as it was, until the key shows the
// outcome.
#pragma once

#include <cassert>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "replication/copy/copier.hh"
#include "replication/copy/restore.hh"
#include "replication/etcd/etcd.hh"
#include "replication/writer/writer_key.hh"

namespace vxs::replication {

/// Of a clock that nobody sets and that goes on while the machine sleeps (CLOCK_BOOTTIME).
using Time = std::chrono::microseconds;

struct WriterOptions {
  enum class Role : std::uint8_t {
    kCopy,   ///< a host's own store goes to etcd; nobody takes it over
    kServe,  ///< a shared store: the writer serves it, and takes it over from one that is dead
    kPut,    ///< a journal becomes a shared store: begins, and resigns when all of it is in etcd
  };
  std::string store;  ///< its name in etcd
  std::string host;   ///< this host's name
  std::string id;     ///< of this run of the replicator, unlike any other's
  Role role = Role::kCopy;
  /// Another writer that has been silent for so long is taken for dead.
  Time ttl{};
  Time interval{};  ///< between two transactions when nothing changes
  /// Of this store's journal, which the copier reads, and which a takeover replaces (kServe).
  /// kCopy: empty if the journal is not copied; etcd has none then.
  std::string journal_dir;
  /// What the writer that made journal_dir put into etcd last; nothing: there was none.
  std::optional<WriterKey> last{};
  /// The newest that this host has seen, whoever wrote it, before this run.
  std::optional<WriterKey> seen{};
  Seq local_seq = 0;                              ///< of the state in journal_dir; 0: there is none
  std::optional<std::uint64_t> replaced_epoch{};  ///< kPut: of the store that may be there
  bool take_over = false;  ///< do not wait for a silent writer: somebody made sure that it is dead
};

/// What the daemon may do: answer what depends on records up to `seq`, and only before `until`.
struct Grant {
  Seq seq = 0;
  Time until{};
  friend bool operator==(const Grant&, const Grant&) = default;
};

// What to do next.
struct Wait {
  Time until{};         ///< wake() ends it earlier
  std::string trouble;  ///< not empty: why the journal cannot be copied
};
struct Commit {
  const Transaction* transaction;  ///< valid until the answer
};
/// The writer before was silent: run the fence command, then call fenced().
struct Fence {
  WriterKey silent;
};
/// The journal's files are in `<journal_dir>.new`: put them in place, then call installed().
struct Install {
  Restored restored;
};
/// This host is not the writer any more: end the daemon at once, then call stopped().
struct Stop {
  std::string why;
};
/// Nothing can be done without a person. `why` says what happened and what to do.
struct Refuse {
  std::string why;
};
/// After resign(): the next writer may begin.
struct End {};
using Action = std::variant<Wait, Read, Commit, Fence, Install, Stop, Refuse, End>;

class Writer {
 public:
  /// `env` has to live as long.
  Writer(store::Env& env, WriterOptions options);

  /// After the first next() each Action has to be carried out, and its outcome told, before the
  /// next one is asked for. `clock` is the time for people that goes into the key.
  [[nodiscard]] Action next(Time now, const std::string& clock);

  /// The answer to Read or Commit. `sent` is when it was sent, or earlier.
  void answer(Time sent, Time now, const tl::expected<Page, std::string>& page);
  void answer(Time sent, Time now, const Committed& committed);
  void fenced(Time now, bool ok);
  void installed();
  void stopped();

  /// The daemon has records that somebody waits for.
  void wake() noexcept { woken_ = true; }
  /// Other keys of this host go with the next transaction. REQUIRES: is_serving() and !has_more().
  void add(Batch more) {
    assert(is_serving() && !has_more());
    more_ = std::move(more);
  }
  /// What add() got is not in etcd yet.
  [[nodiscard]] bool has_more() const noexcept { return !more_.empty(); }
  /// The daemon has ended: copy the rest and leave the store to others.
  void resign() noexcept { resigning_ = true; }
  /// Instead, where etcd does not answer: the next action is End, and others wait for the TTL.
  void abandon() noexcept;

  /// This host is the writer, and its journal is complete: the daemon may run.
  [[nodiscard]] bool is_serving() const noexcept { return phase_ == Phase::kWriting; }
  [[nodiscard]] Grant grant() const;
  /// The last time at which etcd had all records of the journal; nothing: it is not copied.
  [[nodiscard]] std::optional<Time> complete_at() const noexcept { return complete_at_; }
  /// The newest that this host has seen: WriterOptions::seen of the next run.
  [[nodiscard]] const WriterKey& newest() const noexcept { return highest_; }
  /// Once is_serving(): what this writer put into etcd last. The next start on this directory needs
  /// it.
  [[nodiscard]] const WriterKey& key() const noexcept { return confirmed_; }

 private:
  enum class Phase : std::uint8_t {
    kLooking,     ///< at another's key
    kFencing,     ///< the silent writer
    kTaking,      ///< the key
    kRestoring,   ///< reading the journal
    kInstalling,  ///< the restored journal
    kListing,     ///< what etcd has of the journal
    kWriting,
    kLost,  ///< another one is the writer
    kRefusing,
    kEnded,
  };

  [[nodiscard]] Action copy(Time now, const std::string& clock);
  [[nodiscard]] Action write(const std::string& clock, std::optional<Batch> batch);
  void resolve(Time sent, Time now, const Page& page);
  void done(Time sent, std::int64_t revision);
  void pause(Time now);
  void enter();
  void check_restored();
  void consider(Time sent, Time now, const Page& page);
  [[nodiscard]] tl::expected<void, std::string> may_take(const std::optional<WriterKey>& key) const;
  void take();
  void refuse(std::string why);
  [[nodiscard]] WriterKey::State state() const noexcept;
  [[nodiscard]] Time next_beat() const noexcept { return confirmed_at_ + options_.interval; }

  store::Env& env_;
  const WriterOptions options_;
  const std::string key_name_, journal_;  ///< in etcd
  Phase phase_ = Phase::kLooking;
  bool resigning_ = false;
  std::string why_;  ///< kLost, kRefusing

  // Looking.
  std::int64_t revision_ = -1;      ///< of the key `writer`, as last seen or written; 0: no key
  std::optional<WriterKey> other_;  ///< the key, as last seen
  std::optional<WriterKey> last_;   ///< WriterOptions::last, while it is true
  bool is_own_ = false;             ///< etcd's journal was made of this directory
  bool take_over_;                  ///< WriterOptions::take_over, once
  WriterKey highest_;               ///< that this host has seen
  Time unchanged_since_{}, next_look_ = Time::min();
  bool was_blind_ = false;  ///< etcd did not answer the last time

  // The last transaction.
  Transaction transaction_;
  WriterKey written_;  ///< its key
  bool has_batch_ = false;
  std::optional<Time> first_sent_;
  enum class Doubt : std::uint8_t {
    kNone,  ///< its outcome is known
    kSend,  ///< it has to be sent, possibly again
    kRead,  ///< the key has to be read
  } doubt_ = Doubt::kNone;
  Time next_try_ = Time::min();
  Time pause_;  ///< before the try after the next error

  WriterKey confirmed_;  ///< of the last transaction that was done
  Time confirmed_at_{};  ///< when that one was sent
  Time next_pass_ = Time::min();
  bool has_all_records_ = false;  ///< the last transaction brings them
  std::optional<Time> complete_at_;
  bool woken_ = false;
  std::optional<Copier> copier_;  ///< nothing: the journal is not copied
  Batch more_;                    ///< of add()
  bool sends_more_ = false;       ///< the last transaction has it
  std::optional<Restore> restore_;
};

}  // namespace vxs::replication
