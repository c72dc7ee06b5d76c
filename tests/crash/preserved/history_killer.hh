// Kills, stops and resumes the history process at random times.
#pragma once

#include <chrono>
#include <csignal>
#include <cstdint>
#include <random>
#include <string>

#include "tests/crash/preserved/clock.hh"
#include "tests/crash/preserved/host.hh"

namespace vxs::test::preserved {

class HistoryKiller {
 public:
  // `host` must outlive this object.
  HistoryKiller(const Host& host, std::uint64_t seed) : host_(host), random_(seed) {}

  // Call frequently. Acts about five times per second.
  void run_once(Time now) {
    if (now < next_action_) return;
    next_action_ = now + std::chrono::milliseconds(random_() % 400);
    if (stopped_) return resume();
    Pidfd process = host_.history_process();
    if (!process) return;
    if (random_() % 2 == 0) {
      process.kill9();
      ++kills_;
    } else {
      process.signal(SIGSTOP);
      stopped_ = std::move(process);
      ++stops_;
    }
  }

  void resume() {
    stopped_.signal(SIGCONT);
    stopped_ = Pidfd();
  }

  [[nodiscard]] std::string summary() const {
    return "history process: " + std::to_string(kills_) + " kills, " + std::to_string(stops_) +
           " stops";
  }

 private:
  const Host& host_;
  std::mt19937_64 random_;
  Time next_action_{};
  Pidfd stopped_;
  std::uint64_t kills_ = 0, stops_ = 0;
};

}  // namespace vxs::test::preserved
