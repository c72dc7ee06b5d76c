// Benchmarks journal appends, replay and checkpoints. The files are in /dev/shm.
#include <benchmark/benchmark.h>
#include <unistd.h>

#include <filesystem>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/support/store/local_tail.hh"
#include "tests/support/temp_dir.hh"

namespace {

using namespace vxs;
using namespace vxs::store;

struct TestStore {
  TestStore() : tree(stats, make_perms(0), make_perms(0), make_perms(0)) {}
  [[nodiscard]] PermRef make_perms(DomId owner) {
    const protocol::PermEntry entries[] = {{owner, protocol::Access::kNone, 0},
                                           {0, protocol::Access::kRead, 0}};
    return perms.intern(entries);
  }
  PermTable perms;
  TreeStats stats;
  Tree tree;
};

JournalOptions options_for(const support::TempDir& directory) {
  JournalOptions options;
  options.directory = directory.path();
  options.boot_id = "bench";
  return options;
}

std::unique_ptr<Journal> open_or_throw(Env& env, const JournalOptions& options,
                                       TestStore& test_store) {
  RecoveryReport report;
  auto journal = open_journal(env, options, test_store.perms, test_store.tree, report);
  if (!journal) throw std::runtime_error(journal.error().message);
  return std::move(*journal);
}

// A typical WRITE from a socket client, with a 20-byte path and a 20-byte value.
struct SampleWrite {
  SampleWrite() {
    change.path = "/local/domain/5/name";
    change.value = "01234567890123456789";
  }
  [[nodiscard]] Record record(Seq seq) const {
    return CommitRecord{.seq = seq,
                        .time_us = 1'700'000'000'000'000,
                        .origin = {.connection = 12, .pid = 3456, .command = "xenstore-write"},
                        .kind = CommitKind::kSingle,
                        .changes = {&change, 1}};
  }
  Change change;
};

void append(benchmark::State& state) {
  const support::TempDir directory("/dev/shm");
  const auto env = make_posix_env();
  TestStore test_store;
  auto options = options_for(directory);
  const auto journal = open_or_throw(*env, options, test_store);
  const SampleWrite write;
  Seq seq = 0;
  std::uint64_t prepare_count = 0;
  for (auto _ : state) {
    if (!journal->append(write.record(++seq))) {
      state.SkipWithError("append failed");
      break;
    }
    if (journal->wants_preparation()) {
      state.PauseTiming();
      journal->prepare();
      if (++prepare_count % 4 == 0) {
        journal->checkpoint_done(seq);
        journal->history_done(seq);
      }
      state.ResumeTiming();
    }
  }
}
BENCHMARK(append);

void append_and_tail(benchmark::State& state) {
  const support::TempDir directory("/dev/shm");
  const auto env = make_posix_env();
  TestStore test_store;
  const auto journal = open_or_throw(*env, options_for(directory), test_store);
  PermTable perms;
  const auto tail = open_tail(*env, *journal, perms, 1);
  const SampleWrite write;
  const std::function<void(const Record&)> visit = [](const Record& record) {
    benchmark::DoNotOptimize(record_seq(record));
  };
  Seq seq = 0;
  for (auto _ : state) {
    if (!journal->append(write.record(++seq)) || tail->next(visit) != JournalTail::Next::kRecord) {
      state.SkipWithError("append or tail failed");
      break;
    }
    if (journal->wants_preparation()) {
      state.PauseTiming();
      journal->prepare();
      journal->checkpoint_done(seq);
      journal->history_done(seq);
      state.ResumeTiming();
    }
  }
}
BENCHMARK(append_and_tail);

// Populates the tree with `domains` domains of 61 nodes each.
void fill(TestStore& test_store, std::int64_t domains) {
  Seq seq = 0;
  const auto create = [&](const std::string& path, const std::string& value, DomId owner) {
    Change change;
    change.kind = ChangeKind::kCreate;
    change.path = path;
    change.value = value;
    change.perms = test_store.make_perms(owner);
    if (!test_store.tree.apply(change, ++seq)) throw std::runtime_error("create " + path);
  };
  create("/local", "", 0);
  create("/local/domain", "", 0);
  for (std::int64_t d = 0; d < domains; ++d) {
    const std::string domain_path = "/local/domain/" + std::to_string(d);
    const auto owner = static_cast<DomId>(d % 30000);
    create(domain_path, "", owner);
    for (int device = 0; device < 5; ++device) {
      const std::string path = domain_path + "/device" + std::to_string(device);
      create(path, "", owner);
      for (int leaf = 0; leaf < 11; ++leaf) {
        create(path + "/key-" + std::to_string(leaf), "value " + std::to_string(leaf * d), owner);
      }
    }
  }
}

CheckpointMeta make_meta(Seq seq) {
  return {.seq = seq,
          .time_us = 0,
          .boot_id = "bench",
          .start_count = 1,
          .last_connection = 1,
          .clean_shutdown = false};
}

void checkpoint_write(benchmark::State& state) {
  const support::TempDir directory("/dev/shm");
  const auto env = make_posix_env();
  TestStore test_store;
  fill(test_store, state.range(0) / 61);
  Seq seq = 0;
  for (auto _ : state) {
    if (!write_checkpoint(*env, directory.path(), make_meta(++seq), test_store.tree)) {
      state.SkipWithError("write failed");
    }
  }
  state.counters["nodes"] = static_cast<double>(test_store.tree.node_count());
}
BENCHMARK(checkpoint_write)->Arg(60'000)->Arg(600'000)->Unit(benchmark::kMillisecond);

void checkpoint_load(benchmark::State& state) {
  const support::TempDir directory("/dev/shm");
  const auto env = make_posix_env();
  TestStore test_store;
  fill(test_store, state.range(0) / 61);
  if (!write_checkpoint(*env, directory.path(), make_meta(1), test_store.tree)) {
    state.SkipWithError("write failed");
    return;
  }
  const std::string path = directory.path() + "/checkpoint-00000000000000000001";
  for (auto _ : state) {
    auto loaded = std::make_unique<TestStore>();
    if (!load_checkpoint(*env, path, loaded->perms, loaded->tree)) {
      state.SkipWithError("load failed");
    }
    state.PauseTiming();
    loaded.reset();
    state.ResumeTiming();
  }
  state.counters["bytes"] = static_cast<double>(std::filesystem::file_size(path));
}
BENCHMARK(checkpoint_load)->Arg(60'000)->Arg(600'000)->Unit(benchmark::kMillisecond);

void replay(benchmark::State& state) {
  const support::TempDir directory("/dev/shm");
  const auto env = make_posix_env();
  const auto options = options_for(directory);
  {
    TestStore test_store;
    const auto journal = open_or_throw(*env, options, test_store);
    std::vector<Change> changes(3);
    const std::vector<std::string> paths = {"/local", "/local/domain", "/local/domain/5"};
    for (std::size_t i = 0; i < 3; ++i) {
      changes[i].kind = ChangeKind::kCreate;
      changes[i].path = paths[i];
      changes[i].perms = test_store.make_perms(5);
    }
    changes.push_back(changes[0]);
    changes[3].path = "/local/domain/5/name";
    bool ok = journal->append(CommitRecord{.seq = 1, .changes = changes}).has_value();
    const SampleWrite write;
    for (Seq seq = 2; seq <= 100'000; ++seq) {
      ok = ok && journal->append(write.record(seq)).has_value();
      if (journal->wants_preparation()) journal->prepare();
    }
    if (!ok) {
      state.SkipWithError("append failed");
      return;
    }
  }
  for (auto _ : state) {
    TestStore test_store;
    const auto journal = open_or_throw(*env, options, test_store);
    if (journal->last_seq() != 100'000) state.SkipWithError("records are missing");
  }
  state.SetItemsProcessed(state.iterations() * 100'000);
}
BENCHMARK(replay)->Unit(benchmark::kMillisecond);

}  // namespace
