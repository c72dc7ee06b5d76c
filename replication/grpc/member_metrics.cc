#include "replication/grpc/member_metrics.hh"

#include <curl/curl.h>
#include <fmt/format.h>
#include <openssl/x509.h>

#include <array>
#include <charconv>
#include <csignal>
#include <memory>
#include <system_error>

#include "store/base/text.hh"

namespace vxs::replication {
namespace {

/// The page has about 150 KiB.
constexpr std::size_t kMaxMetricsBytes = std::size_t{8} << 20;

std::size_t append_to_page(char* bytes, std::size_t /*size*/, std::size_t count, void* target) {
  auto& page = *static_cast<std::string*>(target);
  if (page.size() + count > kMaxMetricsBytes) return 0;
  page.append(bytes, count);
  return count;
}

/// Fetches the page, and stops at the first option that libcurl rejects.
CURLcode get_metrics_page(CURL* curl, const EtcdUrl& url, const ClientOptions& options,
                          std::chrono::milliseconds timeout, std::string& page) {
  CURLcode code = CURLE_OK;
  const auto set = [&](CURLoption option, auto value) {
    if (code == CURLE_OK) code = curl_easy_setopt(curl, option, value);
  };
  set(CURLOPT_URL, (format_etcd_url(url) + "/metrics").c_str());
  set(CURLOPT_DISALLOW_USERNAME_IN_URL, 1L);
  set(CURLOPT_PROXY, "");  // overrides https_proxy and the related variables
  // etcd's client port can take an HTTP/2 connection for gRPC.
  set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_TIMEOUT_MS, static_cast<long>(timeout.count()));
  set(CURLOPT_WRITEFUNCTION, &append_to_page);
  set(CURLOPT_WRITEDATA, &page);
  set(CURLOPT_CERTINFO, 1L);
  if (!options.ca.empty()) {
    set(CURLOPT_CAINFO, options.ca.c_str());
    set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));  // the default adds the system's CAs
  }
  if (!options.cert.empty()) {
    set(CURLOPT_SSLCERT, options.cert.c_str());
    set(CURLOPT_SSLKEY, options.key.c_str());
    set(CURLOPT_KEYPASSWD, "");  // prevents a prompt on the terminal
  }
  return code == CURLE_OK ? curl_easy_perform(curl) : code;
}

long transfer_info(CURL* curl, CURLINFO name) {
  long value = 0;
  return curl_easy_getinfo(curl, name, &value) == CURLE_OK ? value : 0;
}

std::string describe_failure(CURL* curl, CURLcode code, const char* details) {
  if (code == CURLE_OPERATION_TIMEDOUT) return "timed out";
  if (code == CURLE_WRITE_ERROR) return "the page is too large";
  const auto error = static_cast<int>(transfer_info(curl, CURLINFO_OS_ERRNO));
  if (code == CURLE_COULDNT_CONNECT && error != 0) return std::generic_category().message(error);
  return *details != '\0' ? details : curl_easy_strerror(code);
}

/// Returns the expiry of the server's own certificate, in Unix seconds.
std::optional<std::int64_t> server_certificate_expiry(CURL* curl) {
  curl_certinfo* chain = nullptr;
  if (curl_easy_getinfo(curl, CURLINFO_CERTINFO, &chain) != CURLE_OK || chain->num_of_certs < 1)
    return std::nullopt;
  for (const curl_slist* field = chain->certinfo[0]; field != nullptr; field = field->next) {
    std::string_view text = field->data;
    if (!consume_prefix(text, "Expire date:")) continue;
    if (const std::time_t expiry = curl_getdate(text.data(), nullptr); expiry >= 0) return expiry;
  }
  return std::nullopt;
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
  // With CURLOPT_NOSIGNAL, libcurl does not suppress the SIGPIPE that OpenSSL's writes can raise.
  sigset_t signals;
  sigfillset(&signals);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  // The implicit initialisation is not thread-safe before libcurl 7.84.
  static const CURLcode initialised = curl_global_init(CURL_GLOBAL_DEFAULT);
  std::string page;
  std::array<char, CURL_ERROR_SIZE> details{};
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> curl(
      initialised == CURLE_OK ? curl_easy_init() : nullptr, curl_easy_cleanup);
  if (!curl) return io_error("cannot initialise libcurl");
  curl_easy_setopt(curl.get(), CURLOPT_ERRORBUFFER, details.data());
  if (const auto code = get_metrics_page(curl.get(), url, options, timeout, page);
      code != CURLE_OK) {
    if (transfer_info(curl.get(), CURLINFO_SSL_VERIFYRESULT) == X509_V_ERR_CERT_HAS_EXPIRED)
      return EtcdMemberHealth{.member = {}, .error = "certificate has expired", .is_running = true};
    return io_error(describe_failure(curl.get(), code, details.data()));
  }
  EtcdMemberHealth health{.member = {}, .is_running = true};
  health.certificate_expiry = server_certificate_expiry(curl.get());
  if (find_metric(page, "etcd_server_has_leader") == 0U) health.error = "it has no leader";
  health.database_bytes = find_metric(page, "etcd_mvcc_db_total_size_in_bytes").value_or(0);
  health.quota_bytes = find_metric(page, "etcd_server_quota_backend_bytes").value_or(0);
  if (health.database_bytes == 0 || health.quota_bytes == 0) {
    health.size_error =
        fmt::format("{}/metrics does not report the size and the quota", url.target);
  }
  return health;
}

}  // namespace vxs::replication
