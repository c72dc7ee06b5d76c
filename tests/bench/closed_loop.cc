#include "tests/bench/closed_loop.hh"

#include <string>
#include <utility>
#include <vector>

#include "tests/bench/bulk.hh"
#include "tests/bench/generator.hh"
#include "tests/bench/meter.hh"
#include "tests/bench/simple_scripts.hh"

namespace vxs::bench {

namespace {

constexpr unsigned kNodesPerClient = 3;
constexpr unsigned kWatchers = 10;

// Creates the nodes that the scripts in simple_scripts.hh expect to exist.
void create_nodes(Server& server, unsigned clients) {
  std::vector<std::string> paths;
  for (unsigned i = 0; i < clients; ++i) {
    for (unsigned node_index = 0; node_index < kNodesPerClient; ++node_index)
      paths.push_back(client_path(i, node_index));
    paths.push_back(sibling_path(i));
  }
  Connection connection(server.socket_path());
  std::size_t index = 0;
  run_pipelined(connection, [&](std::string& out) {
    if (index == paths.size()) return false;
    append_request(out, MessageType::kWrite, 0, {write_body(paths[index++], "10000000")});
    return true;
  });
}

class ClosedLoopSession final : public Session {
 public:
  explicit ClosedLoopSession(const ClosedLoopOptions& config) : config_(config) {}

  void prepare(Server& server) override {
    create_nodes(server, config_.clients);
    register_watches(server);
    std::vector<std::unique_ptr<Script>> scripts;
    for (unsigned i = 0; i < config_.clients; ++i) scripts.push_back(config_.script(i));
    generator_ = std::make_unique<Generator>(server.socket_path(), std::move(scripts));
  }

  Measurement measure(Server& server, const MeasureOptions& options) override {
    generator_->run(options.warm_up);
    Meter meter(server, options);
    meter.begin();
    meter.finish(generator_->run(options.duration));
    server.require_alive();
    return meter.result();
  }

 private:
  // Registers the watches, spread evenly over ten connections that stay open. Each watch is on a
  // different path, and none of these paths is ever written.
  void register_watches(Server& server) {
    if (config_.watches == 0) return;
    for (unsigned w = 0; w < kWatchers; ++w) {
      Connection& connection = watchers_.emplace_back(server.socket_path());
      unsigned index = w;
      run_pipelined(connection, [&](std::string& out) {
        if (index >= config_.watches) return false;
        const std::string number = std::to_string(index);
        append_request(out, MessageType::kWatch, 0,
                       {path_body("/local/domain/0/backend/vbd/" + number + "/state"),
                        path_body("token-" + number)});
        index += kWatchers;
        return true;
      });
    }
  }

  ClosedLoopOptions config_;
  std::vector<Connection> watchers_;
  std::unique_ptr<Generator> generator_;
};

}  // namespace

std::unique_ptr<Session> make_closed_loop(const ClosedLoopOptions& config) {
  return std::make_unique<ClosedLoopSession>(config);
}

}  // namespace vxs::bench
