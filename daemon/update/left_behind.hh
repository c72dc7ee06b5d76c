// What another program left to this process when it became us: its files and descriptors.
#pragma once

#include <set>
#include <string>

#include "daemon/host/process/start_error.hh"

namespace vxs::swap {

/// Where another daemon writes what it hands over, and looks for it (H7): `name` in
/// $XENSTORED_RUNDIR, or in /var/run/xenstored, whatever our own files say.
[[nodiscard]] std::string left_file(const std::string& name);

/// Checks that `fd` is an open unix stream socket that is connected (or `listening`).
[[nodiscard]] tl::expected<void, std::string> check_socket(int fd, bool listening);

/// What the supervisor wants of every descriptor it keeps: close-on-exec, and not blocking.
void make_ours(int fd);

/// Closes every descriptor above 2 that came through the exec (those without close-on-exec) and is
/// not in `wanted`: log files, pipes, what else the old program had no use for any more either.
void close_others(const std::set<int>& wanted);

}  // namespace vxs::swap
