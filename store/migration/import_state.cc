#include "store/migration/import_state.hh"

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/migration/stream/dump_reader.hh"

namespace vxs::store::migration {
namespace {

std::string format_position(const stream::StreamReader& reader) {
  return "record " + std::to_string(reader.record()) + ", byte " + std::to_string(reader.offset());
}
std::string format_position(const stream::DumpReader& reader) {
  return "line " + std::to_string(reader.record());
}

/// Formats a path that a guest may have chosen.
std::string excerpt(std::string_view path) {
  constexpr std::size_t kMaxBytes = 200;
  return "'" + protocol::escaped(path.substr(0, kMaxBytes)) +
         (path.size() > kMaxBytes ? "...'" : "'");
}

/// import_record() fails only for faults that a guest cannot cause. The stock daemons accept more
/// from guests than vxenstored does, and an error here would let one guest prevent a hot swap.
class Importer {
 public:
  Importer(const ImportOptions& options, PermTable& perms, const Tree& initial)
      : options_(options), perms_(perms), tree_(initial), known_domains_(options.live_domains) {}

  Result<void, ImportError> run(std::string_view stream) {
    if (stream::DumpReader::is_dump(stream)) {
      out_.from_oxenstored = true;
      stream::DumpReader reader(stream);
      auto result = import_records(reader);
      for (const std::string& message : reader.warnings()) add_note(message);
      return result;
    }
    auto reader = stream::StreamReader::open(stream);
    if (!reader) return tl::unexpected(make_import_error(reader.error()));
    out_.version = reader->version();
    return import_records(*reader);
  }

  ImportResult out_;
  Tree& tree() noexcept { return tree_; }

 private:
  struct Client {
    ConnectionId id = 0;
    DomId domid = 0;
    bool is_ring = false;
  };

  /// First pass: collects the domains that have a ring, own a node or have a domain record. Other
  /// permission entries do not prove that a domain exists, because a guest can name any domid in
  /// them. A separate pass is needed because such an entry may precede the record that declares its
  /// domain.
  template <class Reader>
  void collect_known_domains(Reader reader) {
    for (;;) {
      const auto record = reader.next();
      if (!record || std::holds_alternative<stream::End>(*record)) return;
      if (const auto* domain = std::get_if<stream::Domain>(&*record)) {
        known_domains_.insert(domain->domid);
      } else if (const auto* node = std::get_if<stream::Node>(&*record)) {
        const bool is_owned = !node->perms.empty() && !node->perms.front().stale;
        if (is_owned) known_domains_.insert(node->perms.front().domid);
      } else if (const auto* connection = std::get_if<stream::Connection>(&*record)) {
        const auto* ring = std::get_if<stream::RingSpec>(&connection->spec);
        if (ring != nullptr) known_domains_.insert(ring->domid);
      }
    }
  }

  template <class Reader>
  Result<void, ImportError> import_records(Reader& reader) {
    collect_known_domains(reader);
    // Mark "/" as written. Otherwise the daemon would create its initial tree at start-up.
    const PermRef root_perms = tree_.root().perms();
    if (!tree_.load("/", {}, root_perms, options_.seq)) {
      return tl::unexpected(ImportError{.message = "cannot initialise the root node"});
    }
    for (;;) {
      const auto record = reader.next();
      if (!record) return tl::unexpected(make_import_error(record.error()));
      if (std::holds_alternative<stream::End>(*record)) break;
      const Result<void> result =
          std::visit([this](const auto& item) { return this->import_record(item); }, *record);
      if (result) continue;
      return tl::unexpected(
          ImportError{.record = reader.record(),
                      .offset = reader.offset(),
                      .message = format_position(reader) + ": " + result.error().message});
    }
    finish();
    return {};
  }

  template <class Error>
  static ImportError make_import_error(const Error& error) {
    return {.record = error.record, .offset = error.offset, .message = stream::describe(error)};
  }
  void add_note(std::string message) {
    if (out_.notes.size() < kMaxImportNotes) out_.notes.push_back(std::move(message));
  }
  [[nodiscard]] bool is_permanent(DomId domid) const noexcept {
    return domid == 0 || domid == options_.store_domid || domid == options_.control_domid;
  }
  /// The result is valid until the next call.
  [[nodiscard]] tl::expected<std::string_view, protocol::ErrorCode> canonicalize(
      std::string_view path, DomId base_domid) {
    return protocol::canonicalize_path(
        path,
        {.base_domid = base_domid, .allow_special = true, .guest_limit = stream::kMaxStreamPath},
        scratch_);
  }
  SystemState::DomainState& domain(DomId domid) {
    const auto [found, is_new] = out_.system.domains.try_emplace(domid);
    if (is_new && !is_permanent(domid)) found->second.incarnation = options_.seq;
    return found->second;
  }

  Result<void> import_record(const stream::End&) { return {}; }

  Result<void> import_record(const stream::Unknown& unknown) {
    add_note("skipped a record of unknown type " + std::to_string(unknown.type));
    return {};
  }

