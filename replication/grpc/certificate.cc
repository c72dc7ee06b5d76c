#include "replication/grpc/certificate.hh"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <ctime>
#include <limits>

#include "replication/grpc/openssl.hh"
#include "replication/pool/leader_key.hh"
#include "store/base/read_text.hh"

namespace vxs::replication {
namespace {

/// In Unix seconds.
struct ValidityPeriod {
  std::int64_t from = 0, until = std::numeric_limits<std::int64_t>::max();
};

/// The result refers to `text`.
OpenSsl<BIO> open_pem(const std::string& text) {
  return OpenSsl<BIO>(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

OpenSsl<X509> next_certificate(const OpenSsl<BIO>& pem) {
  OpenSsl<X509> certificate(PEM_read_bio_X509(pem.get(), nullptr, nullptr, nullptr));
  ERR_clear_error();
  return certificate;
}

/// Returns the period in which all certificates in the file are valid.
Result<ValidityPeriod> read_validity_period(const std::string& path) {
  const auto text = read_text(path);
  if (!text) return os_error("cannot read", path, text.error());
  const auto pem = open_pem(*text);
  auto certificate = next_certificate(pem);
  if (!certificate) {
    return invalid(fmt::format("invalid certificate file {}: expected PEM format", path));
  }
  ValidityPeriod period;
  for (; certificate; certificate = next_certificate(pem)) {
    period.from = std::max(period.from, unix_time_of(X509_get0_notBefore(certificate.get())));
    period.until = std::min(period.until, unix_time_of(X509_get0_notAfter(certificate.get())));
  }
  return period;
}

}  // namespace

Result<std::int64_t> certificate_expiry(const std::string& path) {
  const ValidityPeriod period = VXS_TRY(read_validity_period(path));
  return period.until;
}

Result<void> check_validity_period(const std::string& path) {
  const ValidityPeriod period = VXS_TRY(read_validity_period(path));
  const std::int64_t now = std::time(nullptr);
  if (now > period.until) {
    return rejected(
        fmt::format("the certificate {} expired at {}", path, format_timestamp(period.until)),
        "renew it ('vxs pool renew')");
  }
  if (now < period.from) {
    return rejected(fmt::format("the certificate {} is not valid before {}", path,
                                format_timestamp(period.from)),
                    "check this host's clock");
  }
  return {};
}

bool is_key_pair(const std::string& certificate_pem, const std::string& key_pem) {
  const auto certificate = next_certificate(open_pem(certificate_pem));
  const OpenSsl<EVP_PKEY> key(
      PEM_read_bio_PrivateKey(open_pem(key_pem).get(), nullptr, refuse_passphrase, nullptr));
  const bool matches =
      certificate && key && X509_check_private_key(certificate.get(), key.get()) == 1;
  ERR_clear_error();
  return matches;
}

}  // namespace vxs::replication
