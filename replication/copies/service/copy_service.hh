// The part of `agent` that shares this host's history and keeps the copies of other hosts'
// histories.
#pragma once

#include <atomic>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "replication/copies/copy_set.hh"
#include "replication/copies/own_history.hh"
#include "replication/copies/service/query_socket.hh"
#include "replication/grpc/tunnel.hh"

namespace vxs::replication {

/// Runs on its own threads, with its own etcd client. Each task is retried after a failure, which
/// survey() reports. The public functions are thread-safe.
class CopyService {
 public:
  struct Settings {
    std::string name;  ///< of this machine
    ClientOptions etcd;
    std::string config_file;  ///< is read again when it changes
    std::string ha_state_dir;
  };

  CopyService(Settings settings, const config::Config& config);
  ~CopyService();
  CopyService(const CopyService&) = delete;
  CopyService& operator=(const CopyService&) = delete;

  /// Returns the result of the last survey.
  [[nodiscard]] CopySurvey survey() const;
  /// Waits for the first attempt to read etcd.
  void wait_for_etcd(std::chrono::milliseconds timeout) const;
  /// Returns false until etcd has been read.
  [[nodiscard]] bool is_witness() const;
  /// Waits until each reachable history server has this host's changes so far, or until `stop`.
  void wait_for_servers(const std::stop_token& stop);

 private:
  using Clock = std::chrono::steady_clock;
  using Task = Result<void> (CopyService::*)();
  struct State {
    config::Config config;
    Result<CopyPolicy> policy;
    bool is_policy_current = false;  ///< the last read succeeded
    CopySurvey survey{};
    std::optional<std::uint64_t> etcd_growth{};  ///< the disk space that etcd may still need
    std::vector<std::string> local_hosts{};
    std::map<std::size_t, std::string> errors{};  ///< by task
    Tunnels* tunnels = nullptr;
  };
  /// Returns a copy of one part of the state.
  template <typename Value>
  [[nodiscard]] Value get(Value State::*member) const {
    const std::scoped_lock lock(mutex_);
    return state_.*member;
  }
  template <typename Value>
  void set(Value State::*member, std::type_identity_t<Value> value) {
    const std::scoped_lock lock(mutex_);
    state_.*member = std::move(value);
  }

  void repeat(std::size_t number, Task task);
  // The tasks have separate threads, so that a hung disk or history server cannot delay a removal.
  Result<void> read_policy();
  Result<void> survey_servers();
  Result<void> plan_copies();
  Result<void> answer_queries();

  bool apply_removals(const CopyPolicy& policy);
  void reload_config();
  [[nodiscard]] std::set<std::string> known_hosts() const;
  Result<Upstream> open(const Member& peer, const std::string& request,
                        const std::stop_token& stop) const;
  Result<Upstream> serve(std::string_view request);
  Result<Upstream> serve_fetch(const std::string& host);
  Result<std::string> search_copies(const std::string& vm);
  std::string list_removed(const CopyPolicy& policy);
  Result<std::string> answer(client::CopyPacket request, const std::string& argument,
                             const QueryProgress& progress);

  const Settings settings_;
  const client::CopyPaths paths_;
  mutable std::mutex mutex_;  ///< guards `state_`
  State state_;
  mutable std::condition_variable_any started_;
  std::stop_source stop_;
  std::unique_ptr<Etcd> etcd_;            ///< for read_policy()
  std::vector<Member> admitted_;          ///< for read_policy(): the machines that may fetch
  config::ConfigFiles last_files_;        ///< for reload_config()
  Clock::time_point next_etcd_check_{};   ///< for survey_servers()
  std::atomic<int> serving_workers_ = 0;  ///< the workers that serve other machines
  OwnHistory own_;
  CopySet copies_;
  std::unique_ptr<Tunnels> tunnels_;
  std::vector<std::jthread> threads_;
};

/// Queries the history servers once, for a command. Fails without etcd or valid credentials.
[[nodiscard]] Result<CopySurvey> survey_copies(Etcd& etcd, const std::string& host,
                                               const ClientOptions& credentials,
                                               const std::set<std::string>& skipped = {});

}  // namespace vxs::replication
