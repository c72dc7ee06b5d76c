#include "replication/grpc/client.hh"

#include <fmt/format.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <optional>
#include <utility>

#include "etcd.grpc.pb.h"
#include "replication/etcd/cluster_check.hh"
#include "replication/grpc/tls.hh"
#include "store/base/result.hh"

namespace vxs::replication {
namespace {

namespace pb = etcdserverpb;

using Clock = std::chrono::steady_clock;
using Millis = std::chrono::milliseconds;
using Access = ClusterCheck::Access;

/// Bounds of the timeout of one call. etcd normally replies within a few milliseconds, but does not
/// reply during a leader election.
constexpr Millis kMinCallTimeout{300}, kMaxCallTimeout{10'000};
/// An attempt to connect may take this many call timeouts: one round trip for TCP, two for TLS, one
/// for HTTP/2 and one in reserve.
constexpr int kHandshakeRoundTrips = 5;
/// Upper bounds of the time for which a call waits for a connection. The attempt to connect
/// continues afterwards. The wait can be longer until the first reply, because a process that has
/// just started holds no lease that could expire.
constexpr Millis kMaxInitialConnectWait{3000}, kMaxReconnectWait{1000};
/// Once enough endpoints have identified themselves, the others get at least this much more time.
constexpr Millis kMinSurveyGrace{200};
/// Interval between the probes of an endpoint that cannot be used.
constexpr Millis kProbeInterval{1000};
/// Interval between queries of the database size.
constexpr Millis kSizeInterval{5000};
/// Bounds of the reconnect backoff. gRPC's default grows to two minutes.
constexpr int kMinReconnectBackoffMs = 50;
constexpr int kMaxReconnectBackoffMs = 200;
/// etcd rejects pings that are less than 5 s apart.
constexpr int kEtcdKeepaliveMs = 10'000;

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

grpc::ChannelArguments channel_arguments(Millis handshake_timeout) {
  grpc::ChannelArguments arguments;
  // The default limit is 4 MiB, and exceeding it looks like a server failure.
  arguments.SetMaxReceiveMessageSize(-1);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kMinReconnectBackoffMs);
  // Despite its name, this is the time after which gRPC abandons an attempt to connect.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, static_cast<int>(handshake_timeout.count()));
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kMaxReconnectBackoffMs);
  // Keepalive also sets TCP_USER_TIMEOUT. Without it, a connection would recover from lost packets
  // only at the kernel's next retransmission, and a leader that recovers last would be fenced.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, kEtcdKeepaliveMs);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, static_cast<int>(handshake_timeout.count()));
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return arguments;
}

/// The keys that a request accesses. For a transaction, this is only its guard or first read.
struct KeyRange {
  std::string_view from, to;
  Access access = Access::kWrite;
};
KeyRange accessed_keys(const pb::RangeRequest& request) {
  return {request.key(), request.range_end(), Access::kRead};
}
KeyRange accessed_keys(const pb::TxnRequest& request) {
  if (request.compare().empty()) return accessed_keys(request.success(0).request_range());
  return {request.compare(0).key(), {}};
}
KeyRange accessed_keys(const pb::CompactionRequest& /*request*/) { return {}; }

/// Returns advice for a "permission denied" error. It suggests a grant only for the keys of a
/// single store, such as "/vxs/store/host-a/", because a wider one would let a host modify other
/// hosts.
std::string permission_hint(const KeyRange& keys) {
  if (keys.from.empty()) return {};
  std::size_t end = 0;
  int slashes = 0;
  for (; slashes < 4 && end < keys.from.size(); ++end) slashes += keys.from[end] == '/' ? 1 : 0;
  const std::string_view prefix = keys.from.substr(0, end);
  if (slashes < 4 || keys.to > end_of_prefix(prefix)) {
    return fmt::format(
        " for {}. A host's certificate cannot read the keys of other hosts: pass an operator's "
        "certificate with --cert and --key",
        prefix);
  }
  return fmt::format(
      " for {0}. The etcd user is the certificate's common name: check cert and name in "
      "[replication]. If this user should have access, run 'etcdctl role grant-permission ROLE "
      "--prefix=true {1} {0}'{2}",
      prefix, keys.access == Access::kRead ? "read" : "readwrite",
      keys.access == Access::kRead ? " (readwrite if it mirrors or serves this store)" : "");
}

/// Returns a deadline `timeout` from now. Uses the monotonic clock, so that changes to the system
/// time have no effect.
gpr_timespec deadline_after(Clock::duration timeout) {
  return gpr_time_add(
      gpr_now(GPR_CLOCK_MONOTONIC),
      gpr_time_from_millis(std::chrono::ceil<Millis>(timeout).count(), GPR_TIMESPAN));
}

grpc::Status connect_failure() {
  return {grpc::StatusCode::UNAVAILABLE,
          "cannot connect; check that etcd is running, the URL scheme (http or https), the ca, "
          "cert and key settings, and that the certificates have not expired"};
}

/// A call that proceeds in the background. Its address is its tag in the completion queue.
template <typename Response>
struct BackgroundCall {
  grpc::ClientContext context;
  Response response;
  grpc::Status status;
  std::unique_ptr<grpc::ClientAsyncResponseReader<Response>> reader;
};

class Client final : public Etcd {
 public:
  Client(const ClientOptions& options, const std::vector<Address>& addresses,
         const grpc::SslCredentialsOptions& tls_options)
      : call_timeout_(std::clamp(options.call_timeout, kMinCallTimeout, kMaxCallTimeout)),
        timeout_setting_(options.timeout_setting),
        cluster_(targets(addresses)) {
    health_.quota_bytes = options.quota_bytes;
    for (const Address& address : addresses) {
      const auto credentials =
          address.tls ? grpc::SslCredentials(tls_options) : grpc::InsecureChannelCredentials();
      Member& member = members_.emplace_back();
      member.target = address.target;
      member.channel = grpc::CreateCustomChannel(address.target, credentials,
                                                 channel_arguments(handshake_timeout()));
      member.stub = pb::KV::NewStub(member.channel);
      member.maintenance = pb::Maintenance::NewStub(member.channel);
    }
  }

