#include "daemon/server/common/request_counters.hh"

#include <algorithm>
#include <utility>

#include "protocol/path.hh"
#include "store/base/hash_combine.hh"

namespace vxs::daemon {
namespace {

/// Samples are 1 to 256 requests apart. The distance varies, so that a loop of any length is
/// sampled at all its positions.
constexpr std::uint64_t kMaxSampleDistance = 256;
constexpr std::size_t kMaxSampledPathBytes = 200;
/// A path is reported only with at least this weight.
constexpr std::uint32_t kMinReportedWeight = 3;
/// All weights are halved when one reaches this value, so that old samples fade.
constexpr std::uint32_t kMaxSampleWeight = 32;

/// The mean distance between samples of a command's callers grows with its requests, so that a rate
/// is based on about this many samples: four per second, however busy the command is.
constexpr std::uint64_t kCallerSamplesPerRate = 32;
constexpr std::uint64_t kMinCallerSampleDistance = 16;

}  // namespace

// The Misra-Gries summary: it keeps every path that makes up more than a fifth of the samples.
void ClientCounters::add_sample(std::string_view path) {
  auto slot = std::ranges::find(candidates_, path, &Candidate::path);
  if (slot == candidates_.end()) slot = std::ranges::find(candidates_, 0U, &Candidate::weight);
  if (slot == candidates_.end()) {
    for (Candidate& candidate : candidates_) --candidate.weight;
    return;
  }
  slot->path = path;
  if (++slot->weight < kMaxSampleWeight) return;
  for (Candidate& candidate : candidates_) candidate.weight /= 2;
}

std::string_view ClientCounters::most_read_path() const noexcept {
  const Candidate& best = *std::ranges::max_element(candidates_, {}, &Candidate::weight);
  return best.weight >= kMinReportedWeight ? std::string_view(best.path) : std::string_view();
}

void ClientCounters::add_caller(std::string_view command, std::int32_t pid) {
  const std::uint64_t weight = std::exchange(caller_sample_weight_, 0);
  all_callers_.total += weight;
  all_callers_.current += weight;
  if (command.empty()) return;
  auto caller = std::ranges::find(callers_, command, &Caller::command);
  if (caller == callers_.end()) {
    if (callers_.size() == RequestCounters::kMaxCallers) {
      callers_.erase(std::ranges::min_element(callers_, {}, [](const Caller& each) {
        return std::pair(each.weights.current + each.weights.previous, each.weights.total);
      }));
    }
    caller = callers_.insert(callers_.end(), Caller{.command = std::string(command)});
  }
  caller->pid = pid;
  caller->weights.total += weight;
  caller->weights.current += weight;
}

std::shared_ptr<ClientCounters> RequestCounters::open(const Peer& peer) {
  if (peer.ring) return std::make_shared<ClientCounters>();
  if (const auto found = commands_.find(peer.command); found != commands_.end()) {
    return found->second;
  }
  const bool fits = commands_.size() < kMaxCommands || evict_command();
  auto& counters = commands_[fits ? peer.command : std::string(kOtherCommands)];
  if (!counters) counters = std::make_shared<ClientCounters>();
  return counters;
}

bool RequestCounters::evict_command() {
  auto victim = commands_.end();
  for (auto it = commands_.begin(); it != commands_.end(); ++it) {
    if (it->second.use_count() > 1) continue;
    if (victim == commands_.end() || it->second->requests < victim->second->requests) victim = it;
  }
  if (victim == commands_.end()) return false;
  commands_.erase(victim);
  return true;
}

void RequestCounters::count_error(ClientCounters& client, bool is_denied) noexcept {
  ++client.errors;
  ++totals_.errors;
  if (!is_denied) return;
  ++totals_.refusals;
}

void RequestCounters::enter_window(ClientCounters& client) const noexcept {
  const bool was_active = client.window_ + 1 == window_;
  client.previous_window_base_ = was_active ? client.window_base_ : client.requests;
  client.window_base_ = client.requests;
  client.window_ = window_;
  const auto shift = [was_active](ClientCounters::Weights& weights) {
    weights.previous = was_active ? weights.current : 0;
    weights.current = 0;
  };
  shift(client.all_callers_);
  for (ClientCounters::Caller& caller : client.callers_) shift(caller.weights);
}

// Requests are sampled, not connections, because one xenstore-ls can make thousands. Each distance
// is between zero and twice the mean, so that the samples do not follow the period of a script.
void RequestCounters::choose_caller_sample(ClientCounters& client) noexcept {
  const std::uint64_t recent = client.requests - client.previous_window_base_;
  const std::uint64_t distance = std::max(recent / kCallerSamplesPerRate, kMinCallerSampleDistance);
  client.until_caller_sample_ -= 1 / static_cast<double>(distance);
  if (client.until_caller_sample_ > 0) return;
  const std::uint64_t random_bits = hash_combine(window_, totals_.requests) >> 32;
  client.until_caller_sample_ = static_cast<double>(random_bits) * 0x1p-31;
  if (caller_samples_ == kMaxCallerSamplesPerWindow) return;
  ++caller_samples_;
  client.caller_sample_weight_ = distance;
}

void RequestCounters::sample(ClientCounters& client, const Peer& peer,
                             const protocol::Header& header, std::string_view payload) {
  client.next_sample_ =
      client.requests + 1 + hash_combine(kMaxSampleDistance, client.requests) % kMaxSampleDistance;
  if (!reads_node(static_cast<protocol::MessageType>(header.type))) return;
  const auto path = protocol::canonicalize_path(
      payload.substr(0, payload.find('\0')),
      {.base_domid = peer.caller.domid, .is_privileged = true, .allow_special = true},
      path_scratch_);
  if (path) client.add_sample(path->substr(0, kMaxSampledPathBytes));
}

void RequestCounters::advance(std::int64_t now_us) noexcept {
  if (now_us - window_start_us_ < kWindowUs) return;
  ++window_;
  caller_samples_ = 0;
  previous_window_start_us_ = window_start_us_;
  window_start_us_ = now_us;
}

double RequestCounters::rate(const ClientCounters& client, std::int64_t now_us) const noexcept {
  std::uint64_t base = client.requests;
  if (client.window_ == window_) base = client.previous_window_base_;
  if (client.window_ + 1 == window_) base = client.window_base_;
  constexpr std::int64_t kOneSecondUs = 1'000'000;
  const std::int64_t elapsed_us = std::max(now_us - previous_window_start_us_, kOneSecondUs);
  return static_cast<double>(client.requests - base) * kOneSecondUs /
         static_cast<double>(elapsed_us);
}

std::vector<client::CallerActivity> RequestCounters::callers(const ClientCounters& counters,
                                                             std::int64_t now_us) const {
  const auto recent = [&](const ClientCounters::Weights& weights) {
    return weights.current + (counters.window_ == window_ ? weights.previous : 0);
  };
  const auto share = [](std::uint64_t part, std::uint64_t whole) {
    return whole == 0 ? 0.0 : static_cast<double>(part) / static_cast<double>(whole);
  };
  std::vector<client::CallerActivity> estimates;
  for (const ClientCounters::Caller& caller : counters.callers_) {
    const double total_share = share(caller.weights.total, counters.all_callers_.total);
    const double recent_share = share(recent(caller.weights), recent(counters.all_callers_));
    estimates.push_back({.command = caller.command,
                         .pid = caller.pid,
                         .requests = static_cast<std::uint64_t>(
                             total_share * static_cast<double>(counters.requests)),
                         .requests_per_second = recent_share * rate(counters, now_us)});
  }
  return estimates;
}

}  // namespace vxs::daemon
