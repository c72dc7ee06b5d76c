#include "tests/integration/differential/overlap.hh"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "tests/integration/differential/model.hh"

namespace vxs::differential {
namespace {

using support::Frame;
using support::zstrings;

constexpr std::array<const char*, 3> kSiblings = {"a", "b", "c"};
constexpr unsigned kWatcher = 0;                // The client that watches /m.
constexpr unsigned kMaxTransactionLength = 12;  // In requests; keeps transactions short-lived.

class TransactionGenerator {
 public:
  TransactionGenerator(uint64_t seed, Overlap overlap) : random_(seed), overlap_(overlap) {}

  Step next() {
    if (overlap_ == Overlap::kNever) return next_without_overlap();
    const unsigned client = random_below(kSockets);
    const int slot = static_cast<int>(random_below(kSlots));
    unsigned& age = age_[client][static_cast<size_t>(slot)];
    if (random_below(3) == 0) return request(client, kNoTransaction);
    if (age == 0) {
      age = 1;
      return {Kind::kStart, client, 0, "", slot};
    }
    if (age > random_below(kMaxTransactionLength)) return end(client, slot, age);
    ++age;
    return request(client, slot);
  }

 private:
  unsigned random_below(unsigned bound) { return static_cast<unsigned>(random_() % bound); }

  Step end(unsigned client, int slot, unsigned& age) {
    age = 0;
    return {Kind::kEnd, client, 0, zstrings({random_below(8) == 0 ? "F" : "T"}), slot};
  }

  Step next_without_overlap() {
    unsigned& age = age_[0][0];
    if (age == 0 && random_below(3) != 0) return request(random_below(kSockets), kNoTransaction);
    if (age == 0) {
      age = 1;
      return {Kind::kStart, 0, 0, "", 0};
    }
    if (age > random_below(kMaxTransactionLength)) return end(0, 0, age);
    ++age;
    return request(0, 0);
  }

  Step request(unsigned client, int slot) {
    constexpr std::array<uint32_t, 10> kTypes = {
        support::kRead,     support::kRead,    support::kWrite,     support::kWrite,
        support::kMkdir,    support::kRm,      support::kDirectory, support::kDirectory,
        support::kGetPerms, support::kSetPerms};
    Step step{Kind::kRequest, client, kTypes[random_below(kTypes.size())], "", slot};
    std::string path = "/m";
    for (unsigned depth = random_below(4); depth > 0; --depth) {
      path += std::string("/") + kSiblings[random_below(kSiblings.size())];
    }
    step.payload = zstrings({path});
    if (step.type == support::kWrite) step.payload += std::to_string(random_below(4));
    if (step.type == support::kSetPerms)
      step.payload += zstrings({"n" + std::to_string(random_below(3))});
    return step;
  }

  std::mt19937_64 random_;
  Overlap overlap_;
  std::array<std::array<unsigned, kSlots>, kClients> age_{};
};

// Executes steps on both a daemon and the model, and compares the results.
class Comparison {
 public:
  explicit Comparison(const StartServer& start) : side_(start) {
    const Step watch{Kind::kRequest, kWatcher, support::kWatch, zstrings({"/m", "w"}),
                     kNoTransaction};
    side_.execute_unobserved(watch, watch.type, watch.payload);
  }

  // Executes one step and sets result.failure on a mismatch. Returns false if the step was skipped.
  bool run(const Step& step, ModelResult& result) {
    auto* slot =
        step.slot >= 0 ? &open_transactions_[step.client][static_cast<size_t>(step.slot)] : nullptr;
    if (slot != nullptr && slot->has_value() == (step.kind == Kind::kStart)) return false;
    const Frame expected = apply_to_model(step, slot);
    Observation observation;
    side_.send(step);
    side_.receive(step, observation);
    side_.drain_send();
    side_.drain_receive(observation);
    result.transcript += describe(step) + " -> " + format_reply(observation) + "\n";
    if (step.kind == Kind::kEnd)
      ++(observation.reply.is_error() ? result.conflicts : result.commits);
    if (observation.reply != expected) {
      Observation expected_observation;
      expected_observation.reply = expected;
      result.failure = describe(step) + ": model replied " + format_reply(expected_observation) +
                       ", daemon replied " + format_reply(observation);
    } else {
      check_events(step, observation, result);
    }
    return true;
  }

