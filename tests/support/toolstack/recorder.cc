#include "tests/support/toolstack/recorder.hh"

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>

#include "tests/support/requests.hh"

namespace vxs::xenopsd {
namespace {

using support::zstrings;

std::string with_spaces(std::string payload) {
  if (payload.ends_with('\0')) payload.pop_back();
  std::ranges::replace(payload, '\0', ' ');
  return payload;
}

fakexen::Uuid handle_of(std::string uuid) {
  std::erase(uuid, '-');
  fakexen::Uuid handle{};
  for (std::size_t i = 0; i < handle.size(); ++i)
    handle[i] = static_cast<std::uint8_t>(std::stoul(uuid.substr(2 * i, 2), nullptr, 16));
  return handle;
}

std::string checked_payload(const support::Frame& reply, std::uint32_t type,
                            const std::string& payload) {
  if (!reply.is_error()) return reply.payload;
  throw std::runtime_error(
      fmt::format("{} {}: {}", support::type_name(type), with_spaces(payload), reply.error()));
}

}  // namespace

void Recorder::begin(const std::string& client, std::string request) {
  if (before_exchange) before_exchange(request);
  transcript_.push_back({.client = client, .request = std::move(request), .reply = {}});
}

fakexen::Domain Recorder::create_domain(std::uint32_t domid, const std::string& uuid) {
  begin("xen", fmt::format("create {} {}", domid, uuid));
  return machine_.create_domain(domid, handle_of(uuid));
}

void Recorder::set_handle(std::uint32_t domid, const std::string& uuid) {
  begin("xen", fmt::format("sethandle {} {}", domid, uuid));
  machine_.set_handle(domid, handle_of(uuid));
}

void Recorder::shut_down(std::uint32_t domid, support::ShutdownReason reason) {
  begin("xen", fmt::format("shutdown {} {}", domid, static_cast<std::uint32_t>(reason)));
  machine_.shutdown(domid, reason);
  await_virq();
  collect_events();
}

void Recorder::destroy(std::uint32_t domid) {
  begin("xen", fmt::format("destroy {}", domid));
  machine_.destroy(domid);
  const auto is_released = [&] {
    const std::string payload = zstrings({std::to_string(domid)});
    return clients_.front()->connection_.call(support::kIsDomainIntroduced, payload).payload ==
           zstrings({"F"});
  };
  if (!machine_.wait_until_gone(domid) || !support::eventually(is_released))
    throw std::runtime_error(fmt::format("the daemon did not release dom{}", domid));
  await_virq();
  collect_events();
}

void Recorder::await_virq() {
  if (!machine_.wait_until_virq_handled())
    throw std::runtime_error("the daemon did not handle VIRQ_DOM_EXC");
}

void Recorder::collect_events() {
  for (Client* const client : clients_) {
    if (!client->has_watched_) continue;
    const std::vector<support::Event> events = client->connection_.drain();
    if (events.empty()) continue;
    transcript_.back().events[client->name_] = events;
    client->received_.insert(client->received_.end(), events.begin(), events.end());
  }
}

Client::Client(Recorder& recorder, std::string name, support::FrameClient& connection)
    : recorder_(recorder), name_(std::move(name)), connection_(connection) {
  recorder_.clients_.push_back(this);
}

Client::~Client() { std::erase(recorder_.clients_, this); }

void Client::send_bytes(std::string_view bytes) {
  std::string buffer(bytes);
  const auto [type, request_id, tx, payload] = support::take_frame(buffer).value();
  recorder_.begin(name_, fmt::format("{}{} {}", tx == 0 ? "" : "tx ", support::type_name(type),
                                     with_spaces(payload)));
  support::Frame reply = connection_.call(type, payload, tx);
  // Each daemon numbers its transactions differently.
  const bool is_id = type == support::kTransactionStart && !reply.is_error();
  recorder_.transcript_.back().reply = is_id ? "ID" : with_spaces(reply.payload);
  has_watched_ = has_watched_ || type == support::kWatch;
  // If one of the other requests did fire an event, the next step would record it.
  const bool is_query = type == support::kRead || type == support::kDirectory ||
                        type == support::kGetDomainPath || type == support::kTransactionStart;
  if (type == support::kTransactionEnd || (tx == 0 && !is_query)) recorder_.collect_events();
  reply.req_id = request_id;
  append_input(encode(reply));
}

std::string Client::request(std::uint32_t type, const std::string& payload) {
  return checked_payload(call(type, payload, transaction_), type, payload);
}

std::optional<std::string> Client::request_if_exists(std::uint32_t type, const std::string& path) {
  const support::Frame reply = call(type, zstrings({path}), transaction_);
  if (reply.error() == "ENOENT") return std::nullopt;
  return checked_payload(reply, type, path);
}

std::optional<std::string> Client::read(const std::string& path) {
  return request_if_exists(support::kRead, path);
}

std::vector<std::string> Client::directory(const std::string& path) {
  const std::string list = request_if_exists(support::kDirectory, path).value_or("");
  std::vector<std::string> names;
  for (std::size_t at = 0; at < list.size(); at += names.back().size() + 1)
    names.emplace_back(list.c_str() + at);
  std::erase(names, "");
  std::ranges::sort(names);
  return names;
}

void Client::write(const std::string& path, const std::string& value) {
  request(support::kWrite, zstrings({path}) + value);
}

void Client::write_below(const std::string& base, const Nodes& nodes) {
  for (const auto& [name, value] : nodes) write(base + '/' + name, value);
}

void Client::rm(const std::string& path) { request_if_exists(support::kRm, path); }

void Client::set_permissions(const std::string& path, std::string permissions) {
  std::ranges::replace(permissions, ' ', '\0');
  request(support::kSetPerms, zstrings({path, permissions}));
}

void Client::mkdir(const std::string& path, const std::string& permissions) {
  request(support::kMkdir, zstrings({path}));
  set_permissions(path, permissions);
}

void Client::watch(const std::string& path, const std::string& token) {
  request(support::kWatch, zstrings({path, token}));
}

void Client::unwatch(const std::string& path, const std::string& token) {
  request(support::kUnwatch, zstrings({path, token}));
}

void Client::transaction(const std::function<void()>& body) {
  std::string error;
  do {
    transaction_ = support::begin(*this);
    body();
    error = support::end(*this, std::exchange(transaction_, 0));
  } while (error == "EAGAIN");
  if (!error.empty()) throw std::runtime_error("TRANSACTION_END: " + error);
}

std::vector<support::Event> Client::take_events_with(std::string_view prefix, bool has_prefix) {
  std::vector<support::Event> taken, kept;
  for (support::Event& event : received_)
    (event.token.starts_with(prefix) == has_prefix ? taken : kept).push_back(std::move(event));
  received_ = std::move(kept);
  return taken;
}

}  // namespace vxs::xenopsd
