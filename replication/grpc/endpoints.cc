#include "replication/grpc/endpoints.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <thread>
#include <utility>

#include "replication/grpc/certificate.hh"
#include "replication/grpc/tls.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

/// A probe may take this many call timeouts: one round trip for TCP, two for TLS, one for HTTP/2
/// and one for the request.
constexpr int kProbeRoundTrips = 5;
/// A probe continues in the background if it takes longer than this.
constexpr std::chrono::milliseconds kMaxConnectWait{3000};
/// After an inconclusive reply, the other endpoints get at least this much more time.
constexpr std::chrono::milliseconds kMinSurveyGrace{200};
/// An endpoint counts as silent after this time, or after this multiple of the time that the
/// connection to another one took.
constexpr std::chrono::milliseconds kMinPatience{1000};
constexpr int kPatienceFactor = 4;
/// Intervals between the probes of an endpoint: if it is usable, if only others are, and if none
/// is.
constexpr std::chrono::milliseconds kEndpointRefresh{5000}, kEndpointRetry{1000},
    kUrgentEndpointRetry{100};
/// etcd rejects pings that are less than 5 s apart.
constexpr int kEtcdKeepaliveMs = 10'000;

Result<std::shared_ptr<grpc::Channel>> open_etcd_channel(const EtcdUrl& url,
                                                         const ClientOptions& options) {
  const auto timeout_ms = static_cast<int>(options.call_timeout.count()) * kProbeRoundTrips;
  grpc::ChannelArguments arguments;
  // The default limit is 4 MiB, and exceeding it looks like a server failure.
  arguments.SetMaxReceiveMessageSize(-1);
  // Despite its name, this is the time after which gRPC abandons an attempt to connect.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, timeout_ms);
  // Keepalive also sets TCP_USER_TIMEOUT, which ends a connection whose packets are being lost.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, kEtcdKeepaliveMs);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, timeout_ms);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  // A retry would use a new connection, which has not been probed.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  // Otherwise a new channel would inherit the failed connection of the one that it replaces.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  auto credentials = grpc::InsecureChannelCredentials();
  if (url.tls) {
    const auto tls = VXS_TRY(load_tls_options(options));
    credentials = grpc::SslCredentials(tls);
  }
  return grpc::CreateCustomChannel(url.target, credentials, arguments);
}

bool is_call_timeout(const grpc::Status& status) {
  // etcd receives the deadline too, and may be the first to report that it has passed.
  return status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED ||
         status.error_message().ends_with("deadline exceeded");
}

std::string connection_advice(const EtcdUrl& url, const ClientOptions& options) {
  for (const std::string& path : {options.cert, options.ca}) {
    if (!url.tls || path.empty()) continue;
    if (const auto valid = check_validity_period(path); !valid) return valid.error().text();
  }
  return "check that etcd is running, the URL scheme (http or https), the ca, cert and key "
         "settings, and that etcd's certificate has not expired";
}

/// Returns the error message, or "".
std::string update_endpoint_cache(const std::string& path, const std::string& text) {
  if (path.empty() || read_text(path).value_or("") == text) return {};
  std::error_code ignored;
  std::filesystem::create_directory(std::filesystem::path(path).parent_path(), ignored);
  const auto written = replace_file(path, text);
  // Other clients on this host write the same text at about the same time.
  if (written || read_text(path).value_or("") == text) return {};
  return os_error("cannot save etcd's endpoints in", path, written.error()).value().message;
}

}  // namespace

EtcdMembership to_membership(const etcdserverpb::MemberListResponse& response) {
  EtcdMembership membership{.cluster = response.header().cluster_id()};
  for (const auto& member : response.members()) {
    membership.members.push_back(
        {.id = member.id(),
         .name = member.name(),
         .urls = {member.client_urls().begin(), member.client_urls().end()},
         .is_learner = member.is_learner(),
         .peer_urls = {member.peer_urls().begin(), member.peer_urls().end()}});
  }
  std::ranges::sort(membership.members, {}, &EtcdMember::id);
  return membership;
}

Endpoints::Endpoints(const ClientOptions& options, const std::vector<EtcdUrl>& seeds,
                     CallQueue& queue)
    : options_(options), queue_(queue) {
  add(seeds);
  for (const Endpoint& endpoint : endpoints_) seeds_.push_back(endpoint.url);
  if (const auto cache = read_text(options.endpoint_cache)) {
    add(parse_endpoint_cache(*cache, seeds_, options.insecure));
  }
}

Endpoints::~Endpoints() {
  for (const Endpoint& endpoint : endpoints_) {
    if (endpoint.probe) (void)endpoint.probe->finish();
  }
}