  Result<void> import_record(const stream::Transaction&) {
    ++transactions_;
    return {};
  }

  Result<void> import_record(const stream::Global& global) {
    if (has_global_) return invalid("duplicate GLOBAL_DATA record");
    has_global_ = true;
    out_.descriptors = global;
    return {};
  }

  Result<void> import_record(const stream::Connection& connection) {
    if (clients_.size() >= kMaxImportedConnections) return invalid("too many connections");
    LiveConnection live;
    live.id = options_.first_connection + clients_.size();
    live.input = connection.input;
    live.output = connection.output;
    live.partial = connection.partial;
    Client client{.id = live.id, .domid = options_.store_domid};
    if (const auto* ring = std::get_if<stream::RingSpec>(&connection.spec)) {
      VXS_TRY(introduce(*ring, connection.unique_id, live));
      client.domid = ring->domid;
      client.is_ring = true;
    } else {
      live.fd = std::get<stream::SocketSpec>(connection.spec).fd;
    }
    if (!clients_.emplace(connection.id, client).second) {
      return invalid("duplicate connection " + std::to_string(connection.id));
    }
    out_.connections.push_back(std::move(live));
    return {};
  }

  Result<void> introduce(const stream::RingSpec& ring, std::optional<std::uint64_t> unique_id,
                         LiveConnection& live) {
    if (ring.domid >= kDomIdFirstReserved) {
      return invalid("invalid domid " + std::to_string(ring.domid));
    }
    if (ring.target != kDomIdInvalid && ring.target >= kDomIdFirstReserved) {
      return invalid("invalid target domid " + std::to_string(ring.target));
    }
    SystemState::DomainState& state = domain(ring.domid);
    if (state.introduced) {
      return invalid("duplicate ring for dom" + std::to_string(ring.domid));
    }
    state.introduced = true;
    state.connection = live.id;
    state.target = ring.target;
    state.remote_port = ring.remote_port;
    state.gfn = ring.gfn;
    // The unique ID cannot be the incarnation, because a later sequence number could equal it.
    if (unique_id) state.unique_id = *unique_id;
    live.ring = ring.domid;
    live.local_port = ring.local_port;
    return {};
  }

  Result<void> import_record(const stream::Watch& watch) {
    const auto client = clients_.find(watch.connection);
    if (client == clients_.end()) {
      return invalid("watch refers to unknown connection " + std::to_string(watch.connection));
    }
    if (out_.watches >= kMaxImportedWatches) return invalid("too many watches");
    const std::string name = client->second.is_ring
                                 ? "dom" + std::to_string(client->second.domid)
                                 : "connection " + std::to_string(client->second.id);
    const auto path = canonicalize(watch.path, client->second.domid);
    if (!path || watch.token.find('\0') != std::string_view::npos) {
      add_note(name + ": skipped a watch on " + excerpt(watch.path) + ": invalid " +
               (path ? "token" : "path"));
      return {};
    }
    const bool relative = watch.path.front() != '/' && watch.path.front() != '@';
    if (watch.layout == stream::WatchLayout::kWithoutDepth) {
      add_note(name + ": the depth of the watch on " + protocol::escaped(*path) +
               " is missing from the stream; it fires at any depth");
    }
    SystemState::ConnectionState& owner = out_.system.connections[client->second.id];
    const bool is_new = owner.watches.add({.connection = client->second.id,
                                           .path = *path,
                                           .token = watch.token,
                                           .depth = watch.depth,
                                           .relative = relative,
                                           .number = owner.next_watch});
    if (is_new) {
      ++owner.next_watch;
      ++out_.watches;
    } else {
      add_note(name + ": skipped a duplicate watch on " + protocol::escaped(*path));
    }
    return {};
  }

  Result<void> import_record(const stream::Node& node) {
    if (node.connection != 0) {
      if (!clients_.contains(node.connection)) {
        return invalid("node refers to unknown connection " + std::to_string(node.connection));
      }
      return {};  // The node belongs to a transaction, and transactions are not imported.
    }
    if (node.path.size() > stream::kMaxStreamPath || !canonicalize(node.path, 0)) {
      add_note("skipped node " + excerpt(node.path) + ": invalid path");
      return {};
    }
    entries_.clear();
    for (const stream::NodePerm& perm : node.perms) {
      entries_.push_back(
          {.domid = perm.domid, .access = perm.access, .incarnation = resolve_incarnation(perm)});
    }
    PermRef list = perms_.intern(entries_);
    if (node.path.front() == '@') {
      if (tree_.find(node.path) == nullptr) {
        add_note("skipped unsupported special node " + protocol::escaped(node.path));
      } else if (!tree_.load(node.path, {}, std::move(list), options_.seq)) {
        return invalid("cannot set the permissions of " + protocol::escaped(node.path));
      }
      return {};
    }
    if (out_.nodes >= kMaxImportedNodes) return invalid("too many nodes");
    const bool is_second_root = node.path == "/" && std::exchange(has_root_, true);
    if (is_second_root || !tree_.load(node.path, node.value, std::move(list), options_.seq))
      return skip_node(node.path);
    ++out_.nodes;
    return {};
  }

