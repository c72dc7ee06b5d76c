#include "tests/bench/ring_load.hh"

#include <exception>
#include <thread>

namespace vxs::bench {

namespace {

using Clock = std::chrono::steady_clock;

struct Outcome {
  LoadResult load;
  std::exception_ptr failure;
};

void run_ring_client(RingClient& client, Clock::time_point deadline, std::uint64_t min_operations,
                     LoadResult& load) {
  for (Clock::time_point operation_start = Clock::now();
       operation_start < deadline || load.operations < min_operations;) {
    Step step = Step::kContinue;
    while (step != Step::kDone) {
      if (!client.script->next_request(client.connection.output())) return;
      ++load.requests;
      step = client.script->on_reply(client.connection.exchange());
      if (step == Step::kRetry) ++load.retries;
    }
    const Clock::time_point now = Clock::now();
    ++load.operations;
    load.latencies_ns.push_back(static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::nanoseconds>(now - operation_start).count()));
    operation_start = now;
  }
}

void merge_load(LoadResult& total, const LoadResult& client_load) {
  total.operations += client_load.operations;
  total.requests += client_load.requests;
  total.retries += client_load.retries;
  total.latencies_ns.insert(total.latencies_ns.end(), client_load.latencies_ns.begin(),
                            client_load.latencies_ns.end());
}

}  // namespace

LoadResult run_rings(std::vector<RingClient>& clients, std::chrono::nanoseconds duration) {
  std::vector<Outcome> outcomes(clients.size());
  const Clock::time_point start_time = Clock::now();
  const Clock::time_point deadline = start_time + duration;
  {
    std::vector<std::jthread> threads;
    for (std::size_t i = 0; i < clients.size(); ++i) {
      threads.emplace_back([&, i] {
        try {
          run_ring_client(clients[i], deadline, kMinOperations / clients.size(), outcomes[i].load);
        } catch (...) {
          outcomes[i].failure = std::current_exception();
        }
      });
    }
  }
  LoadResult total;
  total.seconds = std::chrono::duration<double>(Clock::now() - start_time).count();
  for (const Outcome& outcome : outcomes) {
    if (outcome.failure) std::rethrow_exception(outcome.failure);
    merge_load(total, outcome.load);
  }
  return total;
}

}  // namespace vxs::bench
