// This member's repository of the HA store's history, as a source and as a follower.
#pragma once

#include <mutex>
#include <stop_token>
#include <string>

#include "replication/copies/copies.hh"
#include "replication/grpc/tunnel.hh"
#include "replication/ha/history_sharer.hh"

namespace vxs::replication {

/// serve() may be called on any thread, and the other methods on one.
class HaCopy final : public HaRepository {
 public:
  /// `config` is that of the store's daemon.
  explicit HaCopy(config::Config config);

  [[nodiscard]] const config::Config& config() const noexcept { return config_; }
  /// Call it before fetch(). The tunnels start later than this object, because they call serve().
  void set_tunnels(Tunnels& tunnels) { tunnels_ = &tunnels; }
  /// Implements TunnelOptions::serve_history.
  [[nodiscard]] Result<Upstream> serve(const std::string& request) const;

  [[nodiscard]] bool has_earlier_copies() const override;
  void set_written(Seq history_seq, Seq seq, HistoryAgeMeter::Clock::time_point time) override;
  Result<void> describe(HistoryReport& report, const std::stop_token& stop) override;
  Result<bool> fetch(const Member& source, const std::stop_token& stop) override;
  [[nodiscard]] bool is_maintenance_due() const override { return needs_maintenance(options_); }
  Result<void> maintain(const client::RuleSet& rules, const std::stop_token& stop) override;

 private:
  const config::Config config_;
  CopyOptions options_;
  Tunnels* tunnels_ = nullptr;
  std::string described_stamp_;
  mutable std::mutex mutex_;  ///< for `age_`
  HistoryAgeMeter age_;
};

}  // namespace vxs::replication