  /// Handles a node with a valid path that the tree has refused.
  Result<void> skip_node(std::string_view path) {
    const std::string_view parent = protocol::parent_path(path);
    if (tree_.find(path) != nullptr) {
      add_note("skipped a duplicate of node " + excerpt(path));
      return {};
    }
    if (tree_.find(parent) != nullptr) {
      add_note("skipped node " + excerpt(path) + " and its children: name or value too long");
    } else if (!skipped_.contains(parent)) {
      return invalid("node " + excerpt(path) + " precedes its parent");
    }
    skipped_.emplace(path);
    return {};
  }

  Incarnation resolve_incarnation(const stream::NodePerm& perm) {
    if (perm.stale) return kIncarnationStale;
    if (perm.domid >= kDomIdFirstReserved || is_permanent(perm.domid)) return 0;
    if (!known_domains_.contains(perm.domid)) return kIncarnationStale;
    return domain(perm.domid).incarnation;
  }

  void import_quotas(std::span<const stream::QuotaValue> from,
                     std::map<std::string, std::uint32_t>& to) {
    for (const stream::QuotaValue& quota : from) {
      to.insert_or_assign(std::string(quota.name), quota.value);
    }
  }

  Result<void> import_record(const stream::GlobalQuota& quota) {
    import_quotas(quota.domain, out_.system.global_quotas);
    for (const stream::QuotaValue& item : quota.global) {
      add_note("skipped quota " + protocol::escaped(item.name) +
               ": limits on the total of all domains are not supported");
    }
    return {};
  }

  Result<void> import_record(const stream::Domain& record) {
    if (record.domid >= kDomIdFirstReserved) {
      add_note("skipped a domain record with reserved domid " + std::to_string(record.domid));
      return {};
    }
    if (!domains_with_record_.insert(record.domid).second) {
      return invalid("duplicate domain record for dom" + std::to_string(record.domid));
    }
    SystemState::DomainState& state = domain(record.domid);
    if (record.features && *record.features != options_.offered_features) {
      state.features = record.features;
    }
    import_quotas(record.quotas, state.quotas);
    return {};
  }

  void remove_default_quotas() {
    auto& globals = out_.system.global_quotas;
    for (const stream::QuotaValue& default_quota : options_.default_quotas) {
      const auto global = globals.find(std::string(default_quota.name));
      if (global == globals.end()) continue;
      for (auto& [domid, state] : out_.system.domains) {
        const auto domain_quota = state.quotas.find(global->first);
        if (domain_quota != state.quotas.end() && domain_quota->second == global->second)
          state.quotas.erase(domain_quota);
      }
      if (global->second == default_quota.value) globals.erase(global);
    }
  }

  void finish() {
    remove_default_quotas();
    if (transactions_ != 0) {
      add_note("discarded " + plural(transactions_, "open transaction"));
    }
    // Clear targets that no longer exist.
    for (auto& [domid, state] : out_.system.domains) {
      if (state.target == kDomIdInvalid || out_.system.domains.contains(state.target)) continue;
      add_note("dom" + std::to_string(domid) + ": cleared target dom" +
               std::to_string(state.target) + ", which is not in the stream");
      state.target = kDomIdInvalid;
    }
  }

  const ImportOptions& options_;
  PermTable& perms_;
  Tree tree_;
  bool has_global_ = false;
  bool has_root_ = false;
  std::uint64_t transactions_ = 0;
  std::map<std::uint32_t, Client> clients_;  ///< Keyed by the connection ID in the stream.
  std::set<DomId> domains_with_record_;
  std::set<DomId> known_domains_;
  std::set<std::string, std::less<>> skipped_;  ///< Nodes whose children are skipped too.
  std::vector<protocol::PermEntry> entries_;
  std::string scratch_;
};

}  // namespace

std::vector<stream::QuotaValue> stock_default_quotas() {
  return {{"nodes", 1000},         {"watches", 128},     {"outstanding", 20},
          {"memory", 2621440},     {"transactions", 10}, {"transaction-nodes", 1024},
          {"node-permissions", 5}, {"path-max", 2048},   {"node-size", 2048},
          {"soft-memory", 2097152}};
}

Result<ImportResult, ImportError> import_state(std::string_view stream,
                                               const ImportOptions& options, PermTable& perms,
                                               Tree& tree) {
  Importer importer(options, perms, tree);
  VXS_TRY(importer.run(stream));
  tree = importer.tree();
  return std::move(importer.out_);
}

bool looks_like_saved_state(std::string_view bytes) noexcept {
  return stream::DumpReader::is_dump(bytes) || stream::StreamReader::open(bytes).has_value();
}

}  // namespace vxs::store::migration
