#include "replication/grpc/member_metrics.hh"

#include <fmt/format.h>
#include <openssl/err.h>
#include <poll.h>

#include <array>
#include <charconv>
#include <csignal>
#include <system_error>

#include "replication/grpc/openssl.hh"
#include "store/base/error_text.hh"

namespace vxs::replication {
namespace {

/// The page has about 150 KiB.
constexpr std::size_t kMaxMetricsBytes = std::size_t{8} << 20;

/// Returns the first error in this thread's queue.
tl::unexpected<Error> openssl_error() {
  const auto code = ERR_peek_error();
  if (ERR_GET_LIB(code) == ERR_LIB_SYS) {
    return io_error(std::generic_category().message(ERR_GET_REASON(code)));
  }
  const char* reason = ERR_reason_error_string(code);
  return io_error(reason != nullptr ? reason : "connection closed");
}

/// Returns a TLS filter that accepts only a certificate for the host of `url`.
Result<OpenSsl<BIO>> make_tls_filter(const EtcdUrl& url, const ClientOptions& options) {
  const OpenSsl<SSL_CTX> owner(SSL_CTX_new(TLS_client_method()));
  SSL_CTX* context = owner.get();
  if (context == nullptr) return openssl_error();
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_default_passwd_cb(context, refuse_passphrase);
  std::string host = url.target.substr(0, url.target.rfind(':'));
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  X509_VERIFY_PARAM* expected = SSL_CTX_get0_param(context);
  const bool has_name = X509_VERIFY_PARAM_set1_ip_asc(expected, host.c_str()) == 1 ||
                        X509_VERIFY_PARAM_set1_host(expected, host.c_str(), host.size()) == 1;
  const bool has_ca =
      options.ca.empty() ? SSL_CTX_set_default_verify_paths(context) == 1
                         : SSL_CTX_load_verify_locations(context, options.ca.c_str(), nullptr) == 1;
  const bool has_identity =
      options.cert.empty() ||
      (SSL_CTX_use_certificate_chain_file(context, options.cert.c_str()) == 1 &&
       SSL_CTX_use_PrivateKey_file(context, options.key.c_str(), SSL_FILETYPE_PEM) == 1);
  OpenSsl<BIO> filter(BIO_new_ssl(context, 1));
  if (!has_name || !has_ca || !has_identity || !filter) return openssl_error();
  return filter;
}

/// Repeats a non-blocking read or write until it transfers bytes, and returns their number. Returns
/// 0 at the end of the stream.
template <typename Operation>
Result<std::size_t> transfer_until(std::chrono::steady_clock::time_point deadline, BIO* stream,
                                   Operation operation) {
  for (;;) {
    const auto remaining =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (remaining.count() <= 0) return io_error("timed out");
    const int count = operation();
    if (count > 0) return static_cast<std::size_t>(count);
    if (BIO_should_retry(stream) == 0) {
      if (count == 0 && ERR_peek_error() == 0) return 0;
      return openssl_error();
    }
    pollfd request{.fd = -1, .events = POLLOUT, .revents = 0};
    if (BIO_should_read(stream) != 0) request.events = POLLIN;
    BIO_ctrl(stream, BIO_C_GET_FD, 0, &request.fd);
    (void)::poll(&request, 1, static_cast<int>(remaining.count()));
  }
}

/// Returns the response including its header. HTTP/1.0 rules out the chunked encoding.
Result<std::string> get_metrics_page(BIO* stream, const EtcdUrl& url,
                                     std::chrono::milliseconds timeout) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  const std::string request = fmt::format("GET /metrics HTTP/1.0\r\nHost: {}\r\n\r\n", url.target);
  const std::size_t sent = VXS_TRY(transfer_until(deadline, stream, [&] {
    return BIO_write(stream, request.data(), static_cast<int>(request.size()));
  }));
  if (sent != request.size()) return openssl_error();
  std::string response;
  std::array<char, std::size_t{16} << 10> bytes{};
  while (response.size() < kMaxMetricsBytes) {
    const std::size_t count = VXS_TRY(transfer_until(deadline, stream, [&] {
      return BIO_read(stream, bytes.data(), static_cast<int>(bytes.size()));
    }));
    if (count == 0) break;
    response.append(bytes.data(), count);
  }
  if (response.empty()) return openssl_error();
  return response;
}

/// Returns the value of a metric without labels, from a line such as "name 2.147483648e+09".
std::optional<std::uint64_t> find_metric(std::string_view page, std::string_view name) {
  const std::size_t start = page.find(fmt::format("\n{} ", name));
  if (start == std::string_view::npos) return std::nullopt;
  page.remove_prefix(start + name.size() + 2);
  const std::size_t length = page.find('\n');
  double value = -1;
  if (length != std::string_view::npos) std::from_chars(page.data(), page.data() + length, value);
  if (value >= 0 && value < 1e18) return static_cast<std::uint64_t>(value);
  return std::nullopt;
}

}  // namespace

Result<EtcdMemberHealth> read_member_metrics(const EtcdUrl& url, const ClientOptions& options,
                                             std::chrono::milliseconds timeout) {
  // OpenSSL's writes can raise SIGPIPE.
  sigset_t signals;
  sigfillset(&signals);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  OpenSsl<BIO> stream(BIO_new_connect(url.target.c_str()));
  if (!stream) return openssl_error();
  BIO_set_nbio(stream.get(), 1);
  SSL* tls = nullptr;
  if (url.tls) {
    auto filter = VXS_TRY(make_tls_filter(url, options));
    BIO_ctrl(filter.get(), BIO_C_GET_SSL, 0, &tls);
    BIO_push(filter.get(), stream.release());
    stream = std::move(filter);
  }
  const auto page = get_metrics_page(stream.get(), url, timeout);
  if (!page) {
    const auto verdict = tls != nullptr ? SSL_get_verify_result(tls) : X509_V_OK;
    if (verdict == X509_V_OK) return with_kind(Error::Kind::kIo, page.error());
    const char* const reason = X509_verify_cert_error_string(verdict);
    if (verdict != X509_V_ERR_CERT_HAS_EXPIRED) return io_error(reason);
    return EtcdMemberHealth{.member = {}, .error = reason, .is_running = true};
  }
  EtcdMemberHealth health{.member = {}, .is_running = true};
  if (tls != nullptr) {
    const OpenSsl<X509> certificate(SSL_get_peer_certificate(tls));
    if (certificate)
      health.certificate_expiry = unix_time_of(X509_get0_notAfter(certificate.get()));
  }
  if (find_metric(*page, "etcd_server_has_leader") == 0U) health.error = "it has no leader";
  health.database_bytes = find_metric(*page, "etcd_mvcc_db_total_size_in_bytes").value_or(0);
  health.quota_bytes = find_metric(*page, "etcd_server_quota_backend_bytes").value_or(0);
  if (health.database_bytes == 0 || health.quota_bytes == 0) {
    health.size_error =
        fmt::format("{}/metrics does not report the size and the quota", url.target);
  }
  return health;
}

}  // namespace vxs::replication
