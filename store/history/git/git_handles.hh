// RAII wrappers and helpers for libgit2, shared by the history writer and readers. No other code in
// the project calls a git_*_free function.
#pragma once

#include <git2.h>

#include <cstring>
#include <memory>
#include <string>

#include "store/history/git/object_id.hh"

namespace vxs::store {

/// A deleter that calls a C free function. It is stateless, so a handle is the size of a pointer.
template <auto Free>
struct GitFree {
  template <typename T>
  void operator()(T* handle) const noexcept {
    Free(handle);
  }
};

using GitOdb = std::unique_ptr<git_odb, GitFree<git_odb_free>>;
using GitOdbObject = std::unique_ptr<git_odb_object, GitFree<git_odb_object_free>>;

/// Call this before opening an object database. Thread-safe. libgit2 is never shut down, because
/// each initialisation also sets up TLS, which takes milliseconds and leaks memory in some
/// versions.
inline void initialise_libgit2() noexcept {
  [[maybe_unused]] static const int initialised = git_libgit2_init();
}

[[nodiscard]] inline git_oid to_git(const ObjectId& id) noexcept {
  git_oid oid;
  std::memcpy(oid.id, id.bytes.data(), id.bytes.size());
  return oid;
}
[[nodiscard]] inline ObjectId from_git(const git_oid& oid) noexcept {
  ObjectId id;
  std::memcpy(id.bytes.data(), oid.id, id.bytes.size());
  return id;
}

/// Returns libgit2's message for the calling thread's last error.
[[nodiscard]] inline std::string git_last_message() {
  const git_error* error = git_error_last();
  return error != nullptr && error->message != nullptr ? error->message : "unknown error";
}

}  // namespace vxs::store