  ~Client() override {
    for (const Member& member : members_) {
      if (member.probe) member.probe->context.TryCancel();
    }
    if (size_query_) size_query_->context.TryCancel();
    queue_.Shutdown();
    void* tag = nullptr;
    for (bool ok = false; queue_.Next(&tag, &ok);) {
    }
  }
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  Result<Page> read(const ReadRequest& query) override {
    const pb::RangeRequest request = encode(query);
    pb::RangeResponse response;
    VXS_TRY(check_endpoints(accessed_keys(request)));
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
    VXS_TRY(check_endpoints(accessed_keys(request)));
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
    if (const auto checked = check_endpoints(accessed_keys(request)); !checked) {
      result.error = checked.error().message;
      return result;
    }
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
    VXS_TRY(check_endpoints(accessed_keys(request)));
    std::string error;
    if (!call(&pb::KV::Stub::Compact, request, response, error)) return io_error(error);
    return {};
  }

  EtcdHealth health() override {
    if (size_query_) collect_replies();
    const Member& member = members_[current_];
    if (!size_query_ && Clock::now() >= next_size_query_ && cluster_.is_usable(current_)) {
      next_size_query_ = Clock::now() + kSizeInterval;
      size_query_ = std::make_unique<BackgroundCall<pb::StatusResponse>>();
      auto& query = *size_query_;
      query.context.set_deadline(deadline_after(handshake_timeout()));
      query.reader = member.maintenance->AsyncStatus(&query.context, {}, &queue_);
      query.reader->Finish(&query.response, &query.status, &query);
    }
    health_.endpoint_conflict = cluster_.conflict();
    return health_;
  }

 private:
  struct Member {
    std::string target;
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<pb::KV::Stub> stub;
    std::unique_ptr<pb::Maintenance::Stub> maintenance;
    /// A read whose only purpose is the identity in its reply. Null if none is in progress.
    std::unique_ptr<BackgroundCall<pb::RangeResponse>> probe;
    grpc::Status probe_status;  ///< result of the last probe
    Clock::time_point next_probe;
  };

  static std::vector<std::string> targets(const std::vector<Address>& addresses) {
    std::vector<std::string> result;
    result.reserve(addresses.size());
    for (const Address& address : addresses) result.push_back(address.target);
    return result;
  }

  [[nodiscard]] Millis handshake_timeout() const { return call_timeout_ * kHandshakeRoundTrips; }

