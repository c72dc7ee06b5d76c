// Fixture and helpers for pack compaction tests.
#pragma once

#include <algorithm>
#include <filesystem>
#include <random>
#include <string>
#include <vector>

#include "store/history/retention/pack_compactor.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {

class PackCompactionTest : public HistoryFixture {
 protected:
  // Creates `count` packs, each with `values` incompressible values of `bytes` bytes, and closes
  // the writer.
  void make_packs(int count, std::size_t bytes, int values = 1) {
    std::mt19937_64 random(9);
    for (int i = 0; i < count; ++i) {
      for (int k = 0; k < values; ++k) {
        std::string value(bytes, '\0');
        for (char& c : value) c = static_cast<char>('!' + random() % 90);
        scenario.write("/k" + std::to_string(i * values + k), value);
      }
      flush();
    }
    writer.reset();
  }
  [[nodiscard]] std::string pack_path(const std::string& name) const {
    return repository + "/objects/pack/" + name;
  }
  [[nodiscard]] std::vector<std::string> pack_names() const {
    std::vector<std::string> names;
    for (const auto& entry : std::filesystem::directory_iterator(pack_path(""))) {
      if (entry.path().extension() == ".pack") names.push_back(entry.path().stem());
    }
    std::ranges::sort(names);
    return names;
  }
};

inline std::size_t packs_on_disk(const std::string& repository) {
  std::size_t count = 0;
  for (const auto& entry : std::filesystem::directory_iterator(repository + "/objects/pack")) {
    if (entry.path().extension() == ".pack") ++count;
  }
  return count;
}

/// A pack compactor and its dependencies, opened without a history writer.
struct StandaloneCompactor {
  StandaloneCompactor(Env& env, const std::string& repository)
      : files(env, repository, false), objects(store::ObjectStore::open(repository).value()) {
    EXPECT_TRUE(compactor.open());
  }
  void publish_blob(const std::string& text, store::EpochNumber epoch) {
    store::PackBuilder pack;
    pack.add(objects.hasher().hash(store::ObjectType::kBlob, text), store::ObjectType::kBlob, text);
    EXPECT_TRUE(compactor.publish_pack(pack.finish(objects.hasher()).value(), epoch));
  }

  store::RepositoryFiles files;
  store::ObjectStore objects;
  store::PackCompactor compactor{files, objects};
};

}  // namespace vxs::history_test
