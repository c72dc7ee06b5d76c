// TLS settings that the etcd client and the tunnels share. For this directory only, because it
// includes a gRPC header.
#pragma once

#include <grpcpp/security/credentials.h>

#include "replication/etcd/discovery.hh"
#include "replication/grpc/client_options.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Reads the PEM files. Fails if one is unreadable or invalid.
[[nodiscard]] Result<grpc::SslCredentialsOptions> load_tls_options(const ClientOptions& files);

}  // namespace vxs::replication