Result<Endpoints::Connection> Endpoints::select() {
  collect_probes();
  start_probes(kEndpointRetry);
  if (views_changed_) {
    const auto start = Clock::now();
    const ClusterView chosen = VXS_TRY(wait_for_cluster());
    if (cluster_.members.empty()) first_connect_ = Clock::now() - start;
    cluster_ = chosen.membership;
    views_changed_ = false;
    discover();
  }
  // This ends at the latest at the endpoint whose view was chosen.
  current_ %= size();
  while (!is_usable(endpoints_[current_])) current_ = (current_ + 1) % size();
  return Connection{endpoints_[current_].channel, *endpoints_[current_].view};
}

Error Endpoints::record_failure(const grpc::Status& status) {
  Endpoint& endpoint = endpoints_[current_++];
  endpoint.error = describe(endpoint, status);
  if (is_call_timeout(status) || status.error_code() == grpc::StatusCode::UNAVAILABLE) {
    endpoint.view.reset();
    views_changed_ = true;
    start_probe(endpoint);
  }
  return endpoint.error;
}

std::vector<ClusterView> Endpoints::survey() {
  collect_probes();
  for (Endpoint& endpoint : endpoints_) {
    endpoint.view.reset();
    start_probe(endpoint);
  }
  views_changed_ = true;
  const auto deadline = Clock::now() + connect_wait();
  while (is_probing() && Clock::now() < deadline) wait_for_probe(deadline);
  return views();
}

std::vector<ClusterView> Endpoints::latest_views(Clock::duration patience) {
  collect_probes();
  start_probes(kEndpointRetry);
  for (const Endpoint& endpoint : endpoints_) {
    const auto deadline = endpoint.probed_at + patience;
    while (endpoint.probe && !endpoint.view && endpoint.error.message.empty() &&
           Clock::now() < deadline)
      wait_for_probe(deadline);
  }
  return views();
}

Endpoints::Clock::duration Endpoints::patience() const {
  return std::clamp<Clock::duration>(first_connect_ * kPatienceFactor, kMinPatience,
                                     kMaxConnectWait);
}

bool Endpoints::contains(const EtcdUrl& url) const {
  return std::ranges::count(endpoints_, url, &Endpoint::url) > 0;
}

std::chrono::milliseconds Endpoints::connect_wait() const {
  return std::min(options_.call_timeout * kProbeRoundTrips, kMaxConnectWait);
}

// --- Probes -----------------------------------------------------------------

bool Endpoints::Endpoint::is_connected() const {
  return channel && channel->GetState(false) == GRPC_CHANNEL_READY;
}

void Endpoints::start_probes(Clock::duration retry_interval) {
  for (Endpoint& endpoint : endpoints_) {
    const Clock::duration interval = is_usable(endpoint) ? kEndpointRefresh : retry_interval;
    if (Clock::now() >= endpoint.probed_at + interval) start_probe(endpoint);
  }
}

void Endpoints::start_probe(Endpoint& endpoint) {
  if (endpoint.probe) return;
  endpoint.probed_at = Clock::now();
  if (!endpoint.is_connected()) {
    endpoint.view.reset();
    views_changed_ = true;
    auto channel = open_etcd_channel(endpoint.url, options_);
    if (!channel) {
      endpoint.error = {.message = channel.error().text()};
      return;
    }
    endpoint.channel = *std::move(channel);
  }
  // The member answers from its own state, so this needs no quorum.
  endpoint.probe = queue_.start(endpoint.channel, &etcdserverpb::Cluster::Stub::AsyncMemberList, {},
                                options_.call_timeout * kProbeRoundTrips);
}

void Endpoints::collect_probes() {
  for (Endpoint& endpoint : endpoints_) {
    if (endpoint.probe && (endpoint.probe->is_done || Clock::now() >= endpoint.probe->deadline)) {
      const auto probe = std::exchange(endpoint.probe, nullptr);
      views_changed_ = true;
      if (const grpc::Status status = probe->finish(); status.ok()) {
        endpoint.view = {endpoint.url, probe->response.header().member_id(),
                         to_membership(probe->response)};
        endpoint.error = {};
      } else {
        endpoint.error = describe(endpoint, status);
        if (status.error_code() == grpc::StatusCode::PERMISSION_DENIED) {
          endpoint.error.message +=
              " for the member list. If this is etcd 3.4.42, 3.5.28 or 3.6.9, upgrade it";
        }
        endpoint.view.reset();
        endpoint.channel.reset();
      }
    }
    // The server may return as part of another cluster.
    if (endpoint.view && !endpoint.is_connected()) {
      endpoint.view.reset();
      views_changed_ = true;
    }
  }
}

void Endpoints::wait_for_probe(Clock::time_point deadline) {
  for (const Endpoint& endpoint : endpoints_) {
    if (endpoint.probe) deadline = std::min(deadline, endpoint.probe->deadline);
  }
  queue_.wait_until(deadline, [this] {
    return std::ranges::any_of(
        endpoints_, [](const Endpoint& each) { return each.probe && each.probe->is_done; });
  });
  collect_probes();
}

