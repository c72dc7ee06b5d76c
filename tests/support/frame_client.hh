// Transport-independent base of the raw Xenstore test clients: WireClient uses a socket and
// FakeGuest uses a ring. It can send arbitrary bytes, and it separates replies from watch events.
// Not thread-safe.
#pragma once

#include <array>
#include <chrono>
#include <compare>
#include <cstdint>
#include <cstring>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "tests/support/eventually.hh"

namespace vxs::support {

// Message types with their wire values (conformance A5, B).
enum Type : uint32_t {
  kControl = 0,
  kDirectory = 1,
  kRead = 2,
  kGetPerms = 3,
  kWatch = 4,
  kUnwatch = 5,
  kTransactionStart = 6,
  kTransactionEnd = 7,
  kIntroduce = 8,
  kRelease = 9,
  kGetDomainPath = 10,
  kWrite = 11,
  kMkdir = 12,
  kRm = 13,
  kSetPerms = 14,
  kWatchEvent = 15,
  kError = 16,
  kIsDomainIntroduced = 17,
  kResume = 18,
  kSetTarget = 19,
  kResetWatches = 21,
  kDirectoryPart = 22,
  kGetFeature = 23,
  kSetFeature = 24,
  kGetQuota = 25,
  kSetQuota = 26,
};

// Returns the name of a message type as used in transcripts ("READ"), or its number if it is
// unknown.
std::string type_name(uint32_t type);

// Joins strings with a NUL after each: zstrings({"/a", "t"}) is "/a\0t\0".
std::string zstrings(std::initializer_list<std::string_view> parts);

struct Frame {
  uint32_t type = 0;
  uint32_t req_id = 0;
  uint32_t tx_id = 0;
  std::string payload;

  [[nodiscard]] bool is_error() const { return type == kError; }
  // Returns the error name of an error reply, such as "ENOENT", or "" for any other frame.
  [[nodiscard]] std::string error() const;
  friend bool operator==(const Frame&, const Frame&) = default;
};

struct Event {
  std::string path;
  std::string token;
  friend auto operator<=>(const Event&, const Event&) = default;
};

// Thrown if the peer closes the connection, sends a malformed frame or does not reply in time.
class WireError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

// The codec is independent of protocol/, so that a bug there cannot affect both ends of a test. It
// is inline, so that the benchmarks use an optimised copy.

// Appends a frame to `output`: a header of four native-endian 32-bit words (A5), then the payload.
inline void encode(uint32_t type, uint32_t req_id, uint32_t tx_id, std::string_view payload,
                   std::string& output) {
  const std::array<uint32_t, 4> header = {type, req_id, tx_id,
                                          static_cast<uint32_t>(payload.size())};
  output.append(reinterpret_cast<const char*>(header.data()), sizeof header).append(payload);
}
std::string encode(const Frame& frame);

// Moves the first frame from `input` to `frame`. Returns false if it is incomplete. Throws
// WireError if its length exceeds `max_payload`. The default is far above the protocol's limit,
// which oxenstored exceeds (B0.6).
inline bool decode(std::string_view& input, Frame& frame, uint32_t max_payload = 16U << 20) {
  struct {
    uint32_t type, req_id, tx_id, length;
  } header;
  if (input.size() < sizeof header) return false;
  std::memcpy(&header, input.data(), sizeof header);
  if (header.length > max_payload) {
    throw WireError("invalid frame: type " + std::to_string(header.type) + ", length " +
                    std::to_string(header.length));
  }
  if (input.size() - sizeof header < header.length) return false;
  frame.type = header.type;
  frame.req_id = header.req_id;
  frame.tx_id = header.tx_id;
  frame.payload.assign(input.data() + sizeof header, header.length);
  input.remove_prefix(sizeof header + header.length);
  return true;
}
// Like decode(), but removes the frame from a buffer.
std::optional<Frame> take_frame(std::string& buffer);

class FrameClient {
 public:
  virtual ~FrameClient() = default;

  // Sends all of `bytes`, waiting up to kDefaultTimeout for buffer space. Throws WireError on
  // failure.
  virtual void send_bytes(std::string_view bytes) = 0;
  void send(const Frame& frame) { send_bytes(encode(frame)); }

  // Returns the next frame of any type, or nullopt on timeout. Throws WireError at the end of the
  // stream. This bypasses the event queue, so do not mix it with call().
  std::optional<Frame> receive(std::chrono::milliseconds timeout = kDefaultTimeout);

  // Returns the next reply, and queues any preceding watch events for take_events(). Throws
  // WireError on timeout or at the end of the stream.
  Frame reply(std::chrono::milliseconds timeout = kDefaultTimeout);

  // Sends a request with a new req_id and returns its reply. Throws like reply(), and also if the
  // reply has the wrong req_id or tx_id.
  Frame call(uint32_t type, std::string_view payload, uint32_t tx_id = 0);

  // Waits until a watch event is queued. Use it if no request causes the event, so that drain() is
  // no barrier for it. Throws WireError on timeout, or if a reply arrives.
  void wait_for_event();

  // Removes and returns the queued watch events in order of arrival.
  std::vector<Event> take_events();

  // Sends a no-op request as a barrier. Returns all watch events that precede its reply, and any
  // that follow until none arrives for `linger`. drain_send() and drain_receive() split the
  // operation so that several clients can be drained in parallel.
  std::vector<Event> drain(std::chrono::milliseconds linger = std::chrono::milliseconds(0));
  void drain_send();
  std::vector<Event> drain_receive(std::chrono::milliseconds linger = std::chrono::milliseconds(0));

 protected:
  using Deadline = std::chrono::steady_clock::time_point;

  FrameClient() = default;
  FrameClient(FrameClient&&) = default;
  FrameClient& operator=(FrameClient&&) = default;

  // Waits for more data and passes it to append_input(). Returns false on timeout. Throws WireError
  // at the end of the stream.
  virtual bool fill(Deadline deadline) = 0;
  void append_input(std::string_view bytes) { input_.append(bytes); }
  // Discards any partial frame and all queued events.
  void clear_input();

 private:
  void queue_event(const Frame& frame);
  Frame receive_matching_reply(uint32_t req_id, uint32_t tx_id);

  uint32_t next_req_id_ = 1;
  uint32_t drain_req_id_ = 0;
  std::string input_;
  std::vector<Event> events_;
};

}  // namespace vxs::support
