#include "replication/grpc/peer_probe.hh"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <future>
#include <memory>

#include "replication/etcd/discovery.hh"
#include "store/base/descriptor.hh"

namespace vxs::replication {
namespace {

/// Calls `test` with a new socket for each address of the member's peer URLs, until it returns
/// true. Returns nullopt if there is no such address. `port` replaces the URLs' ports unless it is
/// null.
template <typename Test>
std::optional<bool> any_peer_address(const EtcdMember& member, const char* port, const Test& test) {
  std::optional<bool> result;
  for (const std::string& text : member.peer_urls) {
    const auto url = parse_etcd_url(text, true);
    if (!url) continue;
    const std::size_t colon = url->target.rfind(':');
    const std::string host = url->target.starts_with('[') ? url->target.substr(1, colon - 2)
                                                          : url->target.substr(0, colon);
    const std::string service = port != nullptr ? port : url->target.substr(colon + 1);
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* list = nullptr;
    if (::getaddrinfo(host.c_str(), service.c_str(), &hints, &list) != 0) continue;
    const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner(list, ::freeaddrinfo);
    for (const addrinfo* address = list; address != nullptr; address = address->ai_next) {
      const Descriptor socket(::socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
      if (!socket) continue;
      if (test(socket.get(), *address)) return true;
      result = false;
    }
  }
  return result;
}

bool runs_on_this_machine(const EtcdMember& member) {
  const auto is_local = [](int /*socket*/, const addrinfo& address) {
    // With ip_nonlocal_bind, any address can be bound, but no route starts at a foreign one.
    const Descriptor socket(::socket(address.ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    return socket && ::bind(socket.get(), address.ai_addr, address.ai_addrlen) == 0 &&
           ::connect(socket.get(), address.ai_addr, address.ai_addrlen) == 0;
  };
  return any_peer_address(member, "0", is_local).value_or(false);
}

std::optional<bool> is_peer_port_open(const EtcdMember& member, std::chrono::milliseconds timeout) {
  return any_peer_address(member, nullptr, [timeout](int socket, const addrinfo& address) {
    // etcd logs each connection without TLS. With a delayed ACK and a reset on closing, the
    // handshake never completes at its end.
    const int quick_ack = 0;
    const linger reset{.l_onoff = 1, .l_linger = 0};
    const timeval limit{.tv_sec = timeout.count() / 1000, .tv_usec = timeout.count() % 1000 * 1000};
    (void)::setsockopt(socket, IPPROTO_TCP, TCP_QUICKACK, &quick_ack, sizeof quick_ack);
    (void)::setsockopt(socket, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    (void)::setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    return ::connect(socket, address.ai_addr, address.ai_addrlen) == 0;
  });
}

}  // namespace

PeerLinks probe_peer_links(std::span<const EtcdMember> members, std::chrono::milliseconds timeout) {
  std::map<PeerLinks::key_type, std::future<std::optional<bool>>> probes;
  for (const EtcdMember& from : members) {
    if (!runs_on_this_machine(from)) continue;
    for (const EtcdMember& to : members) {
      if (to.id == from.id) continue;
      probes[{from.id, to.id}] = std::async(std::launch::async, is_peer_port_open, to, timeout);
    }
  }
  PeerLinks links;
  for (auto& [link, probe] : probes) {
    if (const auto is_open = probe.get()) links[link] = *is_open;
  }
  return links;
}

}  // namespace vxs::replication