  /// Returns the time for which a call waits for the connection to `member`.
  [[nodiscard]] Millis connect_wait(const Member& member) const {
    const bool is_first_attempt =
        !has_reply_ && member.channel->GetState(false) != GRPC_CHANNEL_TRANSIENT_FAILURE;
    return is_first_attempt ? std::min(handshake_timeout(), kMaxInitialConnectWait)
                            : std::min(call_timeout_ / 3, kMaxReconnectWait);
  }

  /// Fails unless the endpoints are known to be one cluster. Blocks only until enough of them have
  /// replied for the first time; later probes proceed in the background.
  Result<void> check_endpoints(const KeyRange& keys) {
    if (members_.size() == 1) return {};
    collect_replies();
    const bool must_wait = !cluster_.has_enough_replies(keys.access);
    const bool has_conflict = !cluster_.conflict().empty();
    for (std::size_t i = 0; i < members_.size() && !keys.from.empty(); ++i) {
      Member& member = members_[i];
      if (member.probe || (cluster_.is_usable(i) && !has_conflict)) continue;
      if (must_wait || Clock::now() >= member.next_probe) start_probe(member, keys.from);
    }
    if (must_wait) wait_for_probes(keys.access);
    if (!cluster_.has_enough_replies(keys.access)) return io_error(describe_missing_replies(keys));
    return cluster_.check(keys.access);
  }

  /// The probe reads `key`, because some versions of etcd allow only the root user to call Status
  /// or MemberList. The read is local to the member, so it needs no quorum.
  void start_probe(Member& member, std::string_view key) {
    pb::RangeRequest request;
    request.set_key(std::string(key));
    request.set_serializable(true);
    request.set_keys_only(true);
    member.probe = std::make_unique<BackgroundCall<pb::RangeResponse>>();
    auto& probe = *member.probe;
    probe.context.set_deadline(deadline_after(handshake_timeout()));
    probe.context.set_wait_for_ready(true);
    probe.reader = member.stub->AsyncRange(&probe.context, request, &queue_);
    probe.reader->Finish(&probe.response, &probe.status, &probe);
  }

  [[nodiscard]] bool is_probing() const {
    return std::ranges::any_of(members_, [](const Member& each) { return each.probe != nullptr; });
  }

  void wait_for_probes(Access access) {
    const auto start = Clock::now();
    auto deadline = start;
    for (const Member& member : members_) {
      if (member.probe) deadline = std::max(deadline, start + connect_wait(member));
    }
    while (is_probing() && collect_reply(deadline - Clock::now())) {
      if (!cluster_.has_enough_replies(access)) continue;
      const auto now = Clock::now();
      deadline = std::min(deadline, now + std::max<Clock::duration>(now - start, kMinSurveyGrace));
    }
  }

  /// Processes the background calls that have finished, without blocking.
  void collect_replies() {
    while ((size_query_ || is_probing()) && collect_reply({})) {
    }
  }

  /// Processes one finished background call. Returns false if none finishes within `timeout`.
  bool collect_reply(Clock::duration timeout) {
    void* tag = nullptr;
    bool ok = false;
    if (queue_.AsyncNext(&tag, &ok, deadline_after(timeout)) != grpc::CompletionQueue::GOT_EVENT) {
      return false;
    }
    if (tag == size_query_.get()) {
      const auto query = std::move(size_query_);
      if (!query->status.ok()) return true;
      health_.database_bytes = static_cast<std::uint64_t>(query->response.db_size());
      const std::int64_t quota = query->response.db_size_quota();
      if (quota > 0) health_.quota_bytes = static_cast<std::uint64_t>(quota);
      return true;
    }
    for (std::size_t i = 0; i < members_.size(); ++i) {
      Member& member = members_[i];
      if (tag != member.probe.get()) continue;
      const auto probe = std::move(member.probe);
      member.probe_status = probe->status;
      member.next_probe = Clock::now() + kProbeInterval;
      if (probe->status.ok()) {
        record_identity(i, probe->response.header());
      } else {
        cluster_.record_failure(i);
      }
    }
    return true;
  }

  void record_identity(std::size_t index, const pb::ResponseHeader& header) {
    cluster_.record(index, {.cluster = header.cluster_id(), .member = header.member_id()});
  }

