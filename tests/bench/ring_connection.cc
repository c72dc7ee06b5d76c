#include "tests/bench/ring_connection.hh"

#include <algorithm>
#include <cstring>
#include <utility>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

using support::GuestPage;
using support::kRingSize;
using Clock = std::chrono::steady_clock;

constexpr std::chrono::minutes kRingReplyTimeout{1};

fakexen::Domain require_domain(fakexen::Machine& machine, std::uint32_t domid) {
  const auto domain = machine.domain(domid);
  if (!domain) throw BenchError("domain " + std::to_string(domid) + " does not exist");
  return *domain;
}

void* map_ring(fakexen::Machine& machine, std::uint32_t domid) {
  const auto page = machine.map_page(domid, false);
  if (!page) throw BenchError("domain " + std::to_string(domid) + " has no ring");
  return *page;
}

}  // namespace

RingConnection::RingConnection(fakexen::Machine& machine, std::uint32_t domid)
    : machine_(&machine),
      domain_(require_domain(machine, domid)),
      page_(map_ring(machine, domid)) {}

RingConnection::RingConnection(RingConnection&& other) noexcept
    : machine_(std::exchange(other.machine_, nullptr)),
      domain_(other.domain_),
      page_(other.page_),
      output_(std::move(other.output_)),
      sent_(other.sent_),
      input_(std::move(other.input_)),
      consumed_(other.consumed_) {}

RingConnection::~RingConnection() {
  if (machine_ != nullptr) machine_->unmap_page(page_.bytes(), std::nullopt);
}

std::string RingConnection::introduce_body() const {
  return path_body(std::to_string(domain_.domid)) + path_body(std::to_string(fakexen::kStoreGfn)) +
         path_body(std::to_string(domain_.store_port));
}

bool RingConnection::push() {
  if (sent_ == output_.size()) return false;
  const std::uint32_t producer = page_.get(GuestPage::kReqProd);
  const std::uint32_t free_space = kRingSize - (producer - page_.get(GuestPage::kReqCons));
  const std::size_t count = std::min<std::size_t>(free_space, output_.size() - sent_);
  if (count == 0) return false;
  const std::size_t start = producer % kRingSize;
  const std::size_t first = std::min<std::size_t>(count, kRingSize - start);
  std::memcpy(page_.requests() + start, output_.data() + sent_, first);
  std::memcpy(page_.requests(), output_.data() + sent_ + first, count - first);
  page_.set(GuestPage::kReqProd, producer + static_cast<std::uint32_t>(count));
  sent_ += count;
  if (sent_ == output_.size()) {
    output_.clear();
    sent_ = 0;
  }
  if (!machine_->send(domain_.domid, domain_.store_port))
    throw BenchError("cannot notify the guest's event channel");
  return true;
}

bool RingConnection::pull() {
  const std::uint32_t consumer = page_.get(GuestPage::kRspCons);
  const std::uint32_t count = page_.get(GuestPage::kRspProd) - consumer;
  if (count == 0) return false;
  if (count > kRingSize) throw BenchError("invalid response ring indices");
  if (consumed_ == input_.size()) {
    input_.clear();
    consumed_ = 0;
  }
  const std::size_t start = consumer % kRingSize;
  const std::size_t first = std::min<std::size_t>(count, kRingSize - start);
  input_.append(page_.responses() + start, first);
  input_.append(page_.responses(), count - first);
  page_.set(GuestPage::kRspCons, consumer + count);
  if (count == kRingSize) static_cast<void>(machine_->send(domain_.domid, domain_.store_port));
  return true;
}

std::optional<Reply> RingConnection::next() {
  if (input_.size() - consumed_ < kHeaderSize) return std::nullopt;
  Header header;
  std::memcpy(&header, input_.data() + consumed_, kHeaderSize);
  if (header.length > kMaxPayload) throw BenchError("the daemon sent an oversized message");
  if (input_.size() - consumed_ < kHeaderSize + header.length) return std::nullopt;
  const Reply reply{static_cast<MessageType>(header.type), header.transaction,
                    std::string_view(input_).substr(consumed_ + kHeaderSize, header.length)};
  consumed_ += kHeaderSize + header.length;
  return reply;
}

std::optional<Reply> RingConnection::next_reply() {
  while (const auto reply = next()) {
    if (reply->type != MessageType::kWatchEvent) return reply;
  }
  return std::nullopt;
}

Reply RingConnection::exchange() {
  std::optional<Clock::time_point> deadline;
  for (;;) {
    // Read the notification counter before checking the ring, so that a later notification ends the
    // wait.
    const std::uint32_t notification_count = machine_->doorbell(domain_.domid);
    const bool pushed = push();
    const bool pulled = pull();
    if (pulled) {
      if (const auto reply = next_reply()) return *reply;
    }
    if (pushed && sent_ < output_.size()) continue;
    if (!deadline) deadline = Clock::now() + kRingReplyTimeout;
    if (Clock::now() > *deadline) throw BenchError("timed out waiting for a reply on a guest ring");
    machine_->wait(domain_.domid, notification_count, std::chrono::milliseconds(1000));
  }
}

void RingConnection::drop_events() {
  while (pull()) static_cast<void>(next_reply());
}

}  // namespace vxs::bench
