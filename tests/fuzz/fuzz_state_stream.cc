// Fuzzes the state stream reader and importer. The first byte holds flags and the rest is a state
// stream. If the first byte is odd, the rest contains only records, and the target adds a header
// and an END record.
//
// Checks that valid records round-trip, and that repeatedly importing and exporting a state
// produces the same stream.
#include <bit>
#include <string>
#include <string_view>
#include <vector>

#include "store/migration/export_state.hh"
#include "store/migration/finalise_import.hh"
#include "store/migration/import_state.hh"
#include "store/migration/stream/stream_reader.hh"
#include "store/migration/stream/stream_writer.hh"
#include "tests/fuzz/check.hh"
#include "tests/fuzz/small_tree.hh"

namespace {

using vxs::fuzz::check;
using vxs::fuzz::points_into;
using namespace vxs::store::migration::stream;
namespace migration = vxs::store::migration;

/// A tree containing only "/" and the special nodes, together with its dependencies.
struct InitialTree {
  vxs::store::PermTable perms;
  vxs::store::TreeStats stats;
  vxs::store::PermRef n0 = perms.intern(std::vector<vxs::protocol::PermEntry>{{}});
  vxs::store::Tree tree{stats, n0, n0, n0};
};

// A visitor that checks the invariants of a decoded record.
struct RecordChecker {
  std::string_view stream;

  void operator()(const Connection& record) const {
    check(points_into(record.input, stream) && points_into(record.output, stream),
          "connection buffers must point into the stream");
    check(record.id != 0 && record.partial <= record.output.size(),
          "a connection must have a valid id and partial length");
  }
  void operator()(const Watch& record) const {
    check(points_into(record.path, stream) && points_into(record.token, stream),
          "strings must point into the stream");
    check(record.token.find('\0') == std::string_view::npos, "a token must not contain a NUL");
  }
  void operator()(const Node& record) const {
    check(points_into(record.path, stream) && points_into(record.value, stream),
          "strings must point into the stream");
    check(record.connection != 0 || !record.perms.empty(), "a committed node must have an owner");
  }
  void operator()(const Domain& record) const { check_quotas(record.quotas); }
  void operator()(const GlobalQuota& record) const {
    check_quotas(record.domain);
    check_quotas(record.global);
  }
  void operator()(const auto&) const {}

  void check_quotas(std::span<const QuotaValue> list) const {
    for (const auto& quota : list) {
      check(points_into(quota.name, stream) && !quota.name.empty(), "a quota must have a name");
    }
  }
};

/// Copies all writable records to a second stream, then checks that copying that stream reproduces
/// it exactly.
void check_records(std::string_view stream) {
  auto reader = StreamReader::open(stream);
  if (!reader) {
    check(reader.error().record == 0 && reader.error().offset <= stream.size(),
          "a header error must have record 0 and a valid offset");
    check(!describe(reader.error()).empty(), "an error must have a message");
    return;
  }
  std::string first_copy;
  StreamWriter writer(first_copy, reader->version());
  bool at_end = false;
  while (!at_end) {
    const auto record = reader->next();
    if (!record) {
      check(record.error().offset <= stream.size(), "the error offset must be within the stream");
      check(record.error().record == reader->record(),
            "the error must refer to the current record");
      check(!describe(record.error()).empty(), "an error must have a message");
      return;
    }
    std::visit(RecordChecker{stream}, *record);
    check(writer.put(*record) || std::holds_alternative<Unknown>(*record) ||
              std::holds_alternative<Watch>(*record) ||
              std::holds_alternative<Transaction>(*record),
          "a decoded record must be writable");
    at_end = std::holds_alternative<End>(*record);
  }
  auto copy_reader = StreamReader::open(first_copy);
  check(copy_reader.has_value(), "the copy must have a valid header");
  std::string second_copy;
  StreamWriter second_writer(second_copy, copy_reader->version());
  for (at_end = false; !at_end;) {
    const auto record = copy_reader->next();
    check(record.has_value(), "the copied record must be readable");
    check(second_writer.put(*record), "the copied record must be writable");
    at_end = std::holds_alternative<End>(*record);
  }
  check(second_copy == first_copy, "both copies must be identical");
}

std::string export_stream(const vxs::store::Tree& tree, const vxs::store::SystemState& system,
                          const std::vector<migration::LiveConnection>& connections) {
  auto result = migration::export_state(tree, system, connections, {});
  check(result.has_value(), "an imported state must be exportable");
  return std::move(result->stream);
}

void check_state(std::string_view stream) {
  InitialTree first;
  const auto before = first.tree.state_hash();
  auto imported = migration::import_state(stream, {}, first.perms, first.tree);
  vxs::fuzz::check_tree(first.tree);
  if (!imported) {
    check(first.tree.state_hash() == before, "a failed import must not modify the tree");
    check(!imported.error().message.empty(), "an error must have a message");
    return;
  }
  // The first export adds the ring of the daemon's own domain if it is missing. Later exports must
  // be identical.
  std::string previous_export = export_stream(first.tree, imported->system, imported->connections);
  for (int i = 0; i < 2; ++i) {
    InitialTree next;
    const auto reimported = migration::import_state(previous_export, {}, next.perms, next.tree);
    check(reimported.has_value(), "an exported state must be importable");
    std::string next_export = export_stream(next.tree, reimported->system, reimported->connections);
    check(i == 0 || next_export == previous_export, "repeated exports must be identical");
    previous_export = std::move(next_export);
  }
  migration::finalise_offline_import(first.tree, {}, *imported);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  std::string stream(input);
  if ((data[0] & 1U) != 0) {
    stream.clear();
    StreamWriter writer(stream, (data[0] & 2U) != 0 ? Version::k2 : Version::k1,
                        (data[0] & 4U) != 0 ? std::endian::big : std::endian::little);
    stream += input;
    stream.resize((stream.size() + 7) & ~std::size_t{7});
    check(writer.put(End{}), "writing the END record must succeed");
  }
  check_records(stream);
  check_state(stream);
  return 0;
}
