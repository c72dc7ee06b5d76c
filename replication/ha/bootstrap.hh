// Creates an HA store from a journal directory, and releases its key once the journal is uploaded.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>

#include "replication/ha/journal_upload.hh"
#include "replication/pool/key_poller.hh"
#include "replication/pool/replicator.hh"

namespace vxs::replication {

class Bootstrap final : public Replicator {
 public:
  /// `seq` is the journal's last sequence number. An existing store is overwritten only if it has
  /// the term `replace_term` and is not being served. `env` must outlive this object.
  Bootstrap(Env& env, ReplicatorOptions replicator, Seq seq,
            std::optional<std::uint64_t> replace_term = {});

  [[nodiscard]] bool is_active() const noexcept override {
    return std::holds_alternative<JournalUpload>(phase_);
  }

 private:
  [[nodiscard]] Action step(Time now) override;
  void on_read(Time sent_at, Time now, const Result<Page>& page) override;
  void on_committed(const Committed& committed) override;
  void on_guard_failed(const std::string& reason) override;
  [[nodiscard]] Result<void> try_to_acquire(const KeyPoller& poller);

  Env& env_;
  const Seq seq_;
  const std::optional<std::uint64_t> replace_term_;
  std::variant<KeyPoller, JournalUpload> phase_;
};

}  // namespace vxs::replication
