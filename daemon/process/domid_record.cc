#include "daemon/process/domid_record.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>
#include <string_view>

#include "daemon/config/runtime_directory.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/host_info.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::process {
namespace {

/// The file has one line: the boot ID, the daemon's domid and the control domain's domid.
std::string domid_record_path(const std::string& socket) {
  return config::runtime_file(socket, ".domids");
}

}  // namespace

Result<void> record_domids(const std::string& socket, HostDomids domids) {
  const std::string path = domid_record_path(socket);
  if (domids == HostDomids()) {
    ::unlink(path.c_str());
    return {};
  }
  if (recorded_domids(socket) == domids) return {};
  (void)make_directory(std::filesystem::path(path).parent_path(), kPublicDirectoryMode);
  const auto written = replace_file(
      path, fmt::format("{} {} {}\n", daemon::boot_id(), domids.store, domids.control));
  if (!written) return os_error("cannot write", path, written.error());
  return {};
}

std::optional<HostDomids> recorded_domids(const std::string& socket) {
  const std::string text = read_text(domid_record_path(socket)).value_or("");
  std::string_view rest = trim(text);
  if (consume_until(rest, ' ') != daemon::boot_id()) return std::nullopt;
  const auto store = parse_integer<DomId>(consume_until(rest, ' '));
  const auto control = parse_integer<DomId>(rest);
  if (!store || !control || *store >= kDomIdFirstReserved || *control >= kDomIdFirstReserved)
    return std::nullopt;
  return HostDomids{.store = *store, .control = *control};
}

}  // namespace vxs::process
