// Connects to the running daemon through libxenstore.
#pragma once

#include <cstdlib>
#include <memory>
#include <optional>
#include <string>

#include "store/base/result.hh"

struct xs_handle;

namespace vxs::client {

struct StoreCloser {
  void operator()(xs_handle* handle) const noexcept;
};
using StoreHandle = std::unique_ptr<xs_handle, StoreCloser>;

/// Deleter for the buffers that libxenstore allocates with malloc().
struct FreeDeleter {
  void operator()(void* memory) const noexcept { std::free(memory); }
};
template <typename T>
using MallocPtr = std::unique_ptr<T, FreeDeleter>;

/// Returns an error if the file permissions do not allow this user to connect to `socket`.
[[nodiscard]] std::optional<Error> connect_permission_error(const std::string& socket);

/// Connects to the daemon at `socket`. Not thread-safe: it temporarily sets XENSTORED_PATH in the
/// environment.
[[nodiscard]] Result<StoreHandle> open_store(const std::string& socket);

/// Returns the value of a node, or nullopt if the node does not exist.
[[nodiscard]] Result<std::optional<std::string>> read_node(xs_handle* store,
                                                           const std::string& path);

}  // namespace vxs::client
