#include "tests/support/status_field.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <stdexcept>
#include <type_traits>

#include "daemon/client/status.hh"

namespace vxs::support {

std::string status_field(std::string_view reply, std::string name) {
  std::ranges::replace(name, '-', '_');
  const client::Status status = client::parse_status(reply.substr(0, reply.find('\0')));
  std::optional<std::string> text;
  client::Status::for_each_field(
      status, [&]<typename T>(const client::Field& field, const std::optional<T>& value) {
        if (name != field.name) return;
        if (!value) {
          text = "";
        } else if constexpr (std::is_enum_v<T> || std::is_same_v<T, client::DomainList>) {
          text = to_text(*value);
        } else if constexpr (std::is_same_v<T, client::Timestamp>) {
          text = std::to_string(value->us);
        } else if constexpr (std::is_same_v<T, client::Words>) {
          text = value->empty() ? "none" : fmt::format("{}", fmt::join(*value, " "));
        } else {
          text = fmt::format("{}", *value);
        }
      });
  if (!text) throw std::invalid_argument("invalid status field '" + name + "'");
  return *text;
}

}  // namespace vxs::support
