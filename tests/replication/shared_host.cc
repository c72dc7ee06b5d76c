#include "tests/replication/shared_host.hh"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <utility>

#include "tests/replication/replicate.hh"
#include "tests/support/contents.hh"

namespace vxs::test {
namespace {

// Returns `root` and all of its descendants, in breadth-first order.
std::vector<pid_t> family(pid_t first) {
  std::vector<pid_t> all{first};
  for (std::size_t i = 0; i < all.size(); ++i) {
    const std::string pid = std::to_string(all[i]);
    std::ifstream children("/proc/" + pid + "/task/" + pid + "/children");
    for (pid_t child = 0; children >> child;) all.push_back(child);
  }
  return all;
}

}  // namespace

SharedHost::SharedHost(const EtcdCluster& etcd, std::string name,
                       std::vector<std::string> arguments,
                       const std::function<void(const SharedHost&)>& prepare)
    : name_(std::move(name)), arguments_(std::move(arguments)), dir_("/dev/shm") {
  for (const std::string& member : etcd.addresses()) {
    wires_.push_back(std::make_unique<TcpProxy>(member));
  }
  std::filesystem::create_directory(state_dir());
  if (prepare) prepare(*this);
  start();
}

SharedHost::~SharedHost() { kill_all(); }

std::string SharedHost::log() const { return support::contents(dir_.path() + "/log"); }

void SharedHost::start() {
  std::vector<std::string> etcd;
  for (const auto& wire : wires_) etcd.push_back(wire->address());
  std::vector<std::string> words{"serve", "--run-dir", run_dir(), "--state-dir", state_dir()};
  if (std::ranges::count(arguments_, "--ttl-ms") == 0) {
    words.insert(words.end(), {"--ttl-ms", "1000"});
  }
  words.insert(words.end(), arguments_.begin(), arguments_.end());
  replicator_.emplace(start_replicate(etcd, name_, words, dir_.path() + "/log"));
}

void SharedHost::kill_all() {
  signal_all(SIGKILL);
  replicator_->kill9();
}

void SharedHost::signal_all(int number) const {
  for (const pid_t each : family(replicator_->pid())) kill(each, number);
}

pid_t SharedHost::daemon() const {
  const auto all = family(replicator_->pid());
  return all.size() < 3 ? 0 : all[2];
}

void SharedHost::cut_off() {
  for (const auto& wire : wires_) wire->cut();
}

void SharedHost::connect() {
  for (const auto& wire : wires_) wire->mend();
}

}  // namespace vxs::test
