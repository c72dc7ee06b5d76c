#include "replication/copies/service/copy_service.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "daemon/config/options.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/directories.hh"
#include "replication/copies/copy_files.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

/// For a machine that is not a history server, while all history servers reply.
constexpr std::chrono::seconds kQuietSurveyInterval{10};
constexpr int kMaxServingWorkers = 16;
constexpr std::uint64_t kDefaultEtcdQuota = std::uint64_t{2} << 30;
/// etcd keeps five log files of 64 MB, and allocates the next one in advance.
constexpr std::uint64_t kEtcdLogBytes = std::uint64_t{384} << 20;
/// A worker checks the free space before each pack, which can have this size.
constexpr std::uint64_t kPackMarginBytes = std::uint64_t{256} << 20;

Result<std::uint64_t> read_etcd_growth(const ClientOptions& options) {
  const auto etcd = VXS_TRY(connect(options));
  const EtcdHealth health = VXS_TRY(etcd->health());
  // The whole quota is reserved, because a defragmentation writes a second database.
  std::uint64_t quota = 0;
  for (const EtcdMemberHealth& member : health.members) quota = std::max(quota, member.quota_bytes);
  if (quota == 0) return not_found("etcd's quota is unknown");
  return quota + kEtcdLogBytes;
}

bool have_all_replied(const CopySurvey& survey) {
  return std::ranges::all_of(survey.inventories,
                             [](const auto& server) { return server.second.has_value(); });
}

bool has_earlier_history(const CopySurvey& survey, const std::string& host) {
  return std::ranges::any_of(survey.inventories, [&](const auto& server) {
    return server.second && server.second->contains(host) && server.second->at(host).earlier != 0;
  });
}

}  // namespace

CopyService::CopyService(Settings settings, const config::Config& config)
    : settings_(std::move(settings)),
      paths_{config.socket_path, config.copies_dir},
      state_{.config = config,
             .policy = rejected("the pool's members are unknown, because etcd is unavailable",
                                "see 'vxs pool status'")},
      copies_(settings_.name, paths_, std::bind_front(&CopyService::open, this)) {
  for (const Task task : {&CopyService::read_policy, &CopyService::survey_servers,
                          &CopyService::plan_copies, &CopyService::answer_queries}) {
    threads_.emplace_back([this, number = threads_.size(), task] { repeat(number, task); });
  }
}

CopyService::~CopyService() {
  stop_.request_stop();
  threads_.clear();
  copies_.stop();  // The followers use the tunnels, whose handlers use `copies_`.
}

CopySurvey CopyService::survey() const {
  CopySurvey survey = get(&State::survey);
  for (const auto& [task, error] : get(&State::errors)) {
    if (survey.own_error.empty()) survey.own_error = error;
  }
  return survey;
}

void CopyService::wait_for_etcd(std::chrono::milliseconds timeout) const {
  std::unique_lock lock(mutex_);
  started_.wait_for(lock, timeout, [this] { return !state_.errors.empty(); });
}

bool CopyService::is_witness() const {
  const std::scoped_lock lock(mutex_);
  return state_.policy && state_.policy->is_witness(settings_.name);
}

void CopyService::wait_for_servers(const std::stop_token& stop) {
  const Clock::time_point start = Clock::now();
  CopyPolicy pending = get(&State::policy).value_or(CopyPolicy());
  std::erase_if(pending.servers,
                [&](const Member& server) { return server.name == settings_.name; });
  if (pending.servers.empty()) return;
  const std::uint64_t seq = own_.publish(paths_.daemon_socket);
  const Offer offer = own_.describe(get(&State::config)).offer;
  if (offer.sharing != Sharing::kShared || offer.state.stamp.empty()) return;
  while (!pending.servers.empty()) {
    // This also gives the VM list, which lags by up to a second, the time to catch up.
    std::this_thread::sleep_for(std::chrono::seconds(1));
    CopySurvey survey = survey_copies(pending, std::bind_front(&CopyService::open, this), stop);
    if (stop.stop_requested()) break;
    std::erase_if(pending.servers, [&](const Member& server) {
      Result<Inventory>& inventory = survey.inventories.at(server.name);
      if (!inventory) return true;
      // Only the age covers redactions and pins, which add no record.
      const CopyEntry& copy = (*inventory)[settings_.name];
      const std::chrono::microseconds age(copy.offer.state.age_us);
      return copy.seq >= seq && age.count() >= 0 && survey.started_at - age >= start;
    });
  }
  for (const Member& server : pending.servers)
    spdlog::warn("the copy on {} may lack this host's last changes", server.name);
}

