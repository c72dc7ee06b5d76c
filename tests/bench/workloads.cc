#include "tests/bench/workloads.hh"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <thread>

#include "tests/bench/error.hh"
#include "tests/bench/script_shell.hh"

namespace vxs::bench {

namespace {

// A client that has one request outstanding at a time.
struct LoopClient {
  std::shared_ptr<Client> connection;
  std::string directory;  // Contains the client's own nodes.
  unsigned number = 0;
  unsigned completed = 0;         // Operations so far.
  std::vector<Frame> requests{};  // The current operation.
  std::size_t step = 0;
  std::uint32_t transaction = 0;
};

// Returns the requests of the client's next operation.
using Script = std::vector<Frame> (*)(const LoopClient&);

constexpr const char* kSiblings = "/local/domain/0/siblings";
constexpr const char* kFanOutPath = "/fan/out/node";

std::vector<Frame> read_script(const LoopClient& client) {
  return {read_request(client.directory + "/r1")};
}

std::vector<Frame> write_script(const LoopClient& client) {
  return {write_request(client.directory + "/w1", fresh_value())};
}

// Returns a transaction with three READs, followed by change(1) to change(3).
std::vector<Frame> make_transaction(const LoopClient& client,
                                    const std::function<Frame(int)>& change) {
  std::vector<Frame> requests{request(support::kTransactionStart, {""})};
  for (const char* name : {"/r1", "/r2", "/r3"}) {
    requests.push_back(read_request(client.directory + name));
  }
  for (int i = 1; i <= 3; ++i) requests.push_back(change(i));
  requests.push_back(request(support::kTransactionEnd, {"T"}));
  return requests;
}

std::vector<Frame> transaction_script(const LoopClient& client) {
  return make_transaction(client, [&](int i) {
    return write_request(fmt::format("{}/w{}", client.directory, i), fresh_value());
  });
}

// All clients create and remove nodes in the same directory.
std::vector<Frame> siblings_script(const LoopClient& client) {
  return make_transaction(client, [&](int i) {
    const std::string path = fmt::format("{}/{}-{}", kSiblings, client.number, i);
    return client.completed % 2 == 0 ? write_request(path, fresh_value())
                                     : request(support::kRm, {path});
  });
}

// Serves the clients in turn, so that the daemon has a request from each of them.
unsigned run_closed_loop(std::vector<LoopClient>& clients, Script script, unsigned operations) {
  unsigned retries = 0;
  std::deque<LoopClient*> waiting;
  const auto send = [&](LoopClient& client) {
    client.connection->send(client.requests[client.step],
                            client.step == 0 ? 0 : client.transaction);
    waiting.push_back(&client);
  };
  const auto begin_operation = [&](LoopClient& client) {
    if (operations == 0) return;
    --operations;
    client.requests = script(client);
    client.step = 0;
    send(client);
  };
  for (LoopClient& client : clients) begin_operation(client);
  for (; !waiting.empty(); waiting.pop_front()) {
    LoopClient& client = *waiting.front();
    const Frame reply = client.connection->receive_reply();
    if (reply.type == support::kTransactionStart) {
      client.transaction = static_cast<std::uint32_t>(std::stoul(reply.payload));
    }
    if (reply.error() == "EAGAIN") {
      ++retries;
      client.step = 0;
      send(client);
    } else if (reply.type != client.requests[client.step].type) {
      throw BenchError(fmt::format("request failed: {}", reply.payload.c_str()));
    } else if (++client.step < client.requests.size()) {
      send(client);
    } else {
      ++client.completed;
      begin_operation(client);
    }
  }
  return retries;
}

Load closed_loop(std::vector<LoopClient> clients, Script script) {
  return [clients = std::move(clients), script](unsigned operations) mutable {
    return run_closed_loop(clients, script, operations);
  };
}

Load socket_loop(Host& host, unsigned count, Script script) {
  host.toolstack().call(request(support::kMkdir, {kSiblings}));
  std::vector<LoopClient> clients;
  for (unsigned number = 0; number < count; ++number) {
    clients.push_back({std::make_shared<Client>(host.server().socket_path()),
                       create_backend(host.toolstack(), number), number});
  }
  return closed_loop(std::move(clients), script);
}

Load ring_loop(Host& host, unsigned count, Script script) {
  host.populate(count);
  std::vector<LoopClient> clients;
  for (auto& [domid, guest] : host.guests()) {
    if (clients.size() == count) break;
    for (const char* path : {"data/r1", "data/w1"}) guest.call(write_request(path, fresh_value()));
    clients.push_back({std::shared_ptr<Client>(&guest, [](Client*) {}), "data", domid});
  }
  return closed_loop(std::move(clients), script);
}

// Runs xenstore-read or xenstore-write for each request. Each shell runs `count` commands.
Load short_connections(Host& host, unsigned count, Script script) {
  const LoopClient client{nullptr, create_backend(host.toolstack(), 0)};
  return [&host, client, count, script](unsigned operations) {
    std::optional<ScriptShell> shell;
    for (unsigned i = 0; i < operations; ++i) {
      if (i % count == 0) shell.emplace(host.server().socket_path());
      Frame message = script(client)[0];
      std::ranges::replace(message.payload, '\0', ' ');
      shell->run((message.type == support::kRead ? "xenstore-read " : "xenstore-write ") +
                 message.payload);
    }
    return 0U;
  };
}

// Each operation is a connection with one request, which lasts until systemd has stored it.
Load lasting_connections(Host& host, unsigned, Script script) {
  const LoopClient client{nullptr, create_backend(host.toolstack(), 0)};
  return [&host, client, script](unsigned operations) {
    std::vector<Client> clients;
    while (clients.size() < operations) {
      clients.emplace_back(host.server().socket_path()).call(script(client)[0]);
    }
    // Delay: the lifetime of the connections.
    std::this_thread::sleep_for(kTimeUntilStored);
    return 0U;
  };
}

// Writes a node that `count` clients watch.
Load fan_out(Host& host, unsigned count, Script) {
  host.toolstack().call(write_request(kFanOutPath, fresh_value()));
  const auto watchers = std::make_shared<std::vector<Client>>();
  while (watchers->size() < count) {
    watchers->emplace_back(host.server().socket_path()).watch(kFanOutPath, "token");
  }
  return [&host, watchers](unsigned operations) {
    for (; operations > 0; --operations) {
      host.toolstack().call(write_request(kFanOutPath, fresh_value()));
      for (Client& watcher : *watchers) watcher.wait_for_event(watcher.events());
    }
    return 0U;
  };
}

}  // namespace

std::string create_backend(Client& client, unsigned number) {
  std::string directory = fmt::format("/local/domain/0/bench/vif/{}/0", 20'000 + number);
  for (const char* name :
       {"r1", "r2", "r3", "w1", "w2", "w3", "frontend", "state", "online", "mac"}) {
    client.call(write_request(directory + "/" + name, fresh_value()));
  }
  return directory;
}

std::vector<Workload> workloads() {
  const auto with = [](Load (*prepare)(Host&, unsigned, Script), unsigned count, Script script) {
    return [=](Host& host) { return prepare(host, count, script); };
  };
  // The loops of writes and transactions on sockets span several checkpoints.
  // A guest's writes must stay within its history quota, or they would be aggregated.
  return {
      {"read-1", 4000, with(socket_loop, 1, read_script)},
      {"read-16", 8000, with(socket_loop, 16, read_script)},
      {"write-1", 24000, with(socket_loop, 1, write_script)},
      {"write-16", 24000, with(socket_loop, 16, write_script)},
      {"transaction-1", 4800, with(socket_loop, 1, transaction_script)},
      {"transaction-16", 4800, with(socket_loop, 16, transaction_script)},
      {"siblings-8", 4800, with(socket_loop, 8, siblings_script)},
      {"connect-read", 400, with(short_connections, 10, read_script)},
      {"connect-write", 400, with(short_connections, 10, write_script)},
      {"connect-lasting", 80, with(lasting_connections, 0, read_script)},
      {"fan-out", 200, with(fan_out, 100, nullptr)},
      {"ring-read-1", 4000, with(ring_loop, 1, read_script)},
      {"ring-write-1", 3000, with(ring_loop, 1, write_script)},
      {"ring-read-16", 8000, with(ring_loop, 16, read_script)},
      {"ring-write-16", 6000, with(ring_loop, 16, write_script)},
  };
}

}  // namespace vxs::bench
