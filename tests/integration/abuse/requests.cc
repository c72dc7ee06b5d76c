#include "tests/integration/abuse/requests.hh"

#include <algorithm>
#include <cstdlib>

#include "tests/support/status_field.hh"

namespace vxs::abuse {

using support::Frame;
using support::FrameClient;
using support::zstrings;

std::string call(FrameClient& client, std::uint32_t type, std::string_view payload,
                 std::uint32_t tx) {
  const Frame frame = client.call(type, payload, tx);
  return frame.is_error() ? "!" + frame.error() : frame.payload;
}

std::string call(FrameClient& client, std::uint32_t type,
                 std::initializer_list<std::string_view> strings, std::uint32_t tx) {
  return call(client, type, std::string_view(zstrings(strings)), tx);
}

std::string read(FrameClient& client, std::string_view path, std::uint32_t tx) {
  return call(client, support::kRead, {path}, tx);
}

std::string write(FrameClient& client, std::string_view path, std::string_view value,
                  std::uint32_t tx) {
  return call(client, support::kWrite, std::string_view(zstrings({path}) + std::string(value)), tx);
}

std::string mkdir(FrameClient& client, std::string_view path, std::uint32_t tx) {
  return call(client, support::kMkdir, {path}, tx);
}

std::string rm(FrameClient& client, std::string_view path, std::uint32_t tx) {
  return call(client, support::kRm, {path}, tx);
}

std::string set_perms(FrameClient& client, std::string_view path, std::string_view entries,
                      std::uint32_t tx) {
  std::string payload = zstrings({path, entries});
  std::replace(payload.begin(), payload.end(), ' ', '\0');
  return call(client, support::kSetPerms, std::string_view(payload), tx);
}

std::string watch(FrameClient& client, std::string_view path, std::string_view token) {
  return call(client, support::kWatch, {path, token});
}

std::uint32_t start_tx(FrameClient& client) {
  const std::string id = call(client, support::kTransactionStart, {""});
  return static_cast<std::uint32_t>(std::strtoul(id.c_str(), nullptr, 10));
}

std::string commit(FrameClient& client, std::uint32_t tx) {
  return call(client, support::kTransactionEnd, {"T"}, tx);
}

std::string control(FrameClient& client, std::initializer_list<std::string_view> args) {
  std::string text = call(client, support::kControl, args);
  while (text.ends_with('\0') || text.ends_with('\n')) text.pop_back();
  return text;
}

long status(FrameClient& client, const std::string& key) {
  const std::string value = support::status_field(control(client, {"vxs-status"}), key);
  return value.empty() ? -1 : std::stol(value);
}

}  // namespace vxs::abuse
