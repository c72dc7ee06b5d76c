#include "tests/crash/preserved/shared_state.hh"

#include <algorithm>

#include "tests/support/store_dump.hh"

namespace vxs::test::preserved {

void CounterPair::on_committed(std::uint64_t number) {
  --in_flight_;
  ++acknowledged_;
  if (number <= contiguous_up_to_ || !out_of_order_.insert(number).second) {
    throw Violation("two commits that set the counters to " + std::to_string(number) +
                    " both succeeded");
  }
  for (; out_of_order_.erase(contiguous_up_to_ + 1) != 0; ++contiguous_up_to_) {
  }
}

std::string CounterPair::check_value(const std::string& value, std::uint64_t min_value) const {
  const std::int64_t number = parse_decimal(value);
  if (number >= 0 && static_cast<std::uint64_t>(number) >= min_value &&
      static_cast<std::uint64_t>(number) <= max_value()) {
    return "";
  }
  return "the counter is " + quote_bytes(value) + " after " + std::to_string(min_value) +
         " acknowledged commits; expected at most " + std::to_string(max_value());
}

bool Heartbeat::can_advance() const { return sent_ == acknowledged_ && all_observed(); }

void Heartbeat::on_acknowledged(Time now) {
  acknowledged_ = sent_;
  acknowledged_at_ = now;
}

bool Heartbeat::resync(std::uint64_t number, Time now) {
  if (number < std::max(acknowledged_, highest_observed_) || number > sent_) return false;
  sent_ = number;
  on_acknowledged(now);
  return true;
}

void Heartbeat::add_watcher(const std::string& token, Time now) {
  watchers_[token] = {.since = now};
}

void Heartbeat::record_observed(const std::string& token, std::uint64_t number) {
  highest_observed_ = std::max(highest_observed_, number);
  const auto it = watchers_.find(token);
  if (it == watchers_.end()) return;
  it->second.has_event = true;
  it->second.observed = std::max(it->second.observed, number);
}

bool Heartbeat::all_observed() const {
  return std::all_of(watchers_.begin(), watchers_.end(), [this](const auto& entry) {
    return entry.second.has_event && entry.second.observed >= acknowledged_;
  });
}

std::string Heartbeat::check_overdue(Time from, Time now, Clock::duration timeout) const {
  for (const auto& [token, watcher] : watchers_) {
    const Time since = std::max(from, watcher.since);
    if (!watcher.has_event && now - since > timeout) {
      return "watch " + token + " was acknowledged, but no event arrived";
    }
    if (watcher.has_event && watcher.observed < acknowledged_ &&
        now - std::max(since, acknowledged_at_) > timeout) {
      return "watch " + token + " observed change " + std::to_string(watcher.observed) +
             " but not change " + std::to_string(acknowledged_) + ", which was acknowledged";
    }
  }
  return "";
}

std::int64_t parse_decimal(const std::string& text) {
  if (text.empty() || text.size() > 18 ||
      !std::all_of(text.begin(), text.end(), [](char c) { return c >= '0' && c <= '9'; })) {
    return -1;
  }
  return std::stoll(text);
}

std::string client_root(std::size_t client) { return "/soak/c" + std::to_string(client); }
std::string heartbeat_path(std::size_t client) { return client_root(client) + "/beat"; }
std::string pair_path(std::size_t pair, char counter_name) {
  return "/soak/pair/" + std::to_string(pair) + '/' + counter_name;
}

}  // namespace vxs::test::preserved
