#include "daemon/checkpoint/checkpointer.hh"

#include <pthread.h>

#include <cassert>
#include <cerrno>
#include <new>
#include <string>
#include <system_error>
#include <utility>

#include "daemon/process/signals.hh"

namespace vxs::daemon {

Checkpointer::Checkpointer(Env& env, std::string directory, Hooks hooks)
    : env_(env), directory_(std::move(directory)), hooks_(std::move(hooks)) {}

Checkpointer::~Checkpointer() { join(); }

void Checkpointer::join() {
  decide(Decision::kDiscard);
  if (thread_.joinable()) thread_.join();
}

void Checkpointer::start(store::CheckpointMeta meta, const store::Tree& tree,
                         const store::SystemState& system) {
  assert(!busy());
  join();
  snapshot_ = tree;
  system_ = system;
  seq_ = meta.seq;
  decision_ = Decision::kPending;
  const process::ScopedSignalBlock blocked;
  try {
    thread_ = std::thread([this, meta = std::move(meta)] {
      (void)pthread_setname_np(pthread_self(), "vxs-checkpoint");
      result_ = try_write(meta);
      hooks_.post([this] { on_finished(seq_, result_); });
    });
  } catch (const std::system_error& error) {
    on_finished(seq_, io_error(std::string("cannot start a thread: ") + error.what(), EAGAIN));
  }
}

void Checkpointer::on_finished(Seq seq, const Result<void>& result) {
  snapshot_.reset();
  system_ = {};
  backoff_until_us_ = 0;
  if (!result) back_off();
  hooks_.done(seq, result);
}

/// Like write(), but converts std::bad_alloc to ENOMEM, because an exception that escapes from the
/// thread would terminate the daemon.
Result<void> Checkpointer::try_write(const store::CheckpointMeta& meta) {
  try {
    return write(meta);
  } catch (const std::bad_alloc&) {
  }
  try {
    store::discard_checkpoint(env_, directory_, meta.seq);
  } catch (const std::bad_alloc&) {  // the next start-up removes the partial file
  }
  return io_error("out of memory", ENOMEM);
}

Result<void> Checkpointer::write(const store::CheckpointMeta& meta) {
  auto prepared = store::prepare_checkpoint(env_, directory_, meta, *snapshot_, system_);
  if (!prepared) return prepared;
  std::unique_lock lock(mutex_);
  decided_.wait(lock, [this] { return decision_ != Decision::kPending; });
  if (decision_ == Decision::kPublish) {
    lock.unlock();
    return store::publish_checkpoint(env_, directory_, meta.seq);
  }
  store::discard_checkpoint(env_, directory_, meta.seq);
  return io_error("superseded by a newer checkpoint", ECANCELED);
}

void Checkpointer::decide(Decision decision) {
  const std::lock_guard lock(mutex_);
  if (decision_ != Decision::kPending) return;
  decision_ = decision;
  decided_.notify_all();
}

void Checkpointer::set_durable_seq(Seq durable) {
  if (busy() && durable >= seq_) decide(Decision::kPublish);
}

Result<void> Checkpointer::write_now(const store::CheckpointMeta& meta, const store::Tree& tree,
                                     const store::SystemState& system) {
  join();
  return store::write_checkpoint(env_, directory_, meta, tree, system);
}

}  // namespace vxs::daemon
