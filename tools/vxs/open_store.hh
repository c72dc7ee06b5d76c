// A connection to the running daemon, by libxenstore.
#pragma once

#include <cstdlib>
#include <memory>
#include <optional>
#include <string>

#include <tl/expected.hpp>

struct xs_handle;

namespace vxs::tools {

struct CloseStore {
  void operator()(xs_handle* handle) const noexcept;
};
using StoreHandle = std::unique_ptr<xs_handle, CloseStore>;

/// What libxenstore returns is to be freed.
struct FreeMemory {
  void operator()(void* memory) const noexcept { std::free(memory); }
};
template <typename T>
using Freed = std::unique_ptr<T, FreeMemory>;

/// An error message if the file permissions do not allow this user to connect to `socket`.
[[nodiscard]] std::optional<std::string> connect_denied(const std::string& socket);

/// Connects to the daemon at `socket`. Error: a sentence that says why there is no connection.
[[nodiscard]] tl::expected<StoreHandle, std::string> open_store(const std::string& socket);

/// A node's value; nothing if there is no such node. Error: a sentence.
[[nodiscard]] tl::expected<std::optional<std::string>, std::string> read_node(
    xs_handle* store, const std::string& path);

}  // namespace vxs::tools
