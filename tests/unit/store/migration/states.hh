// Helpers for the migration tests: a test state, and export to and import from a string.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "store/migration/export_state.hh"
#include "store/migration/import_state.hh"
#include "store/migration/stream/stream_writer.hh"

namespace vxs::store::migration::test {

namespace wire = store::migration::stream;
using protocol::Access;
using protocol::PermEntry;

constexpr std::uint32_t kOfferedFeatures = 15;

struct State {
  PermRef intern_perms(const std::vector<PermEntry>& entries) { return perms.intern(entries); }
  void add_node(std::string_view path, std::string_view value,
                const std::vector<PermEntry>& entries) {
    EXPECT_TRUE(tree.load(path, value, intern_perms(entries), 1)) << path;
  }

  TreeStats stats{};
  PermTable perms;
  Tree tree{stats, intern_perms({{.domid = 0}}), intern_perms({{.domid = 0}}),
            intern_perms({{.domid = 0}})};
  SystemState system;
};

inline vxs::Result<ExportResult> export_to(std::string& stream, const State& state,
                                           const std::vector<LiveConnection>& connections,
                                           wire::Version version) {
  auto exported = export_state(state.tree, state.system, connections,
                               {.version = version, .offered_features = kOfferedFeatures});
  if (exported) stream += exported->stream;
  return exported;
}

inline tl::expected<ImportResult, ImportError> import_from(std::string_view stream, State& state,
                                                           Seq seq = 1) {
  auto imported = import_state(stream, {.seq = seq, .offered_features = kOfferedFeatures},
                               state.perms, state.tree);
  if (imported) state.system = imported->system;
  return imported;
}

}  // namespace vxs::store::migration::test
