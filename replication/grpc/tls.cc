#include "replication/grpc/tls.hh"

#include <fmt/format.h>

#include <utility>

#include "daemon/config/pool_values.hh"
#include "replication/grpc/certificate.hh"
#include "store/base/read_text.hh"

namespace vxs::replication {
namespace {

Result<std::string> read_pem(const std::string& path) {
  if (path.empty()) return std::string();
  auto text = read_text(path);
  if (!text) {
    return os_error("cannot read", path, text.error());
  }
  if (text->find("-----BEGIN ") == std::string::npos) {
    return invalid(fmt::format("invalid certificate or key file {}: expected PEM format", path));
  }
  return *std::move(text);
}

}  // namespace

Result<grpc::SslCredentialsOptions> load_tls_options(const ClientOptions& files) {
  VXS_TRY(config::check_key_paths(files.cert, files.key));
  grpc::SslCredentialsOptions tls;
  tls.pem_root_certs = VXS_TRY(read_pem(files.ca));
  tls.pem_cert_chain = VXS_TRY(read_pem(files.cert));
  tls.pem_private_key = VXS_TRY(read_pem(files.key));
  if (!files.cert.empty() && !is_key_pair(tls.pem_cert_chain, tls.pem_private_key)) {
    return invalid(fmt::format("invalid key file {}: expected the unencrypted key of {}", files.key,
                               files.cert));
  }
  return tls;
}

}  // namespace vxs::replication
