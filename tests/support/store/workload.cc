#include "tests/support/store/workload.hh"

#include <cstdlib>
#include <stdexcept>
#include <utility>

#include "store/journal/format/record_codec.hh"
#include "store/journal/writer/open_journal.hh"

namespace vxs::store::test {

JournalOptions small_options(bool needs_quorum) {
  JournalOptions options;
  options.directory = kDirectory;
  options.needs_quorum = needs_quorum;
  options.segment_bytes = 16384;
  options.budget_bytes = 64 * 16384;
  options.boot_id = kBoot;
  return options;
}

PermRef make_perms(PermTable& table, DomId owner, DomId reader) {
  const protocol::PermEntry entries[] = {{owner, protocol::Access::kNone, 0},
                                         {reader, protocol::Access::kRead, reader}};
  return table.intern(entries);
}

TestStore::TestStore()
    : root_perms(make_perms(perms, 0, 0)),
      tree(stats, root_perms, make_perms(perms, 0, 1), make_perms(perms, 0, 2)) {}

Workload::Workload(Env& e, JournalOptions o, std::uint64_t seed)
    : env(e), options(std::move(o)), random(seed) {
  const auto empty = std::make_shared<TestStore>();
  trees.emplace(0, Version{empty, empty->tree});
  systems[0] = std::make_shared<SystemState>();
}

bool Workload::open() {
  journal.reset();
  store = std::make_shared<TestStore>();
  auto opened = open_journal(env, options, store->perms, store->tree, report, replay);
  if (!opened) {
    error = opened.error();
    return false;
  }
  journal = std::move(*opened);
  system = report.system;
  return true;
}

std::string Workload::random_node() {
  std::string path = "/";
  for (int depth = 0; depth < 4; ++depth) {
    const Node* node = store->tree.find(path);
    if (node == nullptr || node->child_count() == 0 || random() % 4 == 0) break;
    auto skip = random() % node->child_count();
    NodeCursor c(*node);
    while (skip-- > 0) c.next();
    path += (path.size() > 1 ? "/" : "") + std::string(c->name());
  }
  return path;
}

Change Workload::random_change(std::vector<std::string>& strings, std::size_t value_bytes) {
  Change change;
  std::string path = random_node();
  std::string value(random() % (value_bytes + 1), static_cast<char>(random()));
  const auto roll = random() % 10;
  if (roll < 5 && store->tree.node_count() < 60) {
    change.kind = ChangeKind::kCreate;
    change.implicit = random() % 2 == 0;
    path += (path.size() > 1 ? "/" : "") + std::string("n") + std::to_string(random() % 1000000);
    change.perms = make_perms(store->perms, static_cast<DomId>(random() % 8),
                              static_cast<DomId>(random() % 8));
  } else if (roll < 8 || (roll == 8 && path == "/")) {
    change.kind = ChangeKind::kWrite;
  } else if (roll == 8) {
    change.kind = ChangeKind::kRemove;
  } else {
    change.kind = ChangeKind::kSetPerms;
    if (random() % 4 == 0) path = "@releaseDomain";
    change.perms = make_perms(store->perms, static_cast<DomId>(random() % 8),
                              static_cast<DomId>(random() % 8));
  }
  strings.push_back(std::move(path));
  change.path = strings.back();
  if (change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kWrite) {
    strings.push_back(std::move(value));
    change.value = strings.back();
  }
  return change;
}

void Workload::record_tree(Seq seq) {
  trees.erase(seq);  // assignment would destroy the TestStore before its tree
  trees.emplace(seq, Version{store, store->tree});
}

RequestId Workload::record_request(Seq seq, ConnectionId connection, std::size_t kind) {
  kinds[seq] = kind;
  return requests[seq] = {connection, seq % 4 == 0 ? 0 : 1000 + seq};
}

bool Workload::commit_state(Seq seq) {
  OwnedStateChange generated;
  make_valid_change(random, system, generated);
  if (!journal->append(
          StateRecord{seq, 11, generated.change, record_request(seq, 1 + seq % 50, 3)}))
    return false;
  if (!system.apply(generated.change)) std::abort();  // bug in the generator
  record_tree(seq);
  systems[seq] = std::make_shared<SystemState>(system);
  update_acknowledged();
  return true;
}

bool Workload::commit(std::size_t changes, std::size_t value_bytes) {
  Tree& tree = store->tree;
  const Tree before = tree;
  const Seq seq = journal->last_seq() + 1;
  std::vector<std::string> strings;
  std::vector<Change> steps;
  strings.reserve(2 * changes + 2);  // the changes hold views into these strings
  Record record;
  const auto roll = random() % 20;
  if (roll >= 15) return commit_state(seq);
  if (roll == 0) {
    (void)record_request(seq, 0, 2);
    record = StartRecord{.seq = seq,
                         .time_us = 7,
                         .boot_id = options.boot_id,
                         .incarnation = report.start_count + 1,
                         .version = "test"};
  } else {
    const std::size_t count = 1 + random() % changes;
    for (std::size_t i = 0; i < count; ++i) {
      Change change = random_change(strings, value_bytes);
      if (roll != 1 && !tree.apply(change, seq)) continue;
      steps.push_back(std::move(change));
    }
    const RequestId request = record_request(seq, 1 + random() % 50, roll == 1 ? 1 : 0);
    const Origin origin{.domid = 3,
                        .incarnation = 9,
                        .connection = request.connection,
                        .pid = 42,
                        .uid = 1000,
                        .command = "xl",
                        .ordinal = request.ordinal};
    if (roll == 1) {
      record = AttemptRecord{.seq = seq,
                             .time_us = -5,
                             .origin = origin,
                             .tx_id = 8,
                             .base_seq = seq / 2,
                             .changes = steps,
                             .path = "/a",
                             .blocking_seq = seq - 1,
                             .blocking_domid = 4,
                             .request = "READ"};
    } else {
      record = CommitRecord{.seq = seq,
                            .time_us = 1234567,
                            .origin = origin,
                            .kind = CommitKind::kTransaction,
                            .tx_id = 1,
                            .base_seq = seq - 1,
                            .changes = steps,
                            .note = ""};
    }
  }
  if (!journal->append(record)) {
    tree = before;
    return false;
  }
  record_tree(seq);
  systems[seq] = std::make_shared<SystemState>(system);
  update_acknowledged();
  return true;
}

void Workload::update_acknowledged() {
  acknowledged = std::max(acknowledged, journal->durable_seq());
}

bool Workload::make_durable() {
  journal->set_replicated_seq(journal->last_seq());
  update_acknowledged();
  return journal->durable_seq() == journal->last_seq();
}

bool Workload::checkpoint() {
  if (!make_durable()) return false;
  const CheckpointMeta meta{.seq = journal->last_seq(),
                            .time_us = 99,
                            .boot_id = options.boot_id,
                            .start_count = report.start_count + 1,
                            .last_connection = 50,
                            .clean_shutdown = false};
  if (!write_checkpoint(env, options.directory, meta, store->tree, system)) return false;
  journal->checkpoint_done(meta.seq);
  return true;
}

std::string encode(const Record& record) {
  RecordEncoder encoder;
  std::size_t size = 0;
  if (!encoder.measure(record, size)) throw std::logic_error("the record cannot be encoded");
  std::string out(size + 8, '\x5a');
  encoder.write(out.data());
  if (out.substr(size) != std::string(8, '\x5a')) {
    throw std::logic_error("the encoder wrote more bytes than it measured");
  }
  out.resize(size);
  return out;
}

}  // namespace vxs::store::test
