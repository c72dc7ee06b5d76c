// Fuzzes the checkpoint loader. The input is one byte of flags followed by data.
//
// If flag 1 is set, the data is used as the checkpoint file. Otherwise it is a sequence of
// {section, flags, length u16, payload} blocks, to which the target adds headers and checksums.
// Flag 2 appends a valid end block.
#include <algorithm>
#include <bit>
#include <string>
#include <string_view>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/varint.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "tests/fuzz/check.hh"
#include "tests/fuzz/small_tree.hh"
#include "tests/support/store/fault_env.hh"

namespace {

using vxs::append_varint;
using vxs::VarintReader;
using vxs::fuzz::check;
using namespace vxs::store;

const std::string kPath = "/checkpoint";
constexpr std::size_t kFlagsOffset = 10;  // offset in the block header

CheckpointMeta sample_meta() {
  return {.seq = 9,
          .time_us = 1'700'000'000'000'000,
          .boot_id = "boot",
          .start_count = 3,
          .last_connection = 7,
          .clean_shutdown = true};
}

/// Adds the nodes and permission lists in a block to the totals that the end block records.
void count_entries(Section section, std::string_view payload, std::uint64_t& nodes,
                   std::uint64_t& lists) {
  VarintReader in(payload);
  while (!in.done()) {
    std::uint64_t number = 0;
    std::uint64_t list = 0;
    std::string_view bytes;
    const bool is_node = section == Section::kNodes;
    if (is_node && (!in.varint(number) || !in.bytes(bytes))) return;
    if (!in.bytes(bytes) || !in.varint(list)) return;
    if (list == 0) {
      std::uint64_t entries = 0;
      if (!in.varint(entries)) return;
      for (std::uint64_t i = 0; i < 3 * entries; ++i) {
        if (!in.varint(number)) return;
      }
      ++lists;
    }
    if (!in.varint(number)) return;
    if (is_node) ++nodes;
  }
}

std::string build_file(std::string_view input, bool add_end) {
  std::string file = encode_checkpoint_header(sample_meta());
  const std::uint32_t seed = checkpoint_seed(file);
  std::uint32_t index = 0;
  std::uint64_t nodes = 0;
  std::uint64_t lists = 0;
  const auto add = [&](Section section, unsigned char flags, std::string_view payload) {
    std::string block(kBlockHeaderBytes, '\0');
    block.append(payload);
    seal_block(block, section, index++, seed);
    if (flags != 0) {  // seal_block() never sets flags, so simulate a newer format version
      vxs::store_integer<std::uint16_t>(block.data() + kFlagsOffset, flags, std::endian::little);
      vxs::store_integer(block.data(),
                         vxs::crc32c(seed, std::string_view(block).substr(sizeof(std::uint32_t))),
                         std::endian::little);
    }
    file += block;
  };
  while (input.size() >= 4) {
    const auto section = static_cast<Section>(static_cast<unsigned char>(input[0]) % 20);
    const auto flags = static_cast<unsigned char>(input[1] & 1);
    const std::string_view payload =
        input.substr(4, std::min<std::size_t>(
                            vxs::load_integer<std::uint16_t>(input.data() + 2, std::endian::little),
                            input.size() - 4));
    add(section, flags, payload);
    if (section == Section::kNodes || section == Section::kSpecialNodes) {
      count_entries(section, payload, nodes, lists);
    }
    input.remove_prefix(4 + payload.size());
  }
  if (add_end) {
    std::string end;
    for (const std::uint64_t number : {nodes, lists, std::uint64_t{index}})
      append_varint(end, number);
    add(Section::kEnd, 0, end);
  }
  return file;
}

void check_round_trip(const CheckpointMeta& meta, vxs::fuzz::SmallTree& loaded,
                      const SystemState& system) {
  vxs::store::test::FaultEnv env;
  check(write_checkpoint(env, "", meta, loaded.tree, system).has_value(),
        "a loaded tree must be writable");
  const std::string path = "/" + checkpoint_name(meta.seq);
  Tree reloaded_tree(loaded.stats, loaded.n0, loaded.n0, loaded.n0);
  SystemState reloaded_system;
  const auto reread = load_checkpoint(env, path, loaded.perms, reloaded_tree, reloaded_system);
  check(reread.has_value(), "the rewritten checkpoint must load");
  check(reread->seq == meta.seq && reread->time_us == meta.time_us &&
            reread->boot_id == meta.boot_id && reread->start_count == meta.start_count &&
            reread->last_connection == meta.last_connection &&
            reread->clean_shutdown == meta.clean_shutdown && reread->rings == meta.rings,
        "the metadata must round-trip");
  check(reloaded_tree.state_hash() == loaded.tree.state_hash(), "the tree must round-trip");
  check(reloaded_system == system, "the system state must round-trip");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  vxs::store::test::FaultEnv env;
  env.put_file(kPath,
               (data[0] & 1U) != 0 ? std::string(input) : build_file(input, (data[0] & 2U) != 0));

  vxs::fuzz::SmallTree fixture;
  const std::uint64_t before = fixture.tree.state_hash();
  SystemState system;
  const auto meta = load_checkpoint(env, kPath, fixture.perms, fixture.tree, system);
  vxs::fuzz::check_tree(fixture.tree);
  if (!meta) {
    check(meta.error().kind != vxs::Error::Kind::kIo,
          "corruption must not be reported as an I/O error");
    check(!meta.error().message.empty(), "an error must have a message");
    check(fixture.tree.state_hash() == before, "a failed load must not modify the tree");
    check(system == SystemState{}, "a failed load must not modify the system state");
    return 0;
  }
  check_round_trip(*meta, fixture, system);
  return 0;
}
