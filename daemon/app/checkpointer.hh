// Writes checkpoints on a thread of their own, one at a time, from a snapshot that the main thread
// pins meanwhile (docs/architecture.md, "Checkpoints and recovery").
//
// A checkpoint is taken at the journal's last Seq, because only there the tree and the state beside
// it belong together. The records up to that Seq may not be safe yet, so the file gets its final
// name when they are.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "store/env.hh"
#include "store/journal/checkpoint.hh"
#include "store/tree.hh"

namespace vxs::daemon {

/// Main thread.
class Checkpointer {
 public:
  struct Hooks {
    std::function<void(std::function<void()>)> post;  ///< runs a task on the main thread
    /// Main thread: a checkpoint is complete, or could not be written.
    std::function<void(Seq seq, const store::IoResult<void>& result)> done;
    std::function<std::int64_t()> now_us;  ///< monotonic
  };
  /// The pause after a checkpoint that could not be written, because each attempt costs a thread
  /// and a line in the log. Also the pause after a daemon that died while it wrote one: if that
  /// killed it, clients are served meanwhile, and a live update can bring a better program.
  static constexpr std::int64_t kRestUs = 10'000'000;

  Checkpointer(store::Env& env, store::CheckpointPlace place, Hooks hooks);
  ~Checkpointer();
  Checkpointer(const Checkpointer&) = delete;
  Checkpointer& operator=(const Checkpointer&) = delete;

  [[nodiscard]] bool busy() const noexcept { return snapshot_.has_value(); }
  /// True for a while after one failed, and after rest(): do not start() another.
  [[nodiscard]] bool resting() const { return hooks_.now_us() < rests_until_us_; }
  void rest() { rests_until_us_ = hooks_.now_us() + kRestUs; }
  /// Begins one of `tree`, the head, and the state beside it: both as after the journal's last
  /// record, meta.seq. Where no thread can be had, done() says EAGAIN, and ENOMEM where the thread
  /// has no memory. REQUIRES !busy().
  void start(store::CheckpointMeta meta, const store::Tree& tree, const store::SystemState& system);
  /// Everything up to `safe` is safe.
  void progressed(Seq safe);
  /// Writes one now, on the calling thread, after a running one has ended (dropped if it still
  /// waits to become safe). The caller sees to it that meta.seq is the journal's last Seq, and
  /// safe.
  [[nodiscard]] store::IoResult<void> write_now(const store::CheckpointMeta& meta,
                                                const store::Tree& tree,
                                                const store::SystemState& system);

 private:
  enum class Verdict : std::uint8_t { kOpen, kPublish, kDrop };

  [[nodiscard]] store::IoResult<void> write(const store::CheckpointMeta& meta);
  [[nodiscard]] store::IoResult<void> try_to_write(const store::CheckpointMeta& meta);
  void ended(Seq seq, const store::IoResult<void>& result);
  void decide(Verdict verdict);
  void join();

  store::Env& env_;
  const store::CheckpointPlace place_;
  Hooks hooks_;
  std::optional<store::Tree> snapshot_;  ///< with system_: read by the thread while there is one
  store::SystemState system_;
  store::IoResult<void> outcome_;  ///< the thread's, until it posts that
  Seq seq_ = 0;
  std::int64_t rests_until_us_ = 0;
  std::mutex mutex_;
  std::condition_variable decided_;
  Verdict verdict_ = Verdict::kOpen;
  std::thread thread_;
};

}  // namespace vxs::daemon
