#include "store/migration/offline.hh"

#include <string>
#include <string_view>

#include "store/toolstack_nodes.hh"

namespace vxs::store::migration {
namespace {

void note(Imported& imported, std::string sentence) {
  if (imported.notes.size() < kMaxImportNotes) imported.notes.push_back(std::move(sentence));
}
void note(Imported& imported, DomId domid, std::string_view sentence) {
  note(imported, "dom" + std::to_string(domid) + ": " + std::string(sentence));
}

void drop_watches(Imported& imported, ConnectionId id) {
  const auto session = imported.system.connections.find(id);
  if (session == imported.system.connections.end()) return;
  imported.watches -= session->second.watches.size();
  imported.system.connections.erase(session);
}

class Offline {
 public:
  Offline(const Tree& tree, const ImportOptions& options, Imported& imported)
      : tree_(tree), options_(options), imported_(imported) {}

  void run() {
    end_connections();
    identify_all();
  }
  void run_live() {
    live_ = true;
    identify_all();
  }

 private:
  void end_connections() {
    std::vector<LiveConnection> staying;
    std::uint64_t sockets = 0;
    for (LiveConnection& one : imported_.connections) {
      if (!one.ring) {
        ++sockets;
        drop_watches(imported_, one.id);
        continue;
      }
      freeze_if_half_read(one, imported_);
      staying.push_back(std::move(one));
    }
    imported_.connections = std::move(staying);
    if (sockets != 0) {
      note(imported_, "dropped " + std::to_string(sockets) +
                          (sockets == 1 ? " socket connection" : " socket connections"));
    }
  }

  void identify_all() {
    for (auto& [domid, domain] : imported_.system.domains) {
      const bool permanent =
          domid == 0 || domid == options_.store_domid || domid == options_.control_domid;
      if (!permanent) identify(domid, domain);
    }
  }

  void identify(DomId domid, SystemState::DomainState& domain) {
    const ToolstackNodes nodes = read_toolstack_nodes(tree_, domid);
    if (nodes.handle) {
      domain.handle = *nodes.handle;
    } else if (!live_) {
      note(imported_, domid,
           "cannot identify the domain: its vm node is missing or invalid. A daemon running on Xen "
           "will treat the domain as destroyed" +
               std::string(domain.unique_id == 0 ? "" : ", unless Xen reports unique domain IDs"));
    }
    if (!domain.introduced) return;
    if (domain.gfn == 0) domain.gfn = nodes.gfn;
    if (domain.remote_port == 0) domain.remote_port = nodes.port;
    if (domain.remote_port != 0) return;
    note(imported_, domid,
         "cannot find the ring's event channel: store/port is missing or invalid. The domain must "
         "be introduced again");
    drop_watches(imported_, domain.connection);
    std::erase_if(imported_.connections,
                  [&](const LiveConnection& one) { return one.id == domain.connection; });
    domain.introduced = false;
    domain.connection = 0;
    domain.gfn = 0;
  }

  const Tree& tree_;
  const ImportOptions& options_;
  Imported& imported_;
  bool live_ = false;
};

}  // namespace

void settle_offline(const Tree& tree, const ImportOptions& options, Imported& imported) {
  Offline(tree, options, imported).run();
}

void settle_live(const Tree& tree, const ImportOptions& options, Imported& imported) {
  Offline(tree, options, imported).run_live();
}

void freeze_if_half_read(const LiveConnection& ring, Imported& imported) {
  if (ring.input.empty() && ring.output.empty()) return;
  drop_watches(imported, ring.id);
  imported.system.connections[ring.id].frozen = true;
  note(imported, *ring.ring,
       "requests or replies were in flight; the ring is disabled until the domain is introduced "
       "again");
}

}  // namespace vxs::store::migration
