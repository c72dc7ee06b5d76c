// Helpers for the files and descriptors that a stock daemon leaves when it executes vxenstored.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::swap {

/// Returns the path of `name` in the directory where the stock daemons exchange their state (H7):
/// $XENSTORED_RUNDIR, or /var/run/xenstored if that is unset. vxenstored's own configuration does
/// not affect it.
[[nodiscard]] std::string stock_rundir_path(const std::string& name);
/// Returns the path of C xenstored's state stream, which is `state_dump` in that directory.
[[nodiscard]] inline std::string stream_path() { return stock_rundir_path("state_dump"); }
/// Returns the path of oxenstored's state dump, which is `db` in that directory.
[[nodiscard]] inline std::string dump_path() { return stock_rundir_path("db"); }

/// Checks that `fd` is an open Unix stream socket, and that it is listening if and only if
/// `listening` is true.
[[nodiscard]] Result<void> check_socket(int fd, bool listening);

/// Makes `fd` close-on-exec and non-blocking, as the supervisor requires of kept descriptors.
void set_cloexec_nonblocking(int fd);

/// Returns the open descriptors above 2 that are not close-on-exec.
[[nodiscard]] std::vector<int> inherited_descriptors();

/// Returns the path of this process's listening socket, or an empty string if there is none or it
/// is unnamed.
[[nodiscard]] std::string listening_socket();
/// Fails if the clients of `predecessor`, a daemon's name, use another socket than `configured`.
[[nodiscard]] Result<void> check_socket_path(const std::string& configured,
                                             std::string_view predecessor);

}  // namespace vxs::swap
