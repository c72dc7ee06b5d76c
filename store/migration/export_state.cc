#include "store/migration/export_state.hh"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/migration/stream/stream_writer.hh"

namespace vxs::store::migration {
namespace {

class Exporter {
 public:
  Exporter(const SystemState& system, const ExportOptions& options)
      : system_(system), options_(options), writer_(out_.stream, options.version) {}

  Result<ExportResult> run(const Tree& tree, std::span<const LiveConnection> connections) {
    put(options_.descriptors, "the global data");
    put_global_quotas();
    const auto is_store_ring = [this](const LiveConnection& connection) {
      return connection.ring == options_.store_domid;
    };
    if (std::none_of(connections.begin(), connections.end(), is_store_ring)) put_store_ring();
    for (const LiveConnection& connection : connections) put_connection(connection);
    report_lost_watches();
    tree.walk([this](std::string_view path, const Node& node) {
      ++out_.nodes;
      put_node(path, node);
      return !error_;
    });
    for (const char* name : {"@releaseDomain", "@introduceDomain"}) {
      if (const Node* node = tree.find(name)) put_node(name, *node);
    }
    put_domains();
    put(stream::End{}, "the end marker");
    if (error_) return rejected(*error_);
    return std::move(out_);
  }

 private:
  [[nodiscard]] bool is_version1() const noexcept {
    return options_.version == stream::Version::k1;
  }

  template <typename Record>
  void put(const Record& record, std::string_view description) {
    if (error_ || writer_.put(record)) return;
    error_ = protocol::escaped(description) + " does not fit in a state stream record";
  }

  void put_global_quotas() {
    if (system_.global_quotas.empty()) return;
    std::vector<stream::QuotaValue> quotas;
    for (const auto& [name, value] : system_.global_quotas) {
      quotas.push_back({.name = name, .value = value});
      if (is_version1()) {
        out_.losses.push_back({.kind = Loss::Kind::kGlobalQuota, .name = name, .number = value});
      }
    }
    put(stream::GlobalQuota{.domain = quotas, .global = {}}, "the list of global quotas");
  }

  void put_store_ring() {
    LiveConnection store_ring;
    store_ring.ring = options_.store_domid;
    const auto domain = system_.domains.find(options_.store_domid);
    if (domain != system_.domains.end() && domain->second.introduced)
      store_ring.id = domain->second.connection;
    put_connection(store_ring);
  }

  void put_connection(const LiveConnection& connection) {
    stream::Connection record;
    record.id = ++last_id_;
    if (connection.ring) {
      stream::RingSpec ring{.domid = *connection.ring, .local_port = connection.local_port};
      const auto domain = system_.domains.find(*connection.ring);
      if (domain != system_.domains.end()) {
        ring.target = domain->second.target;
        if (domain->second.unique_id != 0) record.unique_id = domain->second.unique_id;
      }
      record.spec = ring;
      declared_domains_.insert(*connection.ring);
    } else {
      record.spec = stream::SocketSpec{.fd = connection.fd};
    }
    record.input = connection.input;
    record.output = connection.output;
    record.partial = connection.partial;
    put(record, "connection " + std::to_string(connection.id));
    ++out_.connections;
    put_watches(connection);
  }

  void put_watches(const LiveConnection& connection) {
    if (connection.id == 0 || !exported_connections_.insert(connection.id).second) return;
    const auto session = system_.connections.find(connection.id);
    if (session == system_.connections.end()) return;
    std::vector<const Watch*> watches;
    for (const auto& watch : session->second.watches) watches.push_back(watch);
    std::sort(watches.begin(), watches.end(),
              [](const Watch* a, const Watch* b) { return a->number < b->number; });
    std::string base;
    protocol::append_domain_path(connection.ring.value_or(options_.store_domid), base);
    base += '/';
    const bool is_guest =
        connection.ring.value_or(0) != 0 && connection.ring != options_.store_domid;
    for (const Watch* watch : watches) {
      const std::string path(watch->path());
      if (is_guest && protocol::guest_path_length(path) > options_.path_max) {
        out_.losses.push_back({.kind = Loss::Kind::kWatch,
                               .domid = connection.ring,
                               .connection = connection.id,
                               .name = path,
                               .token = std::string(watch->token()),
                               .number = options_.path_max});
        continue;
      }
      stream::Watch record{.connection = last_id_, .path = path, .token = watch->token()};
      if (watch->relative() && path.starts_with(base)) record.path.remove_prefix(base.size());
      // No path has kUnlimitedDepth components, so a depth at least that large means unlimited.
      if (watch->depth && *watch->depth < stream::kUnlimitedDepth) {
        if (!is_version1() && options_.watch_depths) {
          record.depth = static_cast<std::uint16_t>(*watch->depth);
        } else {
          out_.losses.push_back({.kind = Loss::Kind::kWatchDepth,
                                 .domid = connection.ring,
                                 .connection = connection.id,
                                 .name = path,
                                 .token = std::string(watch->token()),
                                 .number = *watch->depth});
        }
      }
      put(record, "the watch on " + path);
      ++out_.watches;
    }
  }

