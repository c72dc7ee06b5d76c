#include "tests/replication/load.hh"

#include <fmt/format.h>

#include <chrono>

#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

constexpr int kKeys = 5;
// How long a client waits for a hung host before it picks a host again.
constexpr std::chrono::milliseconds kPatience{200};

support::Frame ask(support::WireClient& client, std::uint32_t type, const std::string& payload) {
  client.send({.type = type, .req_id = 1, .tx_id = 0, .payload = payload});
  return client.reply(kPatience);
}

}  // namespace

std::int64_t steady_ns() {
  return std::chrono::steady_clock::now().time_since_epoch() / std::chrono::nanoseconds(1);
}

Load::Load(std::vector<std::string> sockets, int clients)
    : sockets_(std::move(sockets)), histories_(static_cast<std::size_t>(clients)) {
  for (int i = 0; i < clients; ++i) threads_.emplace_back([this, i] { run(i); });
}

std::vector<Operation> Load::stop() {
  ends_ = true;
  for (std::thread& thread : threads_) {
    if (thread.joinable()) thread.join();
  }
  std::vector<Operation> all;
  for (const auto& history : histories_) all.insert(all.end(), history.begin(), history.end());
  return all;
}

void Load::run(int number) {
  std::mt19937 random(static_cast<std::uint32_t>(number));
  while (!ends_) {
    try {
      talk(sockets_.at(random() % sockets_.size()), random,
           histories_.at(static_cast<std::size_t>(number)));
    } catch (const support::WireError&) {  // this host is not, or is no longer, the leader
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
  }
}

void Load::talk(const std::string& socket, std::mt19937& random, std::vector<Operation>& history) {
  support::WireClient client(socket);
  for (int i = 0; i < 200 && !ends_; ++i) {
    Operation each{.key = static_cast<int>(random() % kKeys), .is_write = random() % 2 == 0};
    const std::string path = fmt::format("/k{}", each.key);
    each.begin = steady_ns();
    if (each.is_write) {
      each.value = ++next_value_;
      history.push_back(each);  // the write may take effect even if no reply arrives
      const auto reply =
          ask(client, support::kWrite, support::zstrings({path}) + std::to_string(each.value));
      if (reply.is_error()) throw support::WireError(reply.error());
      history.back().end = steady_ns();
      std::int64_t newest = newest_write_;
      while (newest < each.begin && !newest_write_.compare_exchange_weak(newest, each.begin)) {
      }
    } else {
      const auto reply = ask(client, support::kRead, support::zstrings({path}));
      if (reply.is_error() && reply.error() != "ENOENT") throw support::WireError(reply.error());
      each.value = reply.is_error() ? 0 : std::stoull(reply.payload);
      each.end = steady_ns();
      history.push_back(each);
    }
  }
}

}  // namespace vxs::test
