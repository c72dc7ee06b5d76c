// `vxs fleet`: lists the stores in etcd.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <map>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "replication/vms/fleet_vms.hh"
#include "tools/vxs/json.hh"

namespace vxs::replication {
namespace {

constexpr const char* kColumns = "{:<20} {:<20} {:<11} {:>12} {:>5} {:>12} {:>6} {}";

struct Row {
  std::string name;  ///< from Pool::qualified_name()
  WriterKey writer;
  int vms = 0;
  XenstoreNote xenstore;  ///< status of the daemon on the leader's host
};
using Rows = std::vector<Row>;

/// Counts the VMs of every store with a single read.
tl::expected<std::map<std::string, int>, std::string> count_vms(Etcd& etcd) {
  const auto page = etcd.read({.from = std::string(kAllVms),
                               .to = end_of_prefix(kAllVms),
                               .limit = 0,
                               .revision = 0,
                               .keys_only = true});
  if (!page) return tl::unexpected(page.error());
  std::map<std::string, int> counts;
  for (const KeyValue& key : page->keys) {
    const std::string name = key.key.substr(kAllVms.size());
    const std::size_t slash = name.find('/');
    if (slash != std::string::npos && is_uuid(name.substr(slash + 1)))
      ++counts[name.substr(0, slash)];
  }
  return counts;
}

tl::expected<Rows, std::string> read_rows(const Pool& pool) {
  const auto stores = list_stores(*pool.etcd);
  if (!stores) return tl::unexpected(stores.error());
  auto vms = count_vms(*pool.etcd);
  if (!vms) return tl::unexpected(vms.error());
  std::map<std::string, XenstoreNote> daemons;  // keyed by host name
  for (const StoreEntry& store : *stores) {
    if (!is_copy(store.writer.state)) continue;
    const auto page = pool.etcd->read({.from = vm_prefix(store.name) + std::string(kXenstoreKey)});
    if (!page) return tl::unexpected(page.error());
    if (!page->keys.empty()) daemons[store.name] = parse_xenstore(page->keys.front().value);
  }
  Rows rows;
  for (const StoreEntry& store : *stores) {
    rows.push_back(
        {pool.name_of(store.name), store.writer, (*vms)[store.name], daemons[store.writer.host]});
  }
  return rows;
}

void print_json(const Row& row) {
  const WriterKey& writer = row.writer;
  const auto time = [](const std::string& text) {
    return parse_clock(text) ? tools::Json(text) : tools::Json();
  };
  const std::int64_t age = std::time(nullptr) - parse_clock(writer.time).value_or(0);
  const tools::Json line{{"store", row.name},
                         {"host", writer.host},
                         {"host_reachable", age <= kSilentAfter},
                         {"state", state_name(writer.state)},
                         {"last_seen_time", time(writer.time)},
                         {"vms", row.vms},
                         {"seq", writer.seq},
                         {"term", writer.epoch},
                         {"xenstore_version", tools::or_null(row.xenstore.version)},
                         {"xenstore_unreachable_since", time(row.xenstore.silent_since)}};
  fmt::print("{}", tools::json_line("fleet_store", line));
}

void print_line(const Row& row) {
  const WriterKey& writer = row.writer;
  // The age is approximate, because it compares the clocks of two hosts.
  const auto heard = parse_clock(writer.time);
  const std::int64_t silent = std::max<std::int64_t>(std::time(nullptr) - heard.value_or(0), 0);
  const bool has_ended =
      writer.state == WriterKey::State::kStopped || writer.state == WriterKey::State::kResigned;
  const bool is_silent = silent > kSilentAfter && !has_ended;
  const auto& [version, no_xenstore] = row.xenstore;
  fmt::print(kColumns, row.name, writer.host, is_silent ? "unreachable" : state_name(writer.state),
             heard ? span_text(silent) + " ago" : "?", row.vms, writer.seq, writer.epoch,
             version.empty() ? "-" : protocol::escaped(version));
  fmt::print("{}\n", no_xenstore.empty()
                         ? ""
                         : "  Xenstore unreachable since " + protocol::escaped(no_xenstore));
}

}  // namespace

int run(Context& context, const ListOptions& options) {
  const auto answers = ask_all(context.pools, read_rows);
  int exit_code = kExitOk;
  Rows rows;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i]) {
      exit_code = report_silent(context.pools[i], answers[i].error());
      continue;
    }
    rows.insert(rows.end(), answers[i]->begin(), answers[i]->end());
  }
  if (rows.empty())
    return exit_code == kExitOk ? report(kExitRefused, "no stores found in etcd") : exit_code;
  if (!options.json) {
    fmt::print(kColumns, "STORE", "HOST", "STATE", "LAST SEEN", "VMS", "SEQ", "TERM", "VERSION");
    fmt::print("\n");
  }
  for (const Row& row : rows) options.json ? print_json(row) : print_line(row);
  return exit_code;
}

}  // namespace vxs::replication