  /// Reports as lost the watches of connections that are in the state but are not exported, such as
  /// sockets whose daemon process has exited.
  void report_lost_watches() {
    for (const auto& [id, session] : system_.connections) {
      if (exported_connections_.contains(id)) continue;
      for (const auto& watch : session.watches) {
        out_.losses.push_back({.kind = Loss::Kind::kWatch,
                               .domid = {},
                               .connection = id,
                               .name = std::string(watch->path()),
                               .token = std::string(watch->token())});
      }
    }
  }

  void put_node(std::string_view path, const Node& node) {
    perms_.clear();
    for (const protocol::PermEntry& entry : node.perms()->entries()) {
      if (!perms_.empty() && system_.is_dead(entry)) continue;
      perms_.push_back({.domid = entry.domid, .access = entry.access, .stale = is_stale(entry)});
    }
    // C xenstored ignores the flag of an owner, and would give the node to the domid's next user.
    stream::NodePerm& owner = perms_.front();
    if (owner.stale) owner = {.domid = options_.store_domid, .access = owner.access};
    declared_domains_.insert(owner.domid);
    put(stream::Node{.perms = perms_, .path = path, .value = node.value()}, path);
  }

  [[nodiscard]] bool is_stale(const protocol::PermEntry& entry) const {
    if (entry.domid == kDomIdAny) return entry.incarnation == kIncarnationStale;
    const auto domain = system_.domains.find(entry.domid);
    const Incarnation current = domain == system_.domains.end() ? 0 : domain->second.incarnation;
    return entry.incarnation != current;
  }

  void put_domains() {
    for (const auto& [domid, domain] : system_.domains) {
      const bool has_settings = domain.features.has_value() || !domain.quotas.empty();
      // C xenstored aborts on a domain record unless a ring or a node has declared the domain
      // (H10).
      if (!declared_domains_.contains(domid)) {
        if (has_settings) out_.losses.push_back({.kind = Loss::Kind::kDomain, .domid = domid});
        continue;
      }
      std::vector<stream::QuotaValue> quotas;
      for (const auto& [name, value] : domain.quotas) {
        quotas.push_back({.name = name, .value = value});
        if (is_version1()) {
          out_.losses.push_back(
              {.kind = Loss::Kind::kDomainQuota, .domid = domid, .name = name, .number = value});
        }
      }
      if (is_version1() && domain.features) {
        out_.losses.push_back(
            {.kind = Loss::Kind::kFeatures, .domid = domid, .number = *domain.features});
      }
      put(stream::Domain{.domid = domid,
                         .features = domain.features.value_or(options_.offered_features) &
                                     options_.known_features,
                         .quotas = quotas},
          "dom" + std::to_string(domid));
      ++out_.domains;
    }
  }

  const SystemState& system_;
  const ExportOptions& options_;
  ExportResult out_;
  stream::StreamWriter writer_;
  std::optional<std::string> error_;
  std::uint32_t last_id_ = 0;
  std::set<ConnectionId> exported_connections_;  ///< Connections whose watches are in the stream.
  std::set<DomId> declared_domains_;             ///< Domains that have a ring or own a node.
  std::vector<stream::NodePerm> perms_;
};

}  // namespace

Result<ExportResult> export_state(const Tree& tree, const SystemState& system,
                                  std::span<const LiveConnection> connections,
                                  const ExportOptions& options) {
  return Exporter(system, options).run(tree, connections);
}

std::vector<LiveConnection> rings_from_state(const SystemState& system) {
  std::vector<LiveConnection> rings;
  for (const auto& [domid, domain] : system.domains) {
    if (!domain.introduced) continue;
    LiveConnection ring;
    ring.id = domain.connection;
    ring.ring = domid;
    rings.push_back(std::move(ring));
  }
  std::sort(rings.begin(), rings.end(),
            [](const LiveConnection& a, const LiveConnection& b) { return a.id < b.id; });
  return rings;
}

}  // namespace vxs::store::migration
