#include "store/migration/finalise_import.hh"

#include <string>
#include <string_view>

#include "store/base/plural.hh"
#include "store/xen/toolstack_nodes.hh"

namespace vxs::store::migration {
namespace {

void add_note(ImportResult& imported, std::string message) {
  if (imported.notes.size() < kMaxImportNotes) imported.notes.push_back(std::move(message));
}
void add_note(ImportResult& imported, DomId domid, std::string_view message) {
  add_note(imported, "dom" + std::to_string(domid) + ": " + std::string(message));
}

void drop_watches(ImportResult& imported, ConnectionId id) {
  const auto session = imported.system.connections.find(id);
  if (session == imported.system.connections.end()) return;
  imported.watches -= session->second.watches.size();
  imported.system.connections.erase(session);
}

class ImportFinaliser {
 public:
  ImportFinaliser(const Tree& tree, const ImportOptions& options, ImportResult& imported)
      : tree_(tree), options_(options), imported_(imported) {}

  void run_offline() {
    drop_connections();
    identify_domains();
  }
  void run_live() {
    live_ = true;
    identify_domains();
  }

 private:
  void drop_connections() {
    std::vector<LiveConnection> remaining;
    std::uint64_t sockets = 0;
    for (LiveConnection& connection : imported_.connections) {
      if (!connection.ring) {
        ++sockets;
        drop_watches(imported_, connection.id);
        continue;
      }
      disable_ring_if_busy(connection, imported_);
      remaining.push_back(std::move(connection));
    }
    imported_.connections = std::move(remaining);
    if (sockets != 0) {
      add_note(imported_, "dropped " + plural(sockets, "socket connection"));
    }
  }

  void identify_domains() {
    for (auto& [domid, domain] : imported_.system.domains) {
      const bool permanent =
          domid == 0 || domid == options_.store_domid || domid == options_.control_domid;
      if (!permanent) identify_domain(domid, domain);
    }
  }

  void identify_domain(DomId domid, SystemState::DomainState& domain) {
    const xen::ToolstackNodes nodes = xen::read_toolstack_nodes(tree_, domid);
    if (nodes.handle) {
      domain.handle = *nodes.handle;
    } else if (!live_) {
      add_note(
          imported_, domid,
          "cannot identify the domain: its vm node is missing or invalid. A daemon running on Xen "
          "will treat the domain as destroyed" +
              std::string(domain.unique_id == 0 ? "" : ", unless Xen reports unique domain IDs"));
    }
    if (!domain.introduced) return;
    if (domain.gfn == 0) domain.gfn = nodes.gfn;
    if (domain.remote_port == 0) domain.remote_port = nodes.port;
    if (domain.remote_port != 0) return;
    add_note(
        imported_, domid,
        "cannot find the ring's event channel: store/port is missing or invalid. The domain must "
        "be introduced again");
    drop_watches(imported_, domain.connection);
    std::erase_if(imported_.connections, [&](const LiveConnection& connection) {
      return connection.id == domain.connection;
    });
    domain.introduced = false;
    domain.connection = 0;
    domain.gfn = 0;
  }

  const Tree& tree_;
  const ImportOptions& options_;
  ImportResult& imported_;
  bool live_ = false;
};

}  // namespace

void finalise_offline_import(const Tree& tree, const ImportOptions& options,
                             ImportResult& imported) {
  ImportFinaliser(tree, options, imported).run_offline();
}

void finalise_live_import(const Tree& tree, const ImportOptions& options, ImportResult& imported) {
  ImportFinaliser(tree, options, imported).run_live();
}

void disable_ring_if_busy(const LiveConnection& ring, ImportResult& imported) {
  if (ring.input.empty() && ring.output.empty()) return;
  drop_watches(imported, ring.id);
  imported.system.connections[ring.id].ring_disabled = true;
  add_note(
      imported, *ring.ring,
      "requests or replies were in flight; the ring is disabled until the domain is introduced "
      "again");
}

}  // namespace vxs::store::migration
