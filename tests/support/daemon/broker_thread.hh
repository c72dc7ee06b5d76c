// Serves a supervisor::Client with the real Broker, for tests that run a part of the daemon in
// their own process.
#pragma once

#include <poll.h>

#include <memory>
#include <thread>
#include <vector>

#include "daemon/supervisor/broker.hh"
#include "daemon/supervisor/client/client.hh"

namespace vxs::supervisor {

class BrokerThread {
 public:
  BrokerThread() {
    auto pair = Channel::make_pair().value();
    channel_ = Channel(std::move(pair.first));
    (void)channel_.send_now({.type = MessageType::kStart});
    InheritedState inherited;
    client_ = Client::adopt(pair.second.release(), inherited).value();
    thread_ = std::jthread([this] { serve(); });
  }

  [[nodiscard]] Client& client() const { return *client_; }

 private:
  void serve() {
    for (Broker broker;;) {
      std::vector<pollfd> watched{{channel_.fd(), POLLIN, 0}};
      broker.watch(watched);
      (void)::poll(watched.data(), watched.size(), -1);
      broker.update_processes();
      Message message;
      if (channel_.receive(message) == Channel::ReceiveResult::kClosed) return;
      if (message.type == MessageType::kRequest) broker.handle(Channel(std::move(message.fd)));
    }
  }

  Channel channel_;
  std::jthread thread_;
  std::unique_ptr<Client> client_;  // Destroyed first, which ends the thread.
};

}  // namespace vxs::supervisor
