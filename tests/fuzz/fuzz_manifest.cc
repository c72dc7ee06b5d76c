// Fuzzes the messages in which another host describes its history. The input is parsed both as a
// manifest and as a slice.
#include <string>
#include <vector>

#include "replication/copies/worker/manifest.hh"
#include "replication/copies/worker/slices.hh"
#include "tests/fuzz/check.hh"

namespace {

using vxs::fuzz::check;
using namespace vxs::store;
using namespace vxs::replication::copy_worker;

/// The follower uses these names as paths in its repository.
void check_ref_names(const NamedCommits& refs) {
  for (const auto& [name, id] : refs) {
    check(!name.empty() && !name.starts_with('/') && name.find("..") == std::string::npos &&
              name.find('\0') == std::string::npos,
          "a ref must stay in its directory");
  }
}

void check_slice(const Slice& slice) {
  check_ref_names(slice.refs);
  const Slice copy = Slice::parse(slice.format());
  check(copy.heads == slice.heads && copy.shallow == slice.shallow && copy.refs == slice.refs,
        "a slice must survive a round trip");
}

void check_manifest(const Manifest& manifest) {
  check_ref_names(manifest.pins);
  const Fields fields = manifest.format();
  const auto copy = Manifest::parse(fields);
  check(copy && copy->format().text == fields.text && copy->sizes == manifest.sizes &&
            copy->pins == manifest.pins && copy->rules == manifest.rules &&
            copy->missing == manifest.missing,
        "a manifest must survive a round trip");

  std::vector<MissingPeriod> missing = manifest.missing;
  for (const Epoch& epoch : manifest.epochs) {
    check(find_epoch(manifest.epochs, epoch.number) == &epoch, "epoch numbers must be unique");
    check(manifest.sizes.contains(epoch.number), "each epoch must have a size");
    EpochDates dates = epoch.dates;
    dates.extend_to(epoch.end.time_us);
    add_missing_period(missing, MissingPeriod::of(epoch, LossCause::kDamage));
  }
  for (const MissingPeriod& period : missing) (void)period.describe();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const Fields fields{std::string(reinterpret_cast<const char*>(data), size)};
  check_slice(Slice::parse(fields));
  if (const auto manifest = Manifest::parse(fields)) check_manifest(*manifest);
  return 0;
}
