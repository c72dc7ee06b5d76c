// Fuzzes the state stream reader and importer. The first byte holds flags and the rest is a state
// stream. If the first byte is odd, the rest contains only records, and the target adds a header
// and an END record.
//
// Checks that valid records round-trip, and that repeatedly importing and exporting a state
// produces the same stream.
#include <string>
#include <string_view>
#include <vector>

#include "protocol/migration/stream_reader.hh"
#include "protocol/migration/stream_writer.hh"
#include "store/migration/export_state.hh"
#include "store/migration/import_state.hh"
#include "store/migration/offline.hh"
#include "tests/fuzz/check.hh"
#include "tests/fuzz/small_tree.hh"

namespace {

using vxs::fuzz::check;
using vxs::fuzz::lies_in;
using namespace vxs::protocol::migration;
namespace migration = vxs::store::migration;

/// A tree containing only "/" and the special nodes, together with its dependencies.
struct FirstTree {
  vxs::store::PermTable perms;
  vxs::store::TreeStats stats;
  vxs::store::PermRef n0 = perms.intern(std::vector<vxs::protocol::PermEntry>{{}});
  vxs::store::Tree tree{stats, n0, n0, n0};
};

// A visitor that checks the invariants of a decoded record.
struct InStream {
  std::string_view stream;

  void operator()(const Connection& one) const {
    check(lies_in(one.input, stream) && lies_in(one.output, stream),
          "connection buffers must point into the stream");
    check(one.id != 0 && one.partial <= one.output.size(),
          "a connection must have a valid id and partial length");
  }
  void operator()(const Watch& one) const {
    check(lies_in(one.path, stream) && lies_in(one.token, stream),
          "strings must point into the stream");
    check(one.token.find('\0') == std::string_view::npos, "a token must not contain a NUL");
  }
  void operator()(const Node& one) const {
    check(lies_in(one.path, stream) && lies_in(one.value, stream),
          "strings must point into the stream");
    check(one.connection != 0 || !one.perms.empty(), "a committed node must have an owner");
  }
  void operator()(const Domain& one) const { quotas(one.quotas); }
  void operator()(const GlobalQuota& one) const {
    quotas(one.domain);
    quotas(one.global);
  }
  void operator()(const auto&) const {}

  void quotas(std::span<const QuotaValue> list) const {
    for (const auto& quota : list) {
      check(lies_in(quota.name, stream) && !quota.name.empty(), "a quota must have a name");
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
  std::string again;
  StreamWriter writer(again, reader->version());
  bool whole = false;
  while (!whole) {
    const auto record = reader->next();
    if (!record) {
      check(record.error().offset <= stream.size(), "the error offset must be within the stream");
      check(record.error().record == reader->record(),
            "the error must refer to the current record");
      check(!describe(record.error()).empty(), "an error must have a message");
      return;
    }
    std::visit(InStream{stream}, *record);
    check(writer.put(*record) || std::holds_alternative<Unknown>(*record) ||
              std::holds_alternative<Watch>(*record) ||
              std::holds_alternative<Transaction>(*record),
          "a decoded record must be writable");
    whole = std::holds_alternative<End>(*record);
  }
  auto second = StreamReader::open(again);
  check(second.has_value(), "the copy must have a valid header");
  std::string third;
  StreamWriter third_writer(third, second->version());
  for (whole = false; !whole;) {
    const auto record = second->next();
    check(record.has_value(), "the copied record must be readable");
    check(third_writer.put(*record), "the copied record must be writable");
    whole = std::holds_alternative<End>(*record);
  }
  check(third == again, "both copies must be identical");
}

std::string exported(const vxs::store::Tree& tree, const vxs::store::SystemState& system,
                     const std::vector<migration::LiveConnection>& connections) {
  auto done = migration::export_state(tree, system, connections, {});
  check(done.has_value(), "an imported state must be exportable");
  return std::move(done->stream);
}

void check_state(std::string_view stream) {
  FirstTree first;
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
  std::string once = exported(first.tree, imported->system, imported->connections);
  for (int i = 0; i < 2; ++i) {
    FirstTree next;
    const auto again = migration::import_state(once, {}, next.perms, next.tree);
    check(again.has_value(), "an exported state must be importable");
    std::string twice = exported(next.tree, again->system, again->connections);
    check(i == 0 || twice == once, "repeated exports must be identical");
    once = std::move(twice);
  }
  migration::settle_offline(first.tree, {}, *imported);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  std::string stream(input);
  if ((data[0] & 1U) != 0) {
    stream.clear();
    StreamWriter writer(stream, (data[0] & 2U) != 0 ? Version::k2 : Version::k1,
                        (data[0] & 4U) != 0 ? ByteOrder::kBig : ByteOrder::kLittle);
    stream += input;
    stream.resize((stream.size() + 7) & ~std::size_t{7});
    check(writer.put(End{}), "writing the END record must succeed");
  }
  check_records(stream);
  check_state(stream);
  return 0;
}
