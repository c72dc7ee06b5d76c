#include "tests/bench/guest_host.hh"

#include <cstring>
#include <string>

#include "tests/bench/bulk.hh"
#include "tests/bench/error.hh"
#include "tests/bench/sample_tree.hh"

namespace vxs::bench {

namespace {

std::string guest_domain_path(std::uint32_t domid) {
  return "/local/domain/" + std::to_string(domid);
}

// Creates each domain path and makes it readable by its guest. Nodes that are created under it
// later inherit these permissions.
void create_domain_paths(Connection& toolstack, std::uint32_t domains) {
  std::uint32_t domid = 0;
  bool mkdir_next = true;
  run_pipelined(toolstack, [&](std::string& out) {
    if (mkdir_next && domid == domains) return false;
    if (mkdir_next) {
      append_request(out, MessageType::kMkdir, 0, {path_body(guest_domain_path(++domid))});
    } else {
      const std::vector<std::string> perms{"n0", "r" + std::to_string(domid)};
      append_request(out, MessageType::kSetPerms, 0, {perms_body(guest_domain_path(domid), perms)});
    }
    mkdir_next = !mkdir_next;
    return true;
  });
}

void register_guest_watches(RingConnection& guest) {
  for (unsigned i = 0; i < kWatchesPerGuest; ++i) {
    const std::string number = std::to_string(i);
    append_request(guest.output(), MessageType::kWatch, 0,
                   {path_body("data/" + number), path_body("token-" + number)});
    if (guest.exchange().type != MessageType::kWatch) throw BenchError("guest WATCH failed");
  }
  guest.drop_events();
}

}  // namespace

std::vector<RingConnection> create_guests(fakexen::Machine& machine, Connection& toolstack,
                                          std::uint32_t domains) {
  std::vector<RingConnection> guests;
  for (std::uint32_t domid = 1; domid <= domains; ++domid) {
    fakexen::Uuid handle{};
    std::memcpy(handle.data(), &domid, sizeof domid);
    if (!machine.create_domain(domid, handle)) throw BenchError("cannot create a domain");
    guests.emplace_back(machine, domid);
  }
  create_domain_paths(toolstack, domains);
  write_domains(toolstack, domains);
  std::size_t index = 0;
  run_pipelined(toolstack, [&](std::string& out) {
    if (index == guests.size()) return false;
    append_request(out, MessageType::kIntroduce, 0, {guests[index++].introduce_body()});
    return true;
  });
  for (RingConnection& guest : guests) register_guest_watches(guest);
  return guests;
}

}  // namespace vxs::bench
