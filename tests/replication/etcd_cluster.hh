// Real etcd servers on this machine, with their data in memory.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "replication/etcd/client.hh"
#include "tests/support/child_process.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {

class EtcdCluster {
 public:
  // Returns once it takes writes; throws std::runtime_error. `arguments` are for each member.
  explicit EtcdCluster(int members, std::vector<std::string> arguments = {});

  [[nodiscard]] const std::vector<std::string>& addresses() const { return addresses_; }
  [[nodiscard]] support::ChildProcess& member(std::size_t at) { return *processes_.at(at); }
  [[nodiscard]] std::string output(std::size_t member) const;
  // Starts a member again that was killed, with its data.
  void restart(std::size_t member);
  [[nodiscard]] std::unique_ptr<replication::Etcd> connect() const;
  // The same client, but a call is made again while etcd is late (replicate.hh).
  [[nodiscard]] std::unique_ptr<replication::Etcd> connect_patiently() const;
  // The member that leads; throws if there is none.
  [[nodiscard]] std::size_t leader() const;
  // Writes until no member takes more. REQUIRES: --quota-backend-bytes, a small one.
  void fill() const;
  // What docs/how-to/replication.md says to do then.
  void make_room() const;

 private:
  // What it prints.
  std::string etcdctl(std::vector<std::string> words) const;
  // The size of the largest member's database, in bytes; UINT64_MAX if a member does not answer.
  std::uint64_t largest_database() const;

  support::TempDir dir_;
  std::vector<std::string> addresses_;
  std::vector<support::Command> commands_;
  std::vector<std::unique_ptr<support::ChildProcess>> processes_;
};

// A port that nobody listens at, below those of outgoing connections; another one each time.
int free_port();

}  // namespace vxs::test
