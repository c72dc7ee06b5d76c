// The connections of one etcd client. For this directory only, because it includes gRPC headers.
//
// Each endpoint is *probed* for its member list before its first call, after a lost connection or a
// timeout, and every few seconds. etcd/discovery.hh decides from the replies which endpoints to
// use. Probes run in the background, so a dead member delays no call while another one is usable.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "etcd.grpc.pb.h"
#include "replication/etcd/discovery.hh"
#include "replication/grpc/call_queue.hh"
#include "replication/grpc/client_options.hh"

namespace vxs::replication {

[[nodiscard]] EtcdMembership to_membership(const etcdserverpb::MemberListResponse& response);

/// Not thread-safe.
class Endpoints {
 public:
  using Clock = std::chrono::steady_clock;
  struct Connection {
    std::shared_ptr<grpc::Channel> channel;
    ClusterView view;
  };

  /// `options` and `queue` must outlive this object. REQUIRES: `seeds` is not empty.
  Endpoints(const ClientOptions& options, const std::vector<EtcdUrl>& seeds, CallQueue& queue);
  ~Endpoints();
  Endpoints(const Endpoints&) = delete;
  Endpoints& operator=(const Endpoints&) = delete;

  /// Returns the connection for the next call. Blocks only if no endpoint is known to be usable.
  [[nodiscard]] Result<Connection> select();
  /// Records that the call after select() failed, and moves on to the next endpoint. Returns the
  /// message for the user.
  [[nodiscard]] Error record_failure(const grpc::Status& status);
  /// Probes all endpoints, waits for them, and returns the replies.
  [[nodiscard]] std::vector<ClusterView> survey();
  /// Returns the latest replies. Waits only for an endpoint's first probe, until that is `patience`
  /// old.
  [[nodiscard]] std::vector<ClusterView> latest_views(Clock::duration patience);
  /// Returns the time after which an endpoint counts as silent, given the speed of the others.
  [[nodiscard]] Clock::duration patience() const;

  [[nodiscard]] bool contains(const EtcdUrl& url) const;
  /// Returns the cluster in use, which has no members until select() has succeeded.
  [[nodiscard]] const EtcdMembership& cluster() const { return cluster_; }
  [[nodiscard]] std::size_t size() const { return endpoints_.size(); }
  /// Returns the time for which a caller that holds no lease waits for a new connection.
  [[nodiscard]] std::chrono::milliseconds connect_wait() const;
  /// Returns why the endpoint cache is out of date, or "".
  [[nodiscard]] const std::string& cache_error() const { return cache_error_; }

 private:
  struct Endpoint {
    EtcdUrl url;
    std::shared_ptr<grpc::Channel> channel{};
    std::shared_ptr<Call<etcdserverpb::MemberListResponse>> probe{};  ///< null unless in progress
    Clock::time_point probed_at{};
    std::optional<ClusterView> view{};  ///< the latest reply on the current connection
    Error error{};                      ///< why there is no view; empty until the first failure

    [[nodiscard]] bool is_connected() const;
  };

  /// Starts the probes that are due. `retry_interval` applies to the endpoints that are not usable.
  void start_probes(Clock::duration retry_interval);
  void start_probe(Endpoint& endpoint);
  void collect_probes();
  void wait_for_probe(Clock::time_point deadline);
  [[nodiscard]] bool is_probing() const;
  [[nodiscard]] bool is_usable(const Endpoint& endpoint) const;
  [[nodiscard]] std::vector<ClusterView> views() const;

  [[nodiscard]] Result<ClusterView> choose() const;
  /// Returns whether `view` can be used without waiting for the other endpoints.
  [[nodiscard]] bool is_conclusive(const ClusterView& view) const;
  [[nodiscard]] Result<ClusterView> wait_for_cluster();
  void discover();
  void add(const std::vector<EtcdUrl>& urls);
  [[nodiscard]] Error describe(const Endpoint& endpoint, const grpc::Status& status) const;

  const ClientOptions& options_;
  CallQueue& queue_;
  std::vector<EtcdUrl> seeds_;
  std::vector<Endpoint> endpoints_;  ///< starts with the seeds
  std::size_t current_ = 0;          ///< index at which select() starts to search
  EtcdMembership cluster_;           ///< the cluster in use; initially without members
  bool views_changed_ = true;        ///< since cluster_ was chosen
  Clock::duration first_connect_{};  ///< the time that the first choice of a cluster took
  std::vector<EtcdUrl> discovered_;  ///< as last saved in the cache
  std::string cache_error_;
};

}  // namespace vxs::replication
