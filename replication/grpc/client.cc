#include "replication/grpc/client.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <future>
#include <set>
#include <utility>

#include "etcd.grpc.pb.h"
#include "replication/grpc/endpoints.hh"
#include "replication/grpc/member_metrics.hh"
#include "replication/grpc/peer_probe.hh"
#include "replication/grpc/tls.hh"

namespace vxs::replication {
namespace {

namespace pb = etcdserverpb;

/// Bounds of the timeout of one call. etcd normally replies within a few milliseconds, but does not
/// reply during a leader election.
constexpr std::chrono::milliseconds kMinCallTimeout{300}, kMaxCallTimeout{10'000};
constexpr int kMaxAuthAttempts = 3;

constexpr const char* kNoSpaceHint =
    "to free space, run 'etcdctl compact REVISION', then 'etcdctl defrag' on each member, then "
    "'etcdctl alarm disarm'";

Page to_page(pb::RangeResponse& response) {
  Page page;
  page.more = response.more();
  page.revision = response.header().revision();
  page.cluster = response.header().cluster_id();
  page.keys.reserve(static_cast<std::size_t>(response.kvs_size()));
  for (pb::KeyValue& entry : *response.mutable_kvs()) {
    page.keys.push_back(
        {std::move(*entry.mutable_key()), std::move(*entry.mutable_value()), entry.mod_revision()});
  }
  return page;
}

pb::RangeRequest encode(const ReadRequest& query) {
  pb::RangeRequest request;
  request.set_key(query.from);
  request.set_range_end(query.to);
  request.set_limit(query.limit);
  request.set_revision(query.revision);
  request.set_keys_only(query.keys_only);
  return request;
}

pb::TxnRequest encode(const Transaction& transaction) {
  pb::TxnRequest request;
  for (const Guard& guard : transaction.guards) {
    pb::Compare* revision = request.add_compare();
    revision->set_target(2);  // MOD
    revision->set_key(guard.key);
    revision->set_mod_revision(guard.revision);
    if (guard.value.empty()) continue;
    pb::Compare* value = request.add_compare();
    value->set_target(3);  // VALUE
    value->set_key(guard.key);
    value->set_value(guard.value);
  }
  for (const std::string& key : transaction.deleted_keys) {
    request.add_success()->mutable_request_delete_range()->set_key(key);
  }
  for (const std::string& prefix : transaction.deleted_prefixes) {
    auto* delete_request = request.add_success()->mutable_request_delete_range();
    delete_request->set_key(prefix);
    delete_request->set_range_end(end_of_prefix(prefix));
  }
  for (const Transaction::Put& put : transaction.puts) {
    auto* put_request = request.add_success()->mutable_request_put();
    put_request->set_key(put.key);
    put_request->set_value(put.value);
  }
  return request;
}

/// Returns the key to name if `transaction` is denied.
std::string_view first_changed_key(const Transaction& transaction) {
  if (!transaction.puts.empty()) return transaction.puts.front().key;
  if (!transaction.deleted_keys.empty()) return transaction.deleted_keys.front();
  if (!transaction.deleted_prefixes.empty()) return transaction.deleted_prefixes.front();
  return {};
}

bool is_stale_authorisation(const grpc::Status& status) {
  // The wording depends on the version of etcd.
  return status.error_message().ends_with("revision of auth store is old") ||
         status.error_message().ends_with("revision in header is old");
}

std::vector<std::string> alarm_names(const pb::AlarmResponse& response) {
  std::set<std::string> names;
  for (const pb::AlarmMember& member : response.alarms()) {
    if (member.alarm() == 1) names.insert("NOSPACE");
    if (member.alarm() == 2) names.insert("CORRUPT");
    if (member.alarm() > 2) names.insert(fmt::format("type {}", member.alarm()));
  }
  return {names.begin(), names.end()};
}

class Client final : public Etcd {
 public:
  Client(ClientOptions options, const std::vector<EtcdUrl>& seeds)
      : options_(std::move(options)), endpoints_(options_, seeds, queue_) {}

  Result<Page> read(const ReadRequest& query) override {
    auto response = VXS_TRY(call_any(&pb::KV::Stub::AsyncRange, encode(query), query.from));
    return to_page(response);
  }

  Result<std::vector<Page>> read_batch(std::span<const ReadRequest> queries) override {
    std::vector<Page> pages;
    if (queries.empty()) return pages;
    pb::TxnRequest request;
    for (const ReadRequest& query : queries) {
      *request.add_success()->mutable_request_range() = encode(query);
    }
    auto response = VXS_TRY(call_any(&pb::KV::Stub::AsyncTxn, request, queries.front().from));
    for (pb::ResponseOp& reply : *response.mutable_responses()) {
      // Only the outer header has the cluster ID.
      *reply.mutable_response_range()->mutable_header() = response.header();
      pages.push_back(to_page(*reply.mutable_response_range()));
    }
    if (pages.size() != queries.size()) return io_error("incomplete reply from etcd");
    return pages;
  }

  CommitResult commit(const Transaction& transaction) override {
    const auto connection = endpoints_.select();
    if (!connection)
      return {.error = connection.error().text(), .error_code = connection.error().code};
    const auto response = call(*connection, &pb::KV::Stub::AsyncTxn, encode(transaction),
                               first_changed_key(transaction));
    if (!response) return {.error = response.error().text(), .error_code = response.error().code};
    return {.outcome = response->succeeded() ? CommitResult::Outcome::kCommitted
                                             : CommitResult::Outcome::kGuardFailed,
            .revision = response->header().revision(),
            .cluster = response->header().cluster_id()};
  }

  Result<EtcdMembership> membership() override {
    const std::uint64_t previous = last_member_;
    const auto response =
        VXS_TRY(call_any(&pb::Cluster::Stub::AsyncMemberList, {}, "the member list"));
    // Another member may lag behind the one that served the preceding read.
    if (previous != 0 && previous != last_member_) {
      return io_error("cannot list etcd's members: the connection was lost. Try again");
    }
    return to_membership(response);
  }

  Result<EtcdHealth> health() override {
    VXS_TRY(endpoints_.select());  // discovers the endpoints to survey
    const std::vector<ClusterView> views = endpoints_.survey();
    const auto connection = VXS_TRY(endpoints_.select());
    EtcdHealth health{.endpoint_conflict = describe_conflict(views),
                      .cache_error = endpoints_.cache_error()};
    std::vector<std::future<EtcdMemberHealth>> members;
    members.reserve(connection.view.membership.members.size());
    for (const EtcdMember& member : connection.view.membership.members) {
      members.push_back(
          std::async(std::launch::async, [&] { return inspect(member, connection.view, views); }));
    }
    if (const auto alarms = call_any(&pb::Maintenance::Stub::AsyncAlarm, {}, "the alarms")) {
      health.alarms = alarm_names(*alarms);
    } else {
      health.alarms_error = alarms.error().text();
    }
    for (auto& member : members) health.members.push_back(member.get());
    std::vector<EtcdMember> running;
    for (const EtcdMemberHealth& server : health.members) {
      if (server.is_running) running.push_back(server.member);
    }
    health.peer_links = probe_peer_links(running, endpoints_.connect_wait());
    return health;
  }

  std::vector<EtcdReply> probe(const std::vector<EtcdMember>& servers) override {
    std::vector<EtcdUrl> outsiders;
    for (const EtcdMember& server : servers) {
      for (const std::string& text : server.urls) {
        const auto url = parse_etcd_url(text, options_.insecure);
        if (url && !endpoints_.contains(*url)) outsiders.push_back(*url);
      }
    }
    watch_outsiders(outsiders);
    std::vector<ClusterView> views = endpoints_.latest_views(endpoints_.patience());
    if (outsiders_)
      std::ranges::move(outsiders_->latest_views(endpoints_.patience()), std::back_inserter(views));
    std::vector<EtcdReply> replies;
    replies.reserve(views.size());
    for (const ClusterView& view : views) {
      replies.push_back({format_etcd_url(view.url), view.member, view.membership.cluster,
                         are_separate(view.membership, endpoints_.cluster())});
    }
    return replies;
  }

 private:
  /// Starts to probe URLs that are not among the endpoints.
  void watch_outsiders(const std::vector<EtcdUrl>& urls) {
    if (urls == outsider_urls_) return;
    outsider_urls_ = urls;
    outsiders_.reset();
    if (!urls.empty()) (void)outsiders_.emplace(options_, urls, queue_).latest_views({});
  }

  /// `chosen` is the view of the cluster in use. See read_member_metrics() for the calling thread.
  [[nodiscard]] EtcdMemberHealth inspect(const EtcdMember& member, const ClusterView& chosen,
                                         const std::vector<ClusterView>& views) const {
    const auto view = std::ranges::find(views, member.id, &ClusterView::member);
    const bool has_replied = view != views.end();
    if (has_replied && !is_same_cluster(view->membership, chosen.membership)) {
      return {.member = member,
              .error = "it disagrees about the members of the cluster",
              .is_running = true};
    }
    if (member.urls.empty()) return {.member = member, .error = "it has never started"};
    const auto urls =
        has_replied ? std::vector{view->url} : usable_urls(member, chosen.url, options_.insecure);
    if (urls.empty()) return {.member = member, .error = "it advertises no usable client URL"};
    auto health = read_member_metrics(urls.front(), options_, endpoints_.connect_wait());
    if (health) {
      health->member = member;
      return *health;
    }
    if (!has_replied) return {.member = member, .error = health.error().text()};
    return {.member = member,
            .size_error =
                fmt::format("cannot read {}/metrics: {}", view->url.target, health.error().text()),
            .is_running = true};
  }

  /// Calls `method` on the connection that was selected last. `subject` names the key or other
  /// object of the request in error messages.
  template <typename Stub, typename Request, typename Response>
  Result<Response> call(const Endpoints::Connection& connection,
                        AsyncMethod<Stub, Request, Response> method, const Request& request,
                        std::string_view subject) {
    std::shared_ptr<Call<Response>> pending;
    grpc::Status status;
    // etcd rejects the requests that are in progress when any user or role changes, as happens when
    // a host is added. They have no effect, so even a transaction can be repeated.
    for (int attempt = 0; attempt < kMaxAuthAttempts; ++attempt) {
      pending = queue_.start(connection.channel, method, request, options_.call_timeout);
      queue_.wait_until(pending->deadline, [&] { return pending->is_done.load(); });
      status = pending->finish();
      if (!is_stale_authorisation(status)) break;
    }
    // etcd 3.4 sends the alarms without a cluster ID.
    const std::uint64_t cluster = status.ok() ? pending->response.header().cluster_id() : 0;
    if (cluster != 0 && cluster != connection.view.membership.cluster) {
      status = {grpc::StatusCode::UNAVAILABLE, "the reply is from another cluster"};
    }
    if (status.ok()) {
      last_member_ = connection.view.member;
      return std::move(pending->response);
    }
    Error error = endpoints_.record_failure(status);
    if (status.error_message().find("space exceeded") != std::string::npos) {
      return with_hint(io_error(std::move(error.message), ENOSPC), kNoSpaceHint);
    }
    if (status.error_code() == grpc::StatusCode::PERMISSION_DENIED) {
      return with_hint(
          io_error(fmt::format("{} for {}", error.message, subject), EACCES),
          "the etcd user is the certificate's common name: check cert and name in [replication], "
          "and that this host has been added to the pool ('vxs pool add')");
    }
    return tl::unexpected(std::move(error));
  }

  /// Tries the endpoints in turn. Only for requests that change nothing.
  template <typename Stub, typename Request, typename Response>
  Result<Response> call_any(AsyncMethod<Stub, Request, Response> method, const Request& request,
                            std::string_view subject) {
    Result<Response> response;
    for (std::set<std::string> tried; tried.size() < endpoints_.size();) {
      const auto connection = VXS_TRY(endpoints_.select());
      if (!tried.insert(connection.view.url.target).second) break;
      response = call(connection, method, request, subject);
      if (response) break;
    }
    return response;
  }

  const ClientOptions options_;
  CallQueue queue_;
  Endpoints endpoints_;
  std::vector<EtcdUrl> outsider_urls_;
  std::optional<Endpoints> outsiders_;  ///< only probed; unset if there are none
  std::uint64_t last_member_ = 0;       ///< the member that answered the last call, or 0
};

}  // namespace

Result<std::unique_ptr<Etcd>> connect(const ClientOptions& options) {
  if (options.members.empty()) return invalid("no etcd endpoint is configured");
  VXS_TRY(load_tls_options(options));
  std::vector<EtcdUrl> seeds;
  for (const std::string& text : options.members) {
    auto url = VXS_TRY(parse_etcd_url(text, options.insecure));
    seeds.push_back(std::move(url));
  }
  ClientOptions limited = options;
  limited.call_timeout = std::clamp(options.call_timeout, kMinCallTimeout, kMaxCallTimeout);
  return std::make_unique<Client>(std::move(limited), seeds);
}

}  // namespace vxs::replication
