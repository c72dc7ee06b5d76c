#include "tests/system/etcd/ha_host.hh"

#include <fmt/format.h>
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <utility>

#include "tests/support/contents.hh"
#include "tests/support/processes.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

// Returns `root` and all of its descendants, in breadth-first order.
std::vector<pid_t> process_tree(pid_t root) {
  std::vector<pid_t> pids{root};
  for (std::size_t i = 0; i < pids.size(); ++i) {
    for (const pid_t child : support::children_of(pids[i])) pids.push_back(child);
  }
  return pids;
}

}  // namespace

HaHost::HaHost(const EtcdCluster& etcd, std::string name, std::vector<std::string> arguments,
               const std::function<void(const HaHost&)>& prepare)
    : name_(std::move(name)), arguments_(std::move(arguments)), dir_("/dev/shm") {
  for (const std::string& member : etcd.addresses()) {
    proxies_.push_back(std::make_unique<TcpProxy>(member));
  }
  std::filesystem::create_directory(state_dir());
  if (prepare) prepare(*this);
  start();
}

HaHost::~HaHost() { kill_all(); }

std::string HaHost::member(const std::string& name) {
  static std::map<std::string, int> ports;
  if (!ports.contains(name)) ports[name] = free_port();
  return name + "=127.0.0.1:" + std::to_string(ports[name]);
}

std::string HaHost::log() const { return support::contents(dir_.path() + "/log"); }

void HaHost::start() {
  std::vector<std::string> etcd;
  etcd.reserve(proxies_.size());
  for (const auto& proxy : proxies_) etcd.push_back(proxy->address());
  std::vector<std::string> args{"serve", "--run-dir", run_dir(), "--state-dir", state_dir()};
  if (std::ranges::count(arguments_, "--ttl") == 0) {
    args.insert(args.end(), {"--ttl", "1s"});
  }
  if (std::ranges::count(arguments_, "--members") == 0) {
    args.insert(args.end(), {"--members", member("a"), member("b"), member("c")});
  }
  args.insert(args.end(), arguments_.begin(), arguments_.end());
  for (auto arg = std::ranges::find(args, "--members") + 1;
       arg != args.end() && !arg->starts_with("--"); ++arg) {
    *arg = route(*arg);
  }
  replicator_.emplace(start_replicate(etcd, name_, args, dir_.path() + "/log"));
}

std::string HaHost::route(const std::string& member) {
  const std::string name = member.substr(0, member.find('='));
  const auto port_of = [](const std::string& address) {
    return address.substr(address.rfind(':') + 1);
  };
  Route& route = routes_[name];
  if (!route.proxy && name == name_) {
    route.port = std::to_string(free_port());
    route.proxy = std::make_unique<TcpProxy>(":" + route.port, std::chrono::milliseconds(0),
                                             std::stoi(port_of(member)));
  } else if (!route.proxy) {
    route.proxy = std::make_unique<TcpProxy>(member);
    route.port = port_of(route.proxy->address());
  }
  return name + "=127.0.0.1:" + route.port;
}

void HaHost::kill_all() {
  signal_all(SIGKILL);
  replicator_->kill9();
}

void HaHost::signal_all(int signal_number) const {
  for (const pid_t pid : process_tree(replicator_->pid())) kill(pid, signal_number);
}

pid_t HaHost::daemon_pid() const {
  const auto pids = process_tree(replicator_->pid());
  return pids.size() < 2 ? 0 : support::daemon_of(pids[1]);
}

void HaHost::partition() {
  for (const auto& proxy : proxies_) proxy->pause();
  for (const auto& [name, route] : routes_) route.proxy->pause();
}

void HaHost::heal_partition() {
  for (const auto& proxy : proxies_) proxy->resume();
  for (const auto& [name, route] : routes_) route.proxy->resume();
}

}  // namespace vxs::test
