#include "tests/crash/preserved/client_pool.hh"

#include <poll.h>

#include <algorithm>

namespace vxs::test::preserved {
namespace {

constexpr ClientProfile kProfiles[] = {ClientProfile::kBusy,       ClientProfile::kTransient,
                                       ClientProfile::kSlowReader, ClientProfile::kStalling,
                                       ClientProfile::kLight,      ClientProfile::kBusy,
                                       ClientProfile::kTransient,  ClientProfile::kLight};

}  // namespace

ClientPool::ClientPool(const ClientPoolConfig& config, const Connect& connect,
                       const Client::DumpFunction& dump, const GuestConnect& guest_connect)
    : shared_(config.clients + config.guests,
              std::max<std::size_t>(1, (config.clients + config.guests) / 4), config.timeout) {
  std::mt19937_64 random(config.seed);
  for (std::size_t n = 0; n < config.clients + config.guests; ++n) {
    const bool unique_req_ids = random() % 2 == 0;
    const bool guest = n >= config.clients;
    const Connect connector =
        guest ? Connect([guest_connect, n] { return guest_connect(n); }) : connect;
    clients_.push_back(
        std::make_unique<Client>(ClientConfig{.index = n,
                                              .profile = kProfiles[n % 8],
                                              .unique_req_ids = unique_req_ids,
                                              .use_watch_depth = config.use_watch_depth,
                                              .wait_for_tx_start = config.wait_for_tx_start,
                                              .preserve_connections = config.preserve_connections,
                                              .guest = guest,
                                              .allow_reconnect = config.allow_reconnect,
                                              .seed = random(),
                                              .root_perms = config.root_perms},
                                 shared_, guest ? guest_pauses_ : pauses_, connector, dump));
  }
}

void ClientPool::step_client(Client& client, Time now) {
  try {
    client.step(now);
  } catch (const Violation& violation) {
    throw Violation(client.name() + ": " + violation.what() + "\nRecent messages:\n" +
                    client.transcript());
  }
}

void ClientPool::run_once(std::chrono::milliseconds max_wait_time,
                          const std::vector<int>& extra_fds) {
  const Time before = Clock::now();
  Time until = before + max_wait_time;
  std::vector<pollfd> fds;
  for (const auto& client : clients_) {
    // poll() ignores entries with a negative descriptor.
    fds.push_back(client->input_pollfd(before));
    fds.push_back(client->output_pollfd(before));
    until = std::min(until, client->next_wakeup());
  }
  for (const int fd : extra_fds) fds.push_back({fd, POLLIN, 0});
  const auto wait = std::chrono::ceil<std::chrono::milliseconds>(until - before).count();
  (void)poll(fds.data(), fds.size(), static_cast<int>(std::max<long>(wait, 0)));
  const Time now = Clock::now();
  for (std::size_t n = 0; n < clients_.size(); ++n) {
    const bool is_ready = fds[2 * n].revents != 0 || fds[2 * n + 1].revents != 0;
    if (is_ready || now >= clients_[n]->next_wakeup()) step_client(*clients_[n], Clock::now());
  }
  check_timeouts(now);
}

std::string ClientPool::check_overdue(const Client& client, Time from, Time now) const {
  const std::string error = client.check_overdue(from, now);
  return error.empty()
             ? shared_.heartbeats[client.index()].check_overdue(from, now, shared_.timeout)
             : error;
}

void ClientPool::check_timeouts(Time now) {
  if (now - last_check_ < std::chrono::milliseconds(100)) return;
  last_check_ = now;
  has_overdue_client_ = false;
  for (const auto& client : clients_) {
    if (check_overdue(*client, Time{}, now).empty()) continue;
    has_overdue_client_ = true;
    if (shared_.daemon_down) continue;
    const std::string error = check_overdue(*client, shared_.up_since, now);
    if (error.empty()) continue;
    // The token, "w<client>.<n>", identifies the client that owns the watch.
    std::size_t owner = client->index();
    if (error.starts_with("watch w")) owner = std::stoul(error.substr(7));
    throw Violation(clients_[owner]->name() + ": " + error + "\nRecent messages:\n" +
                    clients_[owner]->transcript());
  }
}

bool ClientPool::is_waiting_since(Time crash_time) const {
  return std::any_of(clients_.begin(), clients_.end(), [crash_time](const auto& client) {
    return client->is_waiting_since(crash_time);
  });
}

void ClientPool::on_killed(Time now) {
  ++shared_.kills;
  shared_.daemon_down = true;
  pauses_.on_killed(now);
  guest_pauses_.on_killed(now);
  for (const auto& client : clients_) client->on_killed(now);
}

void ClientPool::on_recovered(Time now) {
  shared_.daemon_down = false;
  shared_.up_since = now;
  pauses_.on_recovered(now);
  guest_pauses_.on_recovered(now);
}

void ClientPool::set_quiescing(bool quiescing) {
  for (const auto& client : clients_) client->set_quiescing(quiescing);
}

bool ClientPool::is_quiesced() const {
  return std::all_of(clients_.begin(), clients_.end(),
                     [](const auto& client) { return client->is_quiesced(); }) &&
         std::all_of(shared_.heartbeats.begin(), shared_.heartbeats.end(),
                     [](const Heartbeat& heartbeat) { return heartbeat.all_observed(); });
}

std::string ClientPool::describe_busy() const {
  for (const auto& client : clients_) {
    if (!client->is_quiesced()) return client->name() + "\n" + client->transcript();
  }
  for (const Heartbeat& heartbeat : shared_.heartbeats) {
    if (!heartbeat.all_observed())
      return heartbeat.check_overdue(Time{}, Time::max(), Clock::duration::zero());
  }
  return "none";
}

std::size_t ClientPool::count_connected(bool guests) const {
  return static_cast<std::size_t>(std::count_if(
      clients_.begin(), clients_.end(),
      [guests](const auto& client) { return client->is_guest() == guests && client->fd() >= 0; }));
}

std::size_t ClientPool::watches() const {
  std::size_t total = 0;
  for (const auto& client : clients_) total += client->watches();
  return total;
}

Client::Counts ClientPool::counts() const {
  Client::Counts total;
  for (const auto& client : clients_) total += client->counts();
  return total;
}

Client::Counts ClientPool::guest_counts() const {
  Client::Counts total;
  for (const auto& client : clients_) {
    if (client->is_guest()) total += client->counts();
  }
  return total;
}

std::string ClientPool::format_statistics() const {
  const Client::Counts total = counts();
  std::uint64_t heartbeats = 0;
  for (const Heartbeat& heartbeat : shared_.heartbeats) heartbeats += heartbeat.min_value();
  return std::to_string(total.replies) + " replies and " + std::to_string(total.events) +
         " events on " + std::to_string(total.connections) + " connections (" +
         std::to_string(total.lost_connections) + " lost, " + std::to_string(total.domain_deaths) +
         " closed by domain destruction), " + std::to_string(total.tree.changes) + " changes, " +
         std::to_string(heartbeats) + " heartbeats; " +
         std::to_string(total.tree.commits + total.counters.commits) + " commits, " +
         std::to_string(total.tree.commits_across_kill + total.counters.commits_across_kill) +
         " of which spanned a kill, " + std::to_string(total.tree.doomed) +
         " rejected after a kill; " + std::to_string(total.counters.conflicts) + " conflicts, " +
         std::to_string(total.watches.registered) + " watches registered, " +
         std::to_string(total.watches.survived) + " confirmed after a kill";
}

}  // namespace vxs::test::preserved
