#include "tests/support/frame_client.hh"

#include <array>
#include <utility>

namespace vxs::support {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr std::array<const char*, 27> kNames = {"CONTROL",
                                                "DIRECTORY",
                                                "READ",
                                                "GET_PERMS",
                                                "WATCH",
                                                "UNWATCH",
                                                "TRANSACTION_START",
                                                "TRANSACTION_END",
                                                "INTRODUCE",
                                                "RELEASE",
                                                "GET_DOMAIN_PATH",
                                                "WRITE",
                                                "MKDIR",
                                                "RM",
                                                "SET_PERMS",
                                                "WATCH_EVENT",
                                                "ERROR",
                                                "IS_DOMAIN_INTRODUCED",
                                                "RESUME",
                                                "SET_TARGET",
                                                "20",
                                                "RESET_WATCHES",
                                                "DIRECTORY_PART",
                                                "GET_FEATURE",
                                                "SET_FEATURE",
                                                "GET_QUOTA",
                                                "SET_QUOTA"};

}  // namespace

std::string type_name(uint32_t type) {
  return type < kNames.size() ? kNames[type] : std::to_string(type);
}

std::string zstrings(std::initializer_list<std::string_view> parts) {
  std::string result;
  for (const std::string_view part : parts) result.append(part).push_back('\0');
  return result;
}

std::string Frame::error() const {
  if (!is_error()) return {};
  return payload.substr(0, payload.find('\0'));
}

std::string encode(const Frame& frame) {
  std::string bytes;
  encode(frame.type, frame.req_id, frame.tx_id, frame.payload, bytes);
  return bytes;
}

std::optional<Frame> take_frame(std::string& buffer) {
  std::string_view unread = buffer;
  Frame frame;
  if (!decode(unread, frame)) return std::nullopt;
  buffer.erase(0, buffer.size() - unread.size());
  return frame;
}

std::optional<Frame> FrameClient::receive(milliseconds timeout) {
  const auto deadline = steady_clock::now() + timeout;
  for (;;) {
    if (auto frame = take_frame(input_)) return frame;
    if (!fill(deadline)) return std::nullopt;
  }
}

void FrameClient::queue_event(const Frame& frame) {
  const size_t first = frame.payload.find('\0');
  const size_t second = first == std::string::npos ? first : frame.payload.find('\0', first + 1);
  if (second == std::string::npos || frame.req_id != 0 || frame.tx_id != 0) {
    throw WireError("malformed watch event");
  }
  events_.push_back(
      {frame.payload.substr(0, first), frame.payload.substr(first + 1, second - first - 1)});
}

Frame FrameClient::reply(milliseconds timeout) {
  const auto deadline = steady_clock::now() + timeout;
  for (;;) {
    const auto remaining = std::chrono::ceil<milliseconds>(deadline - steady_clock::now());
    auto frame = receive(std::max(remaining, milliseconds(0)));
    if (!frame) throw WireError("timed out waiting for a reply");
    if (frame->type != kWatchEvent) return *std::move(frame);
    queue_event(*frame);
  }
}

Frame FrameClient::receive_matching_reply(uint32_t req_id, uint32_t tx_id) {
  Frame frame = reply();
  if (frame.req_id != req_id || frame.tx_id != tx_id) {
    throw WireError("unexpected reply with req_id " + std::to_string(frame.req_id) + ", tx_id " +
                    std::to_string(frame.tx_id) + "; expected req_id " + std::to_string(req_id) +
                    ", tx_id " + std::to_string(tx_id));
  }
  return frame;
}

Frame FrameClient::call(uint32_t type, std::string_view payload, uint32_t tx_id) {
  const uint32_t req_id = next_req_id_++;
  send({type, req_id, tx_id, std::string(payload)});
  return receive_matching_reply(req_id, tx_id);
}

void FrameClient::wait_for_event() {
  if (!events_.empty()) return;
  const auto frame = receive();
  if (!frame) throw WireError("timed out waiting for a watch event");
  if (frame->type != kWatchEvent) throw WireError("unexpected reply " + type_name(frame->type));
  queue_event(*frame);
}

std::vector<Event> FrameClient::take_events() { return std::exchange(events_, {}); }

void FrameClient::drain_send() {
  drain_req_id_ = next_req_id_++;
  send({kGetDomainPath, drain_req_id_, 0, zstrings({"0"})});
}

std::vector<Event> FrameClient::drain_receive(milliseconds linger) {
  receive_matching_reply(drain_req_id_, 0);
  while (const auto frame = receive(linger)) {
    if (frame->type != kWatchEvent) throw WireError("unexpected reply " + type_name(frame->type));
    queue_event(*frame);
  }
  return take_events();
}

std::vector<Event> FrameClient::drain(milliseconds linger) {
  drain_send();
  return drain_receive(linger);
}

void FrameClient::clear_input() {
  input_.clear();
  events_.clear();
}

}  // namespace vxs::support
