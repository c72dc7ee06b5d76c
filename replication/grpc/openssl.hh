// Helpers for OpenSSL, which gRPC uses too. Leave no entry in a thread's error queue, because gRPC
// would take it for an error of its own.
#pragma once

#include <openssl/ssl.h>

#include <cstdint>
#include <ctime>
#include <memory>

namespace vxs::replication {

struct OpenSslDeleter {
  void operator()(BIO* chain) const { BIO_free_all(chain); }
  void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
  void operator()(X509* certificate) const { X509_free(certificate); }
};
template <typename T>
using OpenSsl = std::unique_ptr<T, OpenSslDeleter>;

/// Returns Unix seconds, or 0 if `time` is malformed.
[[nodiscard]] inline std::int64_t unix_time_of(const ASN1_TIME* time) {
  std::tm fields{};
  return ASN1_TIME_to_tm(time, &fields) == 1 ? ::timegm(&fields) : 0;
}

/// A passphrase callback. The default one prompts on the terminal.
inline int refuse_passphrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* /*data*/) {
  return -1;
}

}  // namespace vxs::replication
