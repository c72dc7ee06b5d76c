#include "tests/support/fake_guest.hh"

#include <cerrno>
#include <system_error>
#include <utility>

namespace vxs::support {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// Maximum delay between data appearing in the ring and its notification.
constexpr milliseconds kMaxNotifyDelay{1000};

fakexen::Domain get_domain(fakexen::Machine& machine, uint32_t domid) {
  const auto domain = machine.domain(domid);
  if (!domain) throw std::system_error(ESRCH, std::generic_category(), "FakeGuest");
  return *domain;
}

void* map_ring_page(fakexen::Machine& machine, uint32_t domid) {
  const auto page = machine.map_page(domid, false);
  if (!page) throw std::system_error(page.error(), std::generic_category(), "FakeGuest");
  return *page;
}

size_t copied_bytes(std::optional<size_t> count) {
  if (!count) throw WireError("invalid ring indices");
  return *count;
}

}  // namespace

FakeGuest::FakeGuest(fakexen::Machine& machine, uint32_t domid)
    : machine_(&machine),
      domain_(get_domain(machine, domid)),
      page_(map_ring_page(machine, domid)) {}

FakeGuest::FakeGuest(FakeGuest&& other) noexcept
    : FrameClient(std::move(other)),
      machine_(std::exchange(other.machine_, nullptr)),
      domain_(other.domain_),
      page_(other.page_) {}

FakeGuest::~FakeGuest() {
  if (machine_ != nullptr) machine_->unmap_page(page_.bytes(), std::nullopt);
}

std::string FakeGuest::introduce_payload() const {
  return zstrings({std::to_string(domain_.domid), std::to_string(fakexen::kStoreGfn),
                   std::to_string(domain_.store_port)});
}

void FakeGuest::notify() { static_cast<void>(machine_->send(domain_.domid, domain_.store_port)); }

void FakeGuest::check_alive() {
  const auto current = machine_->domain(domain_.domid);
  if (!current || current->instance_id != domain_.instance_id || current->dying)
    throw WireError("the domain has been destroyed");
}

size_t FakeGuest::send_some(std::string_view bytes, bool skip_notify) {
  const size_t count = copied_bytes(page_.write_requests(bytes));
  if (count > 0 && !skip_notify) notify();
  return count;
}

void FakeGuest::send_bytes(std::string_view bytes) {
  const auto deadline = steady_clock::now() + kDefaultTimeout;
  for (;;) {
    const uint32_t seen = machine_->doorbell(domain_.domid);
    check_alive();
    bytes.remove_prefix(send_some(bytes));
    if (bytes.empty()) return;
    if (!wait(seen, deadline)) throw WireError("send: timeout");
  }
}

bool FakeGuest::read_some() {
  std::string bytes;
  if (copied_bytes(page_.read_responses(bytes)) == 0) return false;
  append_input(bytes);
  notify();
  return true;
}

bool FakeGuest::fill(Deadline deadline) {
  for (;;) {
    const uint32_t seen = machine_->doorbell(domain_.domid);
    check_alive();
    if (read_some()) return true;
    if (wait(seen, deadline)) continue;
    if (page_.get(GuestPage::kRspProd) == page_.get(GuestPage::kRspCons)) return false;
    if (!wait(seen, steady_clock::now() + kMaxNotifyDelay)) {
      throw WireError("data arrived in the ring without a notification");
    }
  }
}

bool FakeGuest::wait(uint32_t seen, Deadline deadline) {
  while (machine_->doorbell(domain_.domid) == seen) {
    const auto remaining = std::chrono::ceil<milliseconds>(deadline - steady_clock::now());
    if (remaining.count() <= 0) return false;
    machine_->wait(domain_.domid, seen, remaining);
  }
  return true;
}

void FakeGuest::reinitialise() {
  domain_ = get_domain(*machine_, domain_.domid);
  clear_input();
}

void FakeGuest::move_page() {
  if (const auto moved = machine_->replace_page(domain_.domid); !moved) {
    throw std::system_error(moved.error(), std::generic_category(), "move_page");
  }
  void* const page = map_ring_page(*machine_, domain_.domid);
  machine_->unmap_page(page_.bytes(), std::nullopt);
  page_ = GuestPage(page);
}

bool FakeGuest::wait_for_field(GuestPage::Field field, uint32_t value, milliseconds timeout) {
  return eventually([&] { return page_.get(field) == value; }, timeout);
}

}  // namespace vxs::support
