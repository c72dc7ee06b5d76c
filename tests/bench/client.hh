#pragma once
// A blocking Xenstore client, on a Unix socket or on a guest's ring. It is deliberately independent
// of protocol/, so that a bug there cannot affect both the daemon and the benchmark. See A5 and
// chapter B of docs/internals/conformance.md.

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "tests/fakexen/machine.hh"

namespace vxs::bench {

enum class MessageType : std::uint32_t {
  kControl = 0,
  kDirectory = 1,
  kRead = 2,
  kWatch = 4,
  kUnwatch = 5,
  kTransactionStart = 6,
  kTransactionEnd = 7,
  kIntroduce = 8,
  kWrite = 11,
  kMkdir = 12,
  kRm = 13,
  kSetPerms = 14,
  kWatchEvent = 15,
  kError = 16,
};

struct Message {
  MessageType type = MessageType::kError;
  std::string body;
  std::uint32_t transaction = 0;

  // Returns true if this is an ERROR reply with the given name, such as "EAGAIN".
  [[nodiscard]] bool is_error(std::string_view name) const;
};

// Returns a message whose body consists of `fields`, each with a terminating NUL.
[[nodiscard]] Message request(MessageType type, std::initializer_list<std::string_view> fields);
[[nodiscard]] Message read_request(std::string_view path);
[[nodiscard]] Message write_request(std::string_view path, std::string_view value);

// Returns an eight-byte value that no earlier call has returned. Writing a value twice would let
// the history reuse Git objects, and understate its cost. Thread-safe.
[[nodiscard]] std::string fresh_value();

// Appends `message` to `output` in the wire format.
void encode(const Message& message, std::string& output);
// Moves the first message from `input` to `message`. Returns false if it is incomplete.
[[nodiscard]] bool decode(std::string_view& input, Message& message);

// All methods throw BenchError if the daemon disconnects or is silent for two minutes. Not
// thread-safe.
class Client {
 public:
  explicit Client(const std::string& socket_path);
  // Uses the ring of an existing domain. `machine` must outlive the client.
  Client(fakexen::Machine& machine, std::uint32_t domid);
  ~Client();
  Client(Client&&) noexcept;

  void send(const Message& message, std::uint32_t transaction = 0);
  // Waits for the next reply. Watch events are counted and discarded.
  [[nodiscard]] Message receive_reply();
  // Sends a request and returns the body of its reply. Throws BenchError if the request fails.
  std::string call(const Message& message, std::uint32_t transaction = 0);
  // Like call() for each message, but pipelines the requests.
  void call_all(std::span<const Message> messages, std::uint32_t transaction = 0);
  // Sends the requests in one transaction, which must not conflict.
  void transact(std::span<const Message> messages, bool pipelined = false);

  // Registers a watch and waits for its initial event.
  void watch(std::string_view path, std::string_view token);
  [[nodiscard]] std::uint64_t events() const { return events_; }
  // Waits until events() exceeds `seen`. No request may be outstanding.
  void wait_for_event(std::uint64_t seen);

  class Transport;

 private:
  Message receive();

  std::unique_ptr<Transport> transport_;
  std::string input_;
  std::size_t consumed_ = 0;  // Bytes of input_ that have been decoded.
  std::uint64_t events_ = 0;
};

}  // namespace vxs::bench
