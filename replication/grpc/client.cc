#include "replication/grpc/client.hh"

#include <fmt/format.h>
#include <grpcpp/grpcpp.h>

#include <cstring>
#include <optional>

#include "etcd.grpc.pb.h"
#include "replication/grpc/tls.hh"
#include "store/base/result.hh"

namespace vxs::replication {
namespace {

namespace pb = etcdserverpb;

/// Timeout of one call. etcd normally replies within a few milliseconds, but does not reply during
/// a leader election.
constexpr std::int64_t kCallTimeoutMs = 300;
/// Timeout for connecting to a member before moving on to the next one.
constexpr std::int64_t kConnectTimeoutMs = 100;
/// The connect timeout until the first successful call. It is longer because a TLS handshake can be
/// slow on a busy machine. The delay is harmless, because a process that has just started holds no
/// lease that could expire.
constexpr std::int64_t kInitialConnectTimeoutMs = 1000;
/// Bounds of the reconnect backoff. gRPC's default grows to two minutes.
constexpr int kMinReconnectBackoffMs = 50;
constexpr int kMaxReconnectBackoffMs = 200;

constexpr const char* kNoSpaceHint =
    ". To free space, run 'etcdctl compact REVISION', then 'etcdctl defrag' on each member, then "
    "'etcdctl alarm disarm'";

struct Address {
  std::string target;  ///< "host:port"
  bool tls = false;
};

Result<Address> parse_address(const std::string& url, bool insecure) {
  const bool tls = url.starts_with("https://");
  if (!tls && !url.starts_with("http://")) {
    return invalid(
        fmt::format("invalid etcd URL '{}': expected https:// or http:// at the start", url));
  }
  std::string target = url.substr(tls ? 8 : 7);
  while (target.ends_with('/')) target.pop_back();
  const std::size_t colon = target.rfind(':');
  if (target.empty() || target.find('/') != std::string::npos) {
    return invalid(fmt::format("invalid etcd URL '{}': expected https://HOST:PORT", url));
  }
  if (colon == std::string::npos || target.ends_with(']')) target += ":2379";
  if (!tls && !insecure && !is_loopback(target)) {
    return invalid(
        fmt::format("refusing unencrypted connection to {}: use https, or set insecure = true "
                    "(--insecure) on a trusted network",
                    url));
  }
  return Address{std::move(target), tls};
}

grpc::ChannelArguments channel_arguments() {
  grpc::ChannelArguments arguments;
  // The default limit is 4 MiB, and exceeding it looks like a server failure.
  arguments.SetMaxReceiveMessageSize(-1);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kMinReconnectBackoffMs);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kMinReconnectBackoffMs);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kMaxReconnectBackoffMs);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return arguments;
}

/// Returns the key that a request accesses, for use in error messages.
const std::string& request_key(const pb::RangeRequest& request) { return request.key(); }
const std::string& request_key(const pb::TxnRequest& request) {
  return request.compare().empty() ? request.success(0).request_range().key()
                                   : request.compare(0).key();
}
std::string request_key(const pb::CompactionRequest& /*request*/) { return {}; }

/// Returns advice for a "permission denied" error, or "" for any other error. The advice names the
/// prefix that the user needs, e.g. "/vxs/store/host-a/" for the key "/vxs/store/host-a/leader".
std::string permission_hint(const grpc::Status& status, const std::string& key) {
  if (status.error_code() != grpc::StatusCode::PERMISSION_DENIED || key.empty()) return {};
  std::size_t end = 0;
  for (int slashes = 0; slashes < 4 && end < key.size(); ++end) slashes += key[end] == '/' ? 1 : 0;
  return fmt::format(
      " for {0}. The etcd user is the certificate's common name: use another certificate, or run "
      "'etcdctl role grant-permission ROLE --prefix=true readwrite {0}' for one of the user's "
      "roles (read is enough to query)",
      key.substr(0, end));
}

class Client final : public Etcd {
 public:
  void add_member(const Address& address, const grpc::SslCredentialsOptions& tls_options) {
    const auto credentials =
        address.tls ? grpc::SslCredentials(tls_options) : grpc::InsecureChannelCredentials();
    auto channel = grpc::CreateCustomChannel(address.target, credentials, channel_arguments());
    auto stub = pb::KV::NewStub(channel);
    members_.push_back({address.target, std::move(channel), std::move(stub)});
  }

  Result<Page> read(const ReadRequest& query) override {
    const pb::RangeRequest request = encode(query);
    pb::RangeResponse response;
    std::string error;
    for (std::size_t attempt = 0; attempt < members_.size(); ++attempt) {
      if (call(&pb::KV::Stub::Range, request, response, error)) return to_page(response);
    }
    return io_error(error);
  }

  Result<std::vector<Page>> read_batch(std::span<const ReadRequest> queries) override {
    std::vector<Page> pages;
    if (queries.empty()) return pages;
    pb::TxnRequest request;
    for (const ReadRequest& query : queries)
      *request.add_success()->mutable_request_range() = encode(query);
    pb::TxnResponse response;
    std::string error;
    for (std::size_t attempt = 1; !call(&pb::KV::Stub::Txn, request, response, error); ++attempt) {
      if (attempt == members_.size()) return io_error(error);
    }
    for (pb::ResponseOp& reply : *response.mutable_responses())
      pages.push_back(to_page(*reply.mutable_response_range()));
    if (pages.size() != queries.size()) return io_error("incomplete reply from etcd");
    return pages;
  }

