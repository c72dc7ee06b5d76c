#pragma once
// The guest end of a Xenstore ring on the fake Xen machine. Like a guest kernel, it blocks on the
// event channel while it waits for a reply. Not thread-safe, but several connections may share a
// machine.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "tests/bench/wire.hh"
#include "tests/fakexen/machine.hh"
#include "tests/support/guest_page.hh"

namespace vxs::bench {

class RingConnection {
 public:
  // Maps the ring of an existing domain. Throws BenchError on failure. `machine` must outlive this
  // object.
  RingConnection(fakexen::Machine& machine, std::uint32_t domid);
  ~RingConnection();
  RingConnection(RingConnection&& other) noexcept;
  RingConnection& operator=(RingConnection&&) = delete;
  RingConnection(const RingConnection&) = delete;
  RingConnection& operator=(const RingConnection&) = delete;

  // Returns the body of the INTRODUCE request for this domain.
  [[nodiscard]] std::string introduce_body() const;

  // Returns the output buffer. Append one request to it, then call exchange().
  [[nodiscard]] std::string& output() { return output_; }

  // Sends the output and waits for the next reply, discarding any watch events. Like Linux, it
  // notifies the event channel after writing each part of a request and after draining a full
  // response ring. Throws BenchError if there is no reply within a minute. The reply is valid until
  // the next call.
  [[nodiscard]] Reply exchange();

  // Discards all pending watch events.
  void drop_events();

 private:
  // push() writes to the request ring and pull() reads from the response ring. Both return true if
  // they transferred any bytes.
  bool push();
  bool pull();
  // next() removes and returns the next complete message in input_, if there is one. next_reply()
  // does the same, but skips watch events.
  [[nodiscard]] std::optional<Reply> next();
  [[nodiscard]] std::optional<Reply> next_reply();

  fakexen::Machine* machine_;
  fakexen::Domain domain_;
  support::GuestPage page_;
  std::string output_;
  std::size_t sent_ = 0;
  std::string input_;
  std::size_t consumed_ = 0;
};

}  // namespace vxs::bench
