// Records the requests, hypercalls and watch events of a simulated host in one total order. The
// simulation has a single thread, and collects the events of each step before it takes the next, so
// the same daemon always produces the same transcript.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/fake_machine.hh"
#include "tests/support/frame_client.hh"

namespace vxs::xenopsd {

/// One request or hypercall, with its effects.
struct Exchange {
  std::string client;   ///< "xenopsd", "scripts", "kernel", "dom5", or "xen" for a hypercall.
  std::string request;  ///< For example "WRITE /a 1". Has the prefix "tx " in a transaction.
  std::string reply;    ///< The payload or the error name, with spaces instead of NULs.
  /// The watch events that each client received, in order.
  std::map<std::string, std::vector<support::Event>> events{};
  friend bool operator==(const Exchange&, const Exchange&) = default;
};

class Client;

/// Methods throw std::runtime_error if the daemon misbehaves.
class Recorder {
 public:
  explicit Recorder(support::FakeMachine& machine) : machine_(machine) {}

  [[nodiscard]] support::FakeMachine& machine() { return machine_; }
  [[nodiscard]] const std::vector<Exchange>& transcript() const { return transcript_; }

  /// These hypercalls raise no VIRQ, so they also work while the daemon is down.
  fakexen::Domain create_domain(std::uint32_t domid, const std::string& uuid);
  void set_handle(std::uint32_t domid, const std::string& uuid);
  /// These return when the daemon has reacted.
  void shut_down(std::uint32_t domid, support::ShutdownReason reason);
  void destroy(std::uint32_t domid);

  /// Called before each request and hypercall, with Exchange::request. Tests inject faults here.
  std::function<void(const std::string&)> before_exchange;

 private:
  friend class Client;
  void begin(const std::string& client, std::string request);
  void await_virq();
  void collect_events();

  support::FakeMachine& machine_;
  std::vector<Client*> clients_;
  std::vector<Exchange> transcript_;
};

/// A recorded connection, with the operations of the OCaml client (Xs.ops in ezxenstore). They
/// throw std::runtime_error for any error reply that is not mentioned.
class Client : public support::FrameClient {
 public:
  using Nodes = std::vector<std::pair<std::string, std::string>>;

  /// `recorder` and `connection` must outlive this object.
  Client(Recorder& recorder, std::string name, support::FrameClient& connection);
  ~Client() override;
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  /// Returns nullopt for ENOENT.
  std::optional<std::string> read(const std::string& path);
  /// Returns nothing for ENOENT. Sorts the names, so that later requests do not depend on the order
  /// that the daemon chose.
  std::vector<std::string> directory(const std::string& path);
  void write(const std::string& path, const std::string& value);
  void write_below(const std::string& base, const Nodes& nodes);
  /// Ignores ENOENT.
  void rm(const std::string& path);
  /// `permissions` has the form "n0 r5".
  void set_permissions(const std::string& path, std::string permissions);
  void mkdir(const std::string& path, const std::string& permissions);
  void watch(const std::string& path, const std::string& token);
  void unwatch(const std::string& path, const std::string& token);
  /// Sends any request, and returns the payload of its reply.
  std::string request(std::uint32_t type, const std::string& payload);
  /// Runs the requests of `body` in a transaction, again after each EAGAIN
  /// (Xs_client_unix.transaction).
  void transaction(const std::function<void()>& body);

  /// Removes and returns the received events whose token does or does not start with `prefix`.
  std::vector<support::Event> take_events_with(std::string_view prefix, bool has_prefix = true);

  /// `bytes` must be one complete request.
  void send_bytes(std::string_view bytes) override;

 private:
  friend class Recorder;
  bool fill(Deadline /*deadline*/) override { return false; }
  std::optional<std::string> request_if_exists(std::uint32_t type, const std::string& path);

  Recorder& recorder_;
  std::string name_;
  support::FrameClient& connection_;
  std::uint32_t transaction_ = 0;
  bool has_watched_ = false;
  std::vector<support::Event> received_;
};

}  // namespace vxs::xenopsd
