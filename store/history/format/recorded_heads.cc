#include "store/history/format/recorded_heads.hh"

#include <algorithm>
#include <array>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

std::string RecordedHead::format() const {
  return heads[kMainBranch].hex() + ' ' + std::to_string(seq) + ' ' + boot_id + ' ' +
         heads[kFailedBranch].hex() + '\n';
}

Result<std::vector<RecordedHead>> read_recorded_heads(RepositoryFiles& files) {
  const auto text = VXS_TRY(files.read_verified_state("last-seq"));
  std::vector<RecordedHead> heads;
  for (std::string_view line : split_lines(text)) {
    const auto main = ObjectId::from_hex(consume_until(line, ' '));
    const auto seq = parse_integer<Seq>(consume_until(line, ' '));
    const std::string boot_id(consume_until(line, ' '));
    const auto failed = line.empty() ? ObjectId{} : ObjectId::from_hex(line);  // 0.2.0 has none.
    if (main && seq && failed) heads.push_back({{*main, *failed}, *seq, boot_id});
  }
  return heads;
}

bool is_pool_copy(RepositoryFiles& files) {
  return std::ranges::any_of(std::array{"copy", "copy-progress", "next-epochs"}, [&](auto name) {
    return files.env().exists(files.path() + "/vxenstored/" + name);
  });
}

Result<std::set<EpochNumber>> unlisted_epochs(RepositoryFiles& files,
                                              std::span<const Epoch> epochs) {
  std::set<EpochNumber> numbers;
  if (epochs.empty() || is_pool_copy(files)) return numbers;
  const auto names = VXS_TRY(files.pack_names());
  for (const std::string& name : names) {
    const EpochNumber number = parse_epoch_file(name).epoch;
    if (number > epochs.back().number) numbers.insert(number);
  }
  return numbers;
}

}  // namespace vxs::store
