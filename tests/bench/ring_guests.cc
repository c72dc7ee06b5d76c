#include "tests/bench/ring_guests.hh"

#include <poll.h>

#include <cstring>
#include <thread>
#include <utility>

#include "tests/bench/bulk.hh"
#include "tests/bench/error.hh"
#include "tests/bench/vm_lifecycle.hh"

namespace vxs::bench {

namespace {

constexpr int kToolstackTimeoutMs = 60'000;
constexpr std::chrono::seconds kDestroyTimeout{20};

// A script that executes the given blocks once, as a single operation.
class OneShotScript final : public BlockScript {
 public:
  explicit OneShotScript(std::vector<Block> blocks) : blocks_(std::move(blocks)) {}

 protected:
  std::vector<Block> next_blocks() override { return std::exchange(blocks_, {}); }

 private:
  std::vector<Block> blocks_;
};

struct Frontend {
  const char* kind;
  const char* id;
};
// Must match the devices that vm_start_blocks() creates.
constexpr Frontend kFrontends[] = {
    {"vbd", "51712"}, {"vbd", "51728"}, {"vbd", "51744"}, {"vif", "0"}};

void send_guest_request(RingConnection& guest, LoadResult& load, MessageType type,
                        const std::string& body) {
  append_request(guest.output(), type, 0, {body});
  ++load.requests;
  const Reply reply = guest.exchange();
  if (reply.type != type) {
    throw BenchError("guest request of type " + std::to_string(static_cast<std::uint32_t>(type)) +
                     " failed: " + std::string(reply.body));
  }
}

}  // namespace

RingGuests::RingGuests(Server& server)
    : machine_(server.machine_directory()), toolstack_(server.socket_path()) {}

Reply RingGuests::wait_for_reply() {
  for (;;) {
    toolstack_.flush();
    while (const auto reply = toolstack_.next()) {
      if (reply->type != MessageType::kWatchEvent) return *reply;
    }
    pollfd poller{toolstack_.descriptor(), POLLIN, 0};
    if (toolstack_.output_pending()) poller.events |= POLLOUT;
    if (::poll(&poller, 1, kToolstackTimeoutMs) == 0)
      throw BenchError("timed out waiting for a reply");
    if ((poller.revents & (POLLIN | POLLHUP | POLLERR)) != 0) toolstack_.fill();
  }
}

void RingGuests::call(MessageType type, const std::string& body) {
  append_request(toolstack_.output(), type, 0, {body});
  check_reply(wait_for_reply());
}

void RingGuests::run_blocks(const std::vector<Block>& blocks, LoadResult& load) {
  OneShotScript script(blocks);
  while (script.next_request(toolstack_.output())) {
    ++load.requests;
    if (script.on_reply(wait_for_reply()) == Step::kRetry) ++load.retries;
  }
}

void RingGuests::boot(RingConnection& guest, std::uint32_t domid, LoadResult& load) {
  const std::string backends = "/local/domain/0/backend/";
  unsigned watches = 0;
  const auto watch = [&](const std::string& path) {
    send_guest_request(guest, load, MessageType::kWatch,
                       path_body(path) + path_body("token-" + std::to_string(++watches)));
  };
  for (const char* path :
       {"control/shutdown", "memory/target", "device", "data", "drivers", "messages"}) {
    watch(path);
  }
  for (const Frontend& device : kFrontends) {
    const std::string frontend =
        std::string("device/") + device.kind + "/" + std::string(device.id) + "/";
    send_guest_request(guest, load, MessageType::kRead, path_body(frontend + "backend"));
    send_guest_request(guest, load, MessageType::kRead, path_body(frontend + "backend-id"));
    const std::string backend =
        backends + device.kind + "/" + std::to_string(domid) + "/" + device.id;
    watch(backend);
    send_guest_request(guest, load, MessageType::kRead, path_body(backend + "/online"));
    for (const char* name : {"ring-ref", "event-channel", "state"}) {
      send_guest_request(guest, load, MessageType::kWrite, write_body(frontend + name, "4"));
    }
  }
  if (watches != kGuestWatches) throw BenchError("unexpected number of guest watches");
}

void RingGuests::start(std::uint32_t domid, LoadResult& load) {
  fakexen::Uuid handle{};
  ++instance_count_;
  std::memcpy(handle.data(), &instance_count_, sizeof(instance_count_));
  if (!machine_.create_domain(domid, handle)) {
    throw BenchError("cannot create domain " + std::to_string(domid));
  }
  run_blocks(vm_start_blocks(domid), load);
  RingConnection& guest = guests_.try_emplace(domid, machine_, domid).first->second;
  call(MessageType::kIntroduce, guest.introduce_body());
  ++load.requests;
  boot(guest, domid, load);
  guest.drop_events();
  ++load.operations;
}

void RingGuests::stop(std::uint32_t domid, LoadResult& load) {
  run_blocks(vm_stop_blocks(domid), load);
  call(MessageType::kRelease, path_body(std::to_string(domid)));
  guests_.erase(domid);
  const std::uint32_t domids[] = {domid};
  if (!machine_.destroy(domids)) throw BenchError("cannot destroy a domain: it no longer exists");
  const auto deadline = std::chrono::steady_clock::now() + kDestroyTimeout;
  while (machine_.domain(domid)) {
    if (std::chrono::steady_clock::now() > deadline)
      throw BenchError("timed out waiting for a domain to be destroyed");
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    machine_.reap();
  }
  ++load.requests;
  ++load.operations;
}

RingConnection& RingGuests::guest(std::uint32_t domid) {
  const auto found = guests_.find(domid);
  if (found == guests_.end()) throw BenchError("no such guest");
  return found->second;
}

}  // namespace vxs::bench
