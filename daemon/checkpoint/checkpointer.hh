// Writes checkpoints on a background thread, one at a time, from a tree snapshot that the main
// thread holds until the write ends (docs/explanation/architecture.md, "Checkpoints and recovery").
//
// A checkpoint is always taken at the journal's last sequence number, because that is the only
// point at which the tree and the SystemState are consistent with each other. The records up to
// that point may not be durable yet, so the file is renamed to its final name only once they are.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

/// Main thread only.
class Checkpointer {
 public:
  struct Hooks {
    std::function<void(std::function<void()>)> post;  ///< runs a task on the main thread
    /// Called on the main thread when a checkpoint has been written or has failed.
    std::function<void(Seq seq, const Result<void>& result)> done;
    std::function<std::int64_t()> now_us;  ///< monotonic time
  };
  /// Delay before the next checkpoint after a failure, because each attempt costs a thread and a
  /// log line. It also applies after the previous daemon crashed while writing a checkpoint: if the
  /// checkpoint caused the crash, the delay lets the daemon serve clients and accept a live update
  /// to a fixed binary.
  static constexpr std::int64_t kBackoffUs = 10'000'000;

  Checkpointer(Env& env, std::string directory, Hooks hooks);
  ~Checkpointer();
  Checkpointer(const Checkpointer&) = delete;
  Checkpointer& operator=(const Checkpointer&) = delete;

  [[nodiscard]] bool busy() const noexcept { return snapshot_.has_value(); }
  /// True for kBackoffUs after a failure or a call to back_off(). Do not call start() meanwhile.
  [[nodiscard]] bool backing_off() const { return hooks_.now_us() < backoff_until_us_; }
  void back_off() { backoff_until_us_ = hooks_.now_us() + kBackoffUs; }
  /// Starts writing a checkpoint of `tree` and `system`, which must both reflect the journal's last
  /// record, meta.seq. Hooks::done receives EAGAIN if the thread cannot be created and ENOMEM if it
  /// runs out of memory. REQUIRES: !busy().
  void start(store::CheckpointMeta meta, const store::Tree& tree, const store::SystemState& system);
  /// Reports that all records up to `durable` are durable, so that a checkpoint waiting for them
  /// can be published.
  void set_durable_seq(Seq durable);
  /// Writes a checkpoint synchronously. First waits for any background checkpoint, which is
  /// discarded if its records have not been reported durable yet. REQUIRES: meta.seq is the
  /// journal's last sequence number and is durable.
  [[nodiscard]] Result<void> write_now(const store::CheckpointMeta& meta, const store::Tree& tree,
                                       const store::SystemState& system);

 private:
  enum class Decision : std::uint8_t { kPending, kPublish, kDiscard };

  [[nodiscard]] Result<void> write(const store::CheckpointMeta& meta);
  [[nodiscard]] Result<void> try_write(const store::CheckpointMeta& meta);
  void on_finished(Seq seq, const Result<void>& result);
  /// Tells the writer thread whether to publish or discard its checkpoint. Only the first decision
  /// counts.
  void decide(Decision decision);
  void join();

  Env& env_;
  const std::string directory_;
  Hooks hooks_;
  std::optional<store::Tree> snapshot_;  ///< the writer thread reads this and system_
  store::SystemState system_;
  Result<void> result_;  ///< owned by the writer thread until it posts its completion
  Seq seq_ = 0;
  std::int64_t backoff_until_us_ = 0;
  std::mutex mutex_;
  std::condition_variable decided_;
  Decision decision_ = Decision::kPending;
  std::thread thread_;
};

}  // namespace vxs::daemon