  /// Explains why too few endpoints have identified themselves. An error from a member that is
  /// connected is more informative than a failure to connect.
  [[nodiscard]] std::string describe_missing_replies(const KeyRange& keys) const {
    std::string error;
    for (std::size_t i = 0; i < members_.size(); ++i) {
      const Member& member = members_[i];
      if (cluster_.is_usable(i)) continue;
      if (member.channel->GetState(false) == GRPC_CHANNEL_READY) {
        const grpc::Status timeout(grpc::StatusCode::DEADLINE_EXCEEDED, "Deadline Exceeded");
        error = describe(member, member.probe_status.ok() ? timeout : member.probe_status, keys);
        break;
      }
      if (error.empty()) error = describe(member, connect_failure(), keys);
    }
    if (!cluster_.has_enough_replies(Access::kRead)) return error;
    return error + ". More than half of the endpoints must reply before the first write";
  }

  [[nodiscard]] std::string describe(const Member& member, const grpc::Status& status,
                                     const KeyRange& keys) const {
    std::string error = fmt::format("etcd at {}: {}", member.target, status.error_message());
    if (error.find("space exceeded") != std::string::npos) error += kNoSpaceHint;
    if (status.error_code() == grpc::StatusCode::PERMISSION_DENIED) error += permission_hint(keys);
    // etcd receives the deadline too, and may be the first to report that it has passed.
    if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED ||
        error.ends_with("deadline exceeded")) {
      error += fmt::format("; no reply within {} ms", call_timeout_.count());
      if (!timeout_setting_.empty()) {
        error +=
            fmt::format(". If etcd is healthy but slow or distant, raise {}", timeout_setting_);
      }
    }
    return error;
  }

  /// Waits until the channel is connected. gRPC makes progress on a connection only while a thread
  /// waits for it, so calls that fail immediately would never reconnect.
  [[nodiscard]] grpc::Status wait_until_connected(const Member& member) const {
    const bool is_connected =
        member.channel->GetState(true) == GRPC_CHANNEL_READY ||
        member.channel->WaitForConnected(deadline_after(connect_wait(member)));
    return is_connected ? grpc::Status::OK : connect_failure();
  }

  /// Calls `method` on the current member, or on the next one that is usable. On failure, sets
  /// `error`, switches to the next member and returns false.
  template <typename Request, typename Response>
  bool call(grpc::Status (pb::KV::Stub::*method)(grpc::ClientContext*, const Request&, Response*),
            const Request& request, Response& response, std::string& error) {
    for (std::size_t i = 0; i < members_.size() && !cluster_.is_usable(current_); ++i) advance();
    const Member& member = members_[current_];
    const KeyRange keys = accessed_keys(request);
    response.Clear();
    grpc::Status status = wait_until_connected(member);
    grpc::ClientContext context;
    context.set_deadline(deadline_after(call_timeout_));
    if (status.ok()) status = (member.stub.get()->*method)(&context, request, &response);
    if (status.ok()) {
      has_reply_ = true;
      // The server at this address may have been replaced since its last reply.
      record_identity(current_, response.header());
      const auto checked = cluster_.check(keys.access);
      if (checked && cluster_.is_usable(current_)) return true;
      error = checked ? fmt::format("etcd at {}: the reply is from another cluster", member.target)
                      : checked.error().message;
    } else {
      error = describe(member, status, keys);
    }
    advance();
    return false;
  }

  void advance() { current_ = (current_ + 1) % members_.size(); }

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

  const Millis call_timeout_;
  const std::string timeout_setting_;
  grpc::CompletionQueue queue_;  ///< receives the results of all background calls
  std::vector<Member> members_;
  ClusterCheck cluster_;
  std::size_t current_ = 0;  ///< index of the member that receives the next call
  bool has_reply_ = false;   ///< a call has succeeded
  EtcdHealth health_;
  std::unique_ptr<BackgroundCall<pb::StatusResponse>> size_query_;
  Clock::time_point next_size_query_;
};

}  // namespace

Result<std::unique_ptr<Etcd>> connect(const ClientOptions& options) {
  if (options.members.empty()) return invalid("no etcd endpoint is configured");
  const auto tls_options = VXS_TRY(load_tls_options(options.ca, options.cert, options.key));
  std::vector<Address> addresses;
  for (const std::string& url : options.members) {
    auto address = VXS_TRY(parse_address(url, options.insecure));
    addresses.push_back(std::move(address));
  }
  return std::make_unique<Client>(options, addresses, tls_options);
}

}  // namespace vxs::replication
