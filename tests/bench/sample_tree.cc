#include "tests/bench/sample_tree.hh"

namespace vxs::bench {

// The 60 nodes are the domain path, 10 leaves under it, memory with 4 leaves, control with 5
// leaves, device, device/vif, and 4 devices with 8 leaves each.
std::vector<std::string> domain_leaves(std::uint64_t domid) {
  const std::string domain = "/local/domain/" + std::to_string(domid);
  std::vector<std::string> leaves;
  for (const char* name : {"vm", "vss", "name", "domid", "created", "cpu", "console", "store",
                           "unique-domain-id", "action-request"}) {
    leaves.push_back(domain + "/" + name);
  }
  for (const char* name : {"target", "static-max", "videoram", "dynamic-min"}) {
    leaves.push_back(domain + "/memory/" + name);
  }
  for (const char* name : {"shutdown", "feature-poweroff", "feature-reboot", "feature-suspend",
                           "platform-feature-multiprocessor-suspend"}) {
    leaves.push_back(domain + "/control/" + name);
  }
  for (const char* device : {"0", "1", "2", "3"}) {
    for (const char* name : {"state", "backend", "backend-id", "mac", "handle", "tx-ring-ref",
                             "rx-ring-ref", "event-channel"}) {
      leaves.push_back(domain + "/device/vif/" + device + "/" + name);
    }
  }
  return leaves;
}

void write_domains(Client& client, std::uint64_t domains) {
  for (std::uint64_t domid = 1; domid <= domains; ++domid) {
    std::vector<Frame> writes;
    for (const std::string& leaf : domain_leaves(domid)) {
      writes.push_back(write_request(leaf, "value-" + std::to_string(domid)));
    }
    client.call_all(writes);
  }
}

}  // namespace vxs::bench
