// A test host that can serve an HA store. It runs a replicator with private directories, and
// reaches etcd and the other hosts through TcpProxy objects so that tests can partition it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/temp_dir.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/tcp_proxy.hh"

namespace vxs::test {

class HaHost {
 public:
  // Adds the host to the pool, calls `prepare`, if given, and then starts the replicator.
  // `arguments` are additional options for `serve`.
  HaHost(const EtcdCluster& etcd, std::string name, std::vector<std::string> arguments = {},
         const std::function<void(const HaHost&)>& prepare = {});
  ~HaHost();

  [[nodiscard]] const std::string& name() const { return name_; }
  [[nodiscard]] std::string socket() const { return dir_.path() + "/run/socket"; }
  [[nodiscard]] std::string run_dir() const { return dir_.path() + "/run"; }
  [[nodiscard]] std::string state_dir() const { return dir_.path() + "/state"; }
  [[nodiscard]] std::string log() const;
  [[nodiscard]] support::ChildProcess& replicator() { return *replicator_; }

  // Starts the replicator, killing the previous one if it is still running.
  void start();
  // Sends SIGKILL to the replicator, the supervisor and the daemon.
  void kill_all();
  // Sends a signal to the replicator, the supervisor and the daemon.
  void signal_all(int signal_number) const;
  // Returns the pid of the daemon, or 0 if it is not running.
  [[nodiscard]] pid_t daemon_pid() const;
  // Blocks all traffic to and from etcd and the other hosts until heal_partition() is called.
  void partition();
  void heal_partition();

 private:
  const std::string name_;
  const std::vector<std::string> arguments_;
  support::TempDir dir_;
  std::vector<std::unique_ptr<TcpProxy>> proxies_;
  const std::string listen_ = "127.0.0.1:" + std::to_string(free_port());
  TcpProxy incoming_{listen_};  // The other hosts reach this one through it.
  bool is_partitioned_ = false;
  std::optional<support::ChildProcess> replicator_;
};

}  // namespace vxs::test