void CopyService::repeat(std::size_t number, Task task) {
  std::unique_lock lock(mutex_);
  // Each task needs a first result of the one before it.
  started_.wait(lock, stop_.get_token(), [&] { return state_.errors.size() >= number; });
  for (std::string logged; !stop_.stop_requested();) {
    // This task does not return while it works.
    if (task == &CopyService::answer_queries) state_.errors.erase(number);
    lock.unlock();
    const Result<void> result = (this->*task)();
    const std::string error = result ? "" : result.error().text();
    if (std::exchange(logged, error) != error && !result)
      spdlog::warn("history service: {}", error);
    lock.lock();
    if (state_.errors.insert_or_assign(number, error).second) started_.notify_all();
    started_.wait_for(lock, stop_.get_token(), kCopyPollInterval, [] { return false; });
  }
}

Result<void> CopyService::read_policy() {
  reload_config();
  if (!etcd_) etcd_ = VXS_TRY(connect(settings_.etcd));
  // The last known policy applies during an outage of etcd, which the agent reports.
  Result<CopyPolicy> policy = read_copy_policy(*etcd_);
  const bool is_current = policy.has_value();
  if (is_current) admitted_ = policy->machines;
  const bool is_denied = !is_current && policy.error().code == EACCES;
  if (!is_current) policy = get(&State::policy);
  if (!policy) return {};
  set(&State::policy, policy);
  set(&State::is_policy_current, is_current);
  if (!tunnels_ && policy->servers.empty()) return {};
  if (!tunnels_) {
    const TunnelOptions tunnel{.host = settings_.name,
                               .credentials = settings_.etcd,
                               .serve_history = std::bind_front(&CopyService::serve, this)};
    tunnels_ = VXS_TRY(start_tunnels(tunnel));
    set(&State::tunnels, tunnels_.get());
  }
  const bool is_informed = is_current || apply_removals(*policy);
  // A removed machine will not learn of any other removal.
  tunnels_->set_members(is_denied && !is_informed ? std::vector<Member>() : admitted_);
  if (policy->is_server(settings_.name)) {
    for (const std::string& host : known_hosts()) {
      if (host != settings_.name) copies_.add(host);
    }
  }
  const Member* const self = find_member(policy->machines, settings_.name);
  if (self == nullptr || self->address.empty()) return {};
  return tunnels_->listen(self->address, false);
}

/// A history server may still reach etcd. It may also have been removed, so it cannot admit a
/// machine. Returns false if no history server has replied.
bool CopyService::apply_removals(const CopyPolicy& policy) {
  bool has_reply = false;
  for (const Member& server : policy.servers) {
    if (server.name == settings_.name) continue;
    const auto reply =
        read_text_reply(open(server, std::string(kMachinesRequest), stop_.get_token()));
    if (!reply) continue;
    has_reply = true;
    const auto names = split_lines(*reply);
    std::erase_if(admitted_, [&](const Member& machine) {
      return std::ranges::count(names, machine.name) == 0;
    });
  }
  return has_reply;
}

void CopyService::reload_config() {
  auto files = config::read_config_files(settings_.config_file, false);
  // A file that is being written may lack an opt-out or a larger limit.
  if (files && std::exchange(last_files_, *files) != *files) return;
  if (!files || files->empty() || *files == get(&State::config).files) return;
  if (auto config = config::resolve({}, *files, config::process_environment())) {
    config->socket_path = paths_.daemon_socket;
    set(&State::config, *std::move(config));
  }
}

Result<void> CopyService::survey_servers() {
  const Result<CopyPolicy> policy = get(&State::policy);
  if (!policy) return {};
  const bool is_server = policy->is_server(settings_.name);
  const CopySurvey last = get(&State::survey);
  if (is_server || last.policy.servers != policy->servers ||
      Clock::now() >= last.started_at + kQuietSurveyInterval || !have_all_replied(last)) {
    set(&State::survey,
        survey_copies(*policy, std::bind_front(&CopyService::open, this), stop_.get_token()));
  }
  if (policy->servers.empty() || stop_.stop_requested()) return {};
  // With your own etcd, any history server may be running it.
  if (!is_server && !policy->etcd_machines.contains(settings_.name)) {
    set(&State::etcd_growth, 0);
    next_etcd_check_ = {};
  } else if (Clock::now() >= next_etcd_check_) {
    const auto growth = read_etcd_growth(settings_.etcd);
    next_etcd_check_ = Clock::now() + std::chrono::seconds(growth ? 600 : 30);
    if (growth || get(&State::etcd_growth).value_or(0) == 0)
      set(&State::etcd_growth, growth.value_or(kDefaultEtcdQuota + kEtcdLogBytes));
  }
  return {};
}