  // Compares the value, children and permissions of every node.
  void compare_tree(ModelResult& result) {
    for (const std::string& path : head_.paths()) {
      for (const uint32_t type : {support::kRead, support::kDirectory, support::kGetPerms}) {
        const Step step{Kind::kRequest, 0, type, zstrings({path}), kNoTransaction};
        if (result.failure.empty()) run(step, result);
      }
    }
  }

 private:
  // Applies the step to the model, updates `expected_events_` and returns the expected reply.
  Frame apply_to_model(const Step& step, std::optional<ModelTransaction>* slot) {
    expected_events_ = {};
    if (step.kind == Kind::kStart) {
      slot->emplace(head_);
      return {support::kTransactionStart, 0, 0, "<id>"};
    }
    if (step.kind == Kind::kEnd) return end(step, *slot);
    if (slot != nullptr) return (*slot)->execute(step.type, step.payload);
    Frame reply = head_.execute(step.type, step.payload);
    const std::string path(first_argument(step.payload));
    // A modification fires one event for the request's path (D4, D5). MKDIR of an existing node
    // fires none (B3).
    if (head_.wrote()) expected_events_ = {{path}, {path}};
    return reply;
  }

  Frame end(const Step& step, std::optional<ModelTransaction>& transaction) {
    const ModelTree before = head_;
    const bool abort = step.payload.front() == 'F';
    const bool succeeded = abort || transaction->commit(head_);
    if (succeeded && !abort) expected_events_ = expected_events(*transaction, before, head_);
    transaction.reset();
    if (succeeded) return {support::kTransactionEnd, 0, 0, zstrings({"OK"})};
    return {support::kError, 0, 0, zstrings({"EAGAIN"})};
  }

  void check_events(const Step& step, const Observation& observation, ModelResult& result) const {
    std::set<std::string> received;
    for (const auto& event : observation.events[kWatcher]) received.insert(event.path);
    const auto includes = [](const auto& superset, const auto& subset) {
      return std::includes(superset.begin(), superset.end(), subset.begin(), subset.end());
    };
    if (includes(received, expected_events_.required) &&
        includes(expected_events_.allowed, received))
      return;
    result.failure = describe(step) + ": events";
    for (const std::string& path : received) result.failure += " " + path;
    result.failure += ", required";
    for (const std::string& path : expected_events_.required) result.failure += " " + path;
    result.failure += ", allowed";
    for (const std::string& path : expected_events_.allowed) result.failure += " " + path;
  }

  Side side_;
  ModelTree head_;
  ExpectedEvents expected_events_;  // For the most recent step.
  std::array<std::array<std::optional<ModelTransaction>, kSlots>, kClients> open_transactions_;
};

}  // namespace

std::vector<Step> random_transactions(uint64_t seed, size_t count, Overlap overlap) {
  TransactionGenerator generator(seed, overlap);
  std::vector<Step> steps;
  steps.reserve(count);
  for (size_t i = 0; i < count; ++i) steps.push_back(generator.next());
  return steps;
}

ModelResult run_against_model(const StartServer& start, const std::vector<Step>& steps) {
  ModelResult result;
  Comparison comparison(start);
  try {
    for (const Step& step : steps) {
      if (!result.failure.empty()) return result;
      if (comparison.run(step, result)) result.steps.push_back(step);
    }
    if (result.failure.empty()) comparison.compare_tree(result);
  } catch (const support::WireError& error) {
    result.failure = std::string("broken: ") + error.what();
  }
  return result;
}

}  // namespace vxs::differential