  CommitResult commit(const Transaction& transaction) override {
    const pb::TxnRequest request = encode(transaction);
    pb::TxnResponse response;
    CommitResult result;
    if (!call(&pb::KV::Stub::Txn, request, response, result.error)) return result;
    result.outcome = response.succeeded() ? CommitResult::Outcome::kCommitted
                                          : CommitResult::Outcome::kGuardFailed;
    result.revision = response.header().revision();
    result.cluster = response.header().cluster_id();
    return result;
  }

  Result<void> compact(std::int64_t revision) override {
    pb::CompactionRequest request;
    request.set_revision(revision);
    pb::CompactionResponse response;
    std::string error;
    if (!call(&pb::KV::Stub::Compact, request, response, error)) return io_error(error);
    return {};
  }

 private:
  struct Member {
    std::string target;
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<pb::KV::Stub> stub;
  };

  /// Returns a deadline `ms` from now. Uses the monotonic clock, so that changes to the system time
  /// have no effect.
  static gpr_timespec deadline_after(std::int64_t ms) {
    return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(ms, GPR_TIMESPAN));
  }
  /// Waits until the channel is connected. gRPC makes progress on a connection only while a thread
  /// waits for it, so calls that fail immediately would never reconnect.
  grpc::Status wait_until_connected(grpc::Channel& channel) const {
    if (channel.GetState(true) == GRPC_CHANNEL_READY ||
        channel.WaitForConnected(deadline_after(connect_timeout_ms_))) {
      return grpc::Status::OK;
    }
    return {grpc::StatusCode::UNAVAILABLE,
            "cannot connect; check that etcd is running, the URL scheme (http or https), the ca, "
            "cert and key settings, and that the certificates have not expired"};
  }

  /// Calls `method` on the current member. On failure, sets `error`, switches to the next member
  /// and returns false.
  template <typename Request, typename Response>
  bool call(grpc::Status (pb::KV::Stub::*method)(grpc::ClientContext*, const Request&, Response*),
            const Request& request, Response& response, std::string& error) {
    const Member& member = members_[current_];
    response.Clear();
    grpc::Status status = wait_until_connected(*member.channel);
    grpc::ClientContext context;
    context.set_deadline(deadline_after(kCallTimeoutMs));
    if (status.ok()) status = (member.stub.get()->*method)(&context, request, &response);
    if (status.ok()) {
      connect_timeout_ms_ = kConnectTimeoutMs;
      return true;
    }
    error = fmt::format("etcd at {}: {}", member.target, status.error_message());
    if (error.find("space exceeded") != std::string::npos) error += kNoSpaceHint;
    current_ = (current_ + 1) % members_.size();
    error += permission_hint(status, request_key(request));
    return false;
  }

  static Page to_page(pb::RangeResponse& response) {
    Page page;
    page.more = response.more();
    page.revision = response.header().revision();
    page.cluster = response.header().cluster_id();
    page.keys.reserve(static_cast<std::size_t>(response.kvs_size()));
    for (pb::KeyValue& entry : *response.mutable_kvs()) {
      page.keys.push_back({std::move(*entry.mutable_key()), std::move(*entry.mutable_value()),
                           entry.mod_revision()});
    }
    return page;
  }

  static pb::RangeRequest encode(const ReadRequest& query) {
    pb::RangeRequest request;
    request.set_key(query.from);
    request.set_range_end(query.to);
    request.set_limit(query.limit);
    request.set_revision(query.revision);
    request.set_keys_only(query.keys_only);
    return request;
  }

  static pb::TxnRequest encode(const Transaction& transaction) {
    pb::TxnRequest request;
    pb::Compare* guard = request.add_compare();
    guard->set_target(2);  // MOD
    guard->set_key(transaction.guard);
    guard->set_mod_revision(transaction.guard_revision);
    if (!transaction.guard_value.empty()) {
      pb::Compare* value_guard = request.add_compare();
      value_guard->set_target(3);  // VALUE
      value_guard->set_key(transaction.guard);
      value_guard->set_value(transaction.guard_value);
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

  std::vector<Member> members_;
  std::size_t current_ = 0;  ///< index of the member that receives the next call
  std::int64_t connect_timeout_ms_ = kInitialConnectTimeoutMs;
};

}  // namespace

Result<std::unique_ptr<Etcd>> connect(const ClientOptions& options) {
  if (options.members.empty()) return invalid("no etcd endpoint is configured");
  const auto tls_options = VXS_TRY(load_tls_options(options));
  auto client = std::make_unique<Client>();
  for (const std::string& url : options.members) {
    const auto address = VXS_TRY(parse_address(url, options.insecure));
    client->add_member(address, tls_options);
  }
  return client;
}

}  // namespace vxs::replication