Result<void> CopyService::plan_copies() {
  const config::Config config = get(&State::config);
  const std::string ha_history = settings_.ha_state_dir + "/history.git";
  CopyPlan plan{.policy = get(&State::policy),
                .survey = get(&State::survey),
                .space = measure_copies(paths_, config, ha_history)};
  const std::optional<std::uint64_t> etcd_growth = get(&State::etcd_growth);
  if (!etcd_growth && plan.policy && !plan.policy->servers.empty()) return {};
  plan.space.reserved_bytes += etcd_growth.value_or(0) + kPackMarginBytes;
  const bool is_server = plan.policy && plan.policy->is_server(settings_.name);
  if (is_server) {
    for (const auto& [host, copy] : copies_.inventory()) {
      if (copy.offer.sharing == Sharing::kShared && plan.policy->members.contains(host))
        plan.space.copies.try_emplace(host);
    }
  }
  if (plan.policy && !plan.policy->servers.empty())
    (void)process::make_directory(paths_.run_directory(), process::kStateDirectoryMode);
  copies_.set_plan(plan);
  set(&State::local_hosts, paths_.hosts());
  for (const std::string& host : hosts_with_generation(paths_.directory)) copies_.add(host);
  for (const std::string& host : get(&State::local_hosts)) copies_.add(host);
  if (is_server && plan.space.is_low() && !plan.space.copies.empty())
    return no_space_error(settings_.name, plan.space);
  return {};
}

std::set<std::string> CopyService::known_hosts() const {
  const std::scoped_lock lock(mutex_);
  std::set<std::string> hosts(state_.local_hosts.begin(), state_.local_hosts.end());
  if (state_.policy) hosts.insert(state_.policy->members.begin(), state_.policy->members.end());
  for (const auto& [server, inventory] : state_.survey.inventories) {
    if (!inventory) continue;
    for (const auto& [host, copy] : *inventory) {
      if (copy.seq != 0) hosts.insert(host);
    }
  }
  return hosts;
}

Result<Upstream> CopyService::open(const Member& peer, const std::string& request,
                                   const std::stop_token& stop) const {
  Tunnels* const tunnels = get(&State::tunnels);
  if (tunnels == nullptr)
    return rejected("the history service has not started", "see 'vxs status'");
  return tunnels->open_history(peer, request, stop);
}

Result<Upstream> CopyService::serve(std::string_view request) {
  if (get(&State::policy).value_or(CopyPolicy()).servers.empty()) return no_servers_error();
  const std::string_view verb = consume_until(request, ' ');
  if (verb == kListRequest) return text_reply(format_inventory(copies_.inventory()));
  if (verb == kOfferRequest)
    return text_reply(format_offer(own_.describe(get(&State::config)).offer));
  if (verb == kMachinesRequest) {
    if (!get(&State::is_policy_current)) return rejected(settings_.name + " cannot read etcd");
    const CopyPolicy policy = VXS_TRY(get(&State::policy));
    std::string names;
    for (const Member& machine : policy.machines) names += machine.name + '\n';
    return text_reply(std::move(names));
  }

  const bool is_busy = ++serving_workers_ > kMaxServingWorkers;
  std::shared_ptr<void> slot(nullptr, [this](void* /*unused*/) { --serving_workers_; });
  if (is_busy) return rejected(settings_.name + " is serving too many other fetches", "try again");
  if (verb == kSearchRequest) return search_copies(std::string(request)).and_then(text_reply);
  if (verb != kFetchRequest) return invalid("unknown request");
  Upstream worker = VXS_TRY(serve_fetch(std::string(request)));
  worker.carrier = std::make_shared<std::array<std::shared_ptr<void>, 2>>(
      std::array{std::move(slot), std::move(worker.carrier)});
  return worker;
}

