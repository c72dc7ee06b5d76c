// This member's repository of the HA store's history, as a source and as a follower.
#pragma once

#include <mutex>
#include <stop_token>
#include <string>

#include "replication/app/options.hh"
#include "replication/copies/copies.hh"
#include "replication/grpc/tunnel.hh"
#include "replication/leader/history_reports.hh"

namespace vxs::replication {

/// serve() may be called on any thread, and the other methods on one. They block until their worker
/// has finished or `stop` is requested.
class HaCopy {
 public:
  /// `config` is that of the store's daemon.
  explicit HaCopy(config::Config config);

  [[nodiscard]] const config::Config& config() const noexcept { return config_; }
  [[nodiscard]] bool has_earlier_copies() const;
  /// Implements TunnelOptions::serve_history.
  [[nodiscard]] Result<Upstream> serve(const std::string& request) const;

  /// Declares that this host's daemon writes the repository, and has published the records up to
  /// `history_seq`. The store was at `seq` at the given time.
  void set_written(Seq history_seq, Seq seq, HistoryAgeMeter::Clock::time_point time);
  /// Updates `seq`, `last_missing` and the added rules, if the repository has changed.
  [[nodiscard]] Result<void> describe(HistoryReport& report, const std::stop_token& stop);
  /// Makes the repository a copy of the one on `source`. Returns false if another call has more to
  /// fetch. The daemon must not be writing it.
  [[nodiscard]] Result<bool> fetch(Tunnels& tunnels, const Member& source,
                                   const std::stop_token& stop);

  [[nodiscard]] bool is_maintenance_due() const { return needs_maintenance(options_); }
  /// Deletes the epochs that have expired or hold a value matching `rules`. The earlier copies also
  /// get the repository's own rules. The daemon must not be writing it.
  [[nodiscard]] Result<void> maintain(const client::RuleSet& rules,
                                      const std::stop_token& stop) const;

 private:
  const config::Config config_;
  CopyOptions options_;
  std::string described_stamp_;
  mutable std::mutex mutex_;  ///< for `age_`
  HistoryAgeMeter age_;
};

}  // namespace vxs::replication
