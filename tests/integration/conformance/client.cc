#include "tests/integration/conformance/client.hh"

#include <algorithm>

namespace vxs::conformance {
namespace {

/// Converts "a\0b\0" to "a b". Errors are returned unchanged.
std::string join_with_spaces(std::string text) {
  if (text.starts_with('!')) return text;
  if (text.ends_with('\0')) text.pop_back();
  std::replace(text.begin(), text.end(), '\0', ' ');
  return text;
}

}  // namespace

std::string payload_or_error(const Frame& frame) {
  return frame.is_error() ? "!" + frame.error() : frame.payload;
}

std::string Client::request(std::uint32_t type, std::string_view payload, std::uint32_t tx) {
  const Frame frame = call(type, payload, tx);
  if (!frame.is_error() && frame.type != type) {
    throw support::WireError("reply of type " + support::type_name(frame.type));
  }
  return payload_or_error(frame);
}

std::string Client::request(std::uint32_t type, std::initializer_list<std::string_view> strings,
                            std::uint32_t tx) {
  return request(type, std::string_view(zstrings(strings)), tx);
}

std::string Client::read(std::string_view path, std::uint32_t tx) {
  return request(support::kRead, {path}, tx);
}
std::string Client::write(std::string_view path, std::string_view value, std::uint32_t tx) {
  return request(support::kWrite, std::string_view(zstrings({path}) + std::string(value)), tx);
}
std::string Client::mkdir(std::string_view path, std::uint32_t tx) {
  return request(support::kMkdir, {path}, tx);
}
std::string Client::rm(std::string_view path, std::uint32_t tx) {
  return request(support::kRm, {path}, tx);
}
std::string Client::list(std::string_view path, std::uint32_t tx) {
  return join_with_spaces(request(support::kDirectory, {path}, tx));
}
std::string Client::perms(std::string_view path, std::uint32_t tx) {
  return join_with_spaces(request(support::kGetPerms, {path}, tx));
}
std::string Client::set_perms(std::string_view path, std::string_view entries, std::uint32_t tx) {
  std::string payload = zstrings({path, entries});
  std::replace(payload.begin(), payload.end(), ' ', '\0');
  return request(support::kSetPerms, std::string_view(payload), tx);
}

std::string Client::take_initial_event(std::string reply) {
  if (reply != kOk) return reply;
  const auto events = drain();
  if (events.empty()) throw support::WireError("no initial event");
  return reply;
}

std::string Client::watch(std::string_view path, std::string_view token) {
  return take_initial_event(request(support::kWatch, {path, token}));
}
std::string Client::watch(std::string_view path, std::string_view token, std::string_view depth) {
  return take_initial_event(request(support::kWatch, {path, token, depth}));
}
std::string Client::unwatch(std::string_view path, std::string_view token) {
  return request(support::kUnwatch, {path, token});
}

std::uint32_t Client::start() {
  const std::string id = request(support::kTransactionStart, {""});
  if (id.starts_with('!')) throw support::WireError("TRANSACTION_START: " + id);
  return static_cast<std::uint32_t>(std::stoul(id));
}

std::string Client::control(std::initializer_list<std::string_view> args) {
  std::string text = request(support::kControl, args);
  if (!text.starts_with('!') && text.ends_with('\0')) text.pop_back();
  return text;
}

std::vector<std::string> Client::take_event_paths() {
  std::vector<std::string> paths;
  for (auto& event : drain()) paths.push_back(std::move(event.path));
  return paths;
}

}  // namespace vxs::conformance
