#include "daemon/app/checkpointer.hh"

#include <pthread.h>

#include <cassert>
#include <cerrno>
#include <new>
#include <string>
#include <system_error>
#include <utility>

#include "daemon/host/process/signals.hh"

namespace vxs::daemon {

Checkpointer::Checkpointer(store::Env& env, store::CheckpointPlace place, Hooks hooks)
    : env_(env), place_(std::move(place)), hooks_(std::move(hooks)) {}

Checkpointer::~Checkpointer() { join(); }

void Checkpointer::join() {
  decide(Verdict::kDrop);
  if (thread_.joinable()) thread_.join();
}

void Checkpointer::start(store::CheckpointMeta meta, const store::Tree& tree,
                         const store::SystemState& system) {
  assert(!busy());
  join();
  snapshot_ = tree;
  system_ = system;
  seq_ = meta.seq;
  verdict_ = Verdict::kOpen;
  const process::SignalsBlocked blocked;
  try {
    thread_ = std::thread([this, meta = std::move(meta)] {
      (void)pthread_setname_np(pthread_self(), "vxs-checkpoint");
      outcome_ = try_to_write(meta);
      hooks_.post([this] { ended(seq_, outcome_); });
    });
  } catch (const std::system_error& error) {
    ended(seq_, tl::unexpected(
                    store::IoError{EAGAIN, std::string("cannot start a thread: ") + error.what()}));
  }
}

void Checkpointer::ended(Seq seq, const store::IoResult<void>& result) {
  snapshot_.reset();
  system_ = {};
  rests_until_us_ = 0;
  if (!result) rest();
  hooks_.done(seq, result);
}

/// What a thread throws ends the daemon.
store::IoResult<void> Checkpointer::try_to_write(const store::CheckpointMeta& meta) {
  try {
    return write(meta);
  } catch (const std::bad_alloc&) {
  }
  try {
    store::drop_checkpoint(env_, place_, meta.seq);
  } catch (const std::bad_alloc&) {  // the next start removes it
  }
  return tl::unexpected(store::IoError{ENOMEM, "out of memory"});
}

store::IoResult<void> Checkpointer::write(const store::CheckpointMeta& meta) {
  auto prepared = store::prepare_checkpoint(env_, place_, meta, *snapshot_, system_);
  if (!prepared) return prepared;
  std::unique_lock lock(mutex_);
  decided_.wait(lock, [this] { return verdict_ != Verdict::kOpen; });
  if (verdict_ == Verdict::kPublish) {
    lock.unlock();
    return store::publish_checkpoint(env_, place_, meta.seq);
  }
  store::drop_checkpoint(env_, place_, meta.seq);
  return tl::unexpected(store::IoError{ECANCELED, "superseded by a newer checkpoint"});
}

void Checkpointer::decide(Verdict verdict) {
  const std::lock_guard lock(mutex_);
  if (verdict_ != Verdict::kOpen) return;
  verdict_ = verdict;
  decided_.notify_all();
}

void Checkpointer::progressed(Seq safe) {
  if (busy() && safe >= seq_) decide(Verdict::kPublish);
}

store::IoResult<void> Checkpointer::write_now(const store::CheckpointMeta& meta,
                                              const store::Tree& tree,
                                              const store::SystemState& system) {
  join();
  return store::write_checkpoint(env_, place_, meta, tree, system);
}

}  // namespace vxs::daemon