Result<Upstream> CopyService::serve_fetch(const std::string& host) {
  if (host == settings_.name) {
    const auto [offer, repository] = own_.describe(get(&State::config));
    if (offer.state.stamp.empty()) return rejected(host + " no longer offers its history");
    return serve_repository(repository, offer.state);
  }
  if (!copies_.inventory()[host].exists()) return not_found(settings_.name + " has no such copy");
  const SourceState state = VXS_TRY(copy_state(paths_.copy(host), paths_.run_directory()));
  return serve_repository(paths_.copy(host), state);
}

Result<std::string> CopyService::search_copies(const std::string& vm) {
  // The caller waits for five seconds, and fetches the histories that were not searched.
  const Clock::time_point deadline = Clock::now() + std::chrono::seconds(3);
  std::string hosts;
  for (const auto& [host, copy] : copies_.inventory()) {
    if (!copy.is_complete || copy.is_stale || !copy.error.empty() || Clock::now() > deadline)
      continue;
    const auto lines = run_worker(CopyWorker::search(paths_.copy(host), vm), stop_.get_token(),
                                  std::chrono::seconds(1));
    if (lines && std::ranges::count(*lines, "absent") != 0) hosts += host + '\n';
  }
  return hosts;
}

std::string CopyService::list_removed(const CopyPolicy& policy) {
  const CopySurvey survey =
      survey_copies(policy, std::bind_front(&CopyService::open, this), stop_.get_token());
  set(&State::survey, survey);
  std::string reply;
  for (const std::string& host : known_hosts()) {
    if (!policy.members.contains(host)) reply += fmt::format("removed {}\n", host);
  }
  return have_all_replied(survey) ? reply + "all replied\n" : reply;
}

Result<void> CopyService::answer_queries() {
  return serve_queries(paths_.service_socket(), std::bind_front(&CopyService::answer, this),
                       stop_.get_token());
}

Result<std::string> CopyService::answer(client::CopyPacket request, const std::string& argument,
                                        const QueryProgress& progress) {
  const CopyPolicy policy = VXS_TRY(get(&State::policy));
  const CopySurvey survey = get(&State::survey);
  const bool was_reinstalled = has_earlier_history(survey, settings_.name);
  if (request == client::CopyPacket::kHosts) {
    std::set<std::string> hosts = known_hosts();
    if (was_reinstalled) hosts.insert(settings_.name + "~1");
    return fmt::to_string(fmt::join(hosts, "\n"));
  }
  if (request == client::CopyPacket::kRemoved) return list_removed(policy);
  if (policy.servers.empty()) return no_servers_error();
  if (request == client::CopyPacket::kFetch) {
    if (const auto hosts = known_hosts(); !hosts.contains(argument)) {
      return not_found("it is not a member, and no reachable history server has a copy",
                       fmt::format("the known hosts are {}", fmt::join(hosts, ", ")));
    }
    if (argument == settings_.name && !was_reinstalled)
      return not_found("no reachable history server has an earlier history of this host",
                       "see 'vxs pool copies'");
    // The follower needs the survey that has found the earlier history.
    if (argument == settings_.name) (void)plan_copies();
    VXS_TRY(copies_.request(argument, progress));
    return "";
  }
  if (policy.is_server(settings_.name)) return search_copies(argument);
  for (const Member& server : policy.servers) {
    const auto last = survey.inventories.find(server.name);
    if (last != survey.inventories.end() && !last->second) continue;
    if (!progress("searching the copies on " + server.name)) break;
    const std::string search = fmt::format("{} {}", kSearchRequest, argument);
    if (auto hosts = read_text_reply(open(server, search, stop_.get_token()))) return hosts;
  }
  return rejected("no history server is reachable", "see 'vxs pool copies'");
}

Result<CopySurvey> survey_copies(Etcd& etcd, const std::string& host,
                                 const ClientOptions& credentials,
                                 const std::set<std::string>& skipped) {
  CopyPolicy policy = VXS_TRY(read_copy_policy(etcd));
  if (policy.servers.empty()) return CopySurvey{.policy = std::move(policy)};
  const TunnelOptions tunnel{.host = host, .credentials = credentials};
  const auto tunnels = VXS_TRY(start_tunnels(tunnel));
  return survey_copies(std::move(policy), std::bind_front(&Tunnels::open_history, tunnels.get()),
                       {}, skipped);
}

}  // namespace vxs::replication