bool Endpoints::is_probing() const {
  return std::ranges::any_of(endpoints_,
                             [](const Endpoint& each) { return each.probe != nullptr; });
}

bool Endpoints::is_usable(const Endpoint& endpoint) const {
  return endpoint.view && is_same_cluster(endpoint.view->membership, cluster_);
}

std::vector<ClusterView> Endpoints::views() const {
  std::vector<ClusterView> views;
  for (const Endpoint& endpoint : endpoints_) {
    if (endpoint.view) views.push_back(*endpoint.view);
  }
  return views;
}

// --- Choice of the cluster --------------------------------------------------

Result<ClusterView> Endpoints::choose() const {
  if (const auto replies = views(); !replies.empty()) {
    return choose_cluster(replies, seeds_.size(), cluster_.cluster);
  }
  // An error from a server is more informative than a failure to connect.
  const Endpoint& best = *std::ranges::max_element(endpoints_, {}, [](const Endpoint& each) {
    const bool is_silent = each.error.code == ECONNREFUSED || each.error.code == ETIMEDOUT;
    return std::pair(!each.error.message.empty() && !is_silent, each.is_connected());
  });
  if (!best.error.message.empty()) return tl::unexpected(best.error);
  return tl::unexpected(describe(best, {grpc::StatusCode::DEADLINE_EXCEEDED, "Deadline Exceeded"}));
}

bool Endpoints::is_conclusive(const ClusterView& view) const {
  if (!cluster_.members.empty()) return is_same_cluster(view.membership, cluster_);
  const auto urls = discover_urls(view, options_.insecure);
  return std::ranges::all_of(
      endpoints_, [&](const Endpoint& each) { return std::ranges::count(urls, each.url) > 0; });
}

Result<ClusterView> Endpoints::wait_for_cluster() {
  auto choice = choose();
  if (choice && is_conclusive(*choice)) return choice;
  // A refused connection fails at once, so a caller that retries would otherwise spin.
  if (!choice && !is_probing()) {
    std::this_thread::sleep_until(endpoints_.front().probed_at + kUrgentEndpointRetry);
  }
  start_probes(kUrgentEndpointRetry);
  const auto start = Clock::now();
  // A process that has not used etcd yet holds no lease, so it can wait longer.
  auto deadline =
      start +
      (cluster_.members.empty() ? connect_wait() : std::min(options_.call_timeout, connect_wait()));
  for (;; wait_for_probe(deadline)) {
    choice = choose();
    const auto now = Clock::now();
    if ((choice && is_conclusive(*choice)) || !is_probing() || now >= deadline) return choice;
    if (!choice) continue;
    deadline = std::min(deadline, now + std::max<Clock::duration>(now - start, kMinSurveyGrace));
  }
}

void Endpoints::discover() {
  // After --force-new-cluster, the former members must still be probed, to find the conflict.
  if (cluster_.members.size() == 1) return;
  std::vector<EtcdUrl> urls;
  for (const Endpoint& endpoint : endpoints_) {
    if (!is_usable(endpoint)) continue;
    auto listed = discover_urls(*endpoint.view, options_.insecure);
    if (listed.size() > urls.size()) urls = std::move(listed);
  }
  if (urls.empty()) return;
  std::erase_if(endpoints_, [&](const Endpoint& each) {
    return !each.probe && !each.view && std::ranges::count(urls, each.url) == 0 &&
           std::ranges::count(seeds_, each.url) == 0;
  });
  add(urls);
  // `vxs pool join` deletes the cache while clients of the obsolete cluster are still running.
  if (std::exchange(discovered_, urls) == urls && cache_error_.empty()) return;
  cache_error_ =
      update_endpoint_cache(options_.endpoint_cache, format_endpoint_cache(seeds_, urls));
}

void Endpoints::add(const std::vector<EtcdUrl>& urls) {
  for (const EtcdUrl& url : urls) {
    if (!contains(url)) endpoints_.push_back({url});
  }
}

Error Endpoints::describe(const Endpoint& endpoint, const grpc::Status& status) const {
  std::string error = fmt::format("etcd at {}: ", endpoint.url.target);
  if (!endpoint.view && !endpoint.is_connected()) {
    return {.code = ECONNREFUSED,
            .message = error + "cannot connect; " + connection_advice(endpoint.url, options_)};
  }
  error += status.error_message();
  if (!is_call_timeout(status)) {
    return {.code = status.error_code() == grpc::StatusCode::UNAVAILABLE ? EHOSTDOWN : 0,
            .message = error};
  }
  error += fmt::format("; no reply within {} ms", options_.call_timeout.count());
  if (!options_.timeout_setting.empty())
    error += ". If etcd is healthy but slow or distant, raise " + options_.timeout_setting;
  return {.code = ETIMEDOUT, .message = error};
}

}  // namespace vxs::replication
