#include "replication/copies/worker/server.hh"

#include <algorithm>
#include <cerrno>
#include <thread>

#include "replication/copies/worker/epoch_view.hh"
#include "replication/copies/worker/slices.hh"
#include "store/history/format/copy_record.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::replication::copy_worker {

namespace {

/// Reads everything that depends on the heads. Returns false if a writer has interfered.
Result<bool> read_position(store::RepositoryFiles& files, Manifest& manifest) {
  manifest.epochs = VXS_TRY(store::read_epochs(files));
  manifest.head = VXS_TRY(read_head(files));
  manifest.pending_watches = files.read_checked(std::string(store::kPendingWatchesFile))
                                 .value_or(CheckedContents())
                                 .contents;
  manifest.over_quota = VXS_TRY(files.read_state("over-quota"));
  if (files.env().exists(files.path() + "/vxenstored/next-epochs")) return false;
  const store::RecordedHead head = VXS_TRY(read_head(files));
  const auto epochs = VXS_TRY(store::read_epochs(files));
  return head.heads == manifest.head.heads &&
         store::format_epochs(epochs) == store::format_epochs(manifest.epochs);
}

Result<void> read_contents(store::RepositoryFiles& files, store::ObjectStore& objects,
                           Manifest& manifest) {
  for (int attempt = 1;; ++attempt) {
    if (VXS_TRY(read_position(files, manifest))) break;
    if (attempt == 100) return rejected("cannot read the history: an update is incomplete");
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  std::vector<store::Epoch>& epochs = manifest.epochs;
  if (epochs.empty() || epochs.back().awaits_snapshot() ||
      manifest.head.heads[store::kMainBranch].is_null()) {
    if (!manifest.is_copy) return rejected("the history has no commits yet");
    epochs.clear();
  } else {
    epochs.back().end = VXS_TRY(boundary_at(objects, manifest.head.heads));
    manifest.head.seq = std::max(manifest.head.seq, epochs.back().end.seq);
  }
  // Copies keep a damaged epoch until the original expires or redacts it.
  for (const store::Epoch& epoch : epochs) manifest.sizes[epoch.number] = 0;
  std::erase_if(epochs, [](const store::Epoch& epoch) { return epoch.is_set_aside; });
  manifest.missing = store::read_missing_periods(files);
  manifest.rules = VXS_TRY(read_rules(files));
  const auto pins = VXS_TRY(files.ref_names(std::string(store::kPinRefPrefix)));
  for (const std::string& name : pins)
    manifest.pins[name] = files.read_ref(store::pin_ref(name)).value_or(store::ObjectId{});
  return {};
}

Result<Manifest> describe(store::RepositoryFiles& files, store::ObjectStore& objects,
                          const Fields& arguments) {
  Manifest manifest;
  manifest.stamp = arguments.word("stamp");
  manifest.is_copy = arguments.number("is-copy") != 0;
  manifest.age_us = arguments.number("age-us");
  manifest.max_age_seconds = arguments.number("max-age");
  VXS_TRY(read_contents(files, objects, manifest));
  store::PackCompactor packs(files, objects);
  VXS_TRY(packs.open());
  EpochNumbers index = index_sizes(files);
  for (const store::Epoch& epoch : manifest.epochs)
    manifest.sizes[epoch.number] = packs.bytes_in_use(epoch) + index[epoch.number];
  for (const auto& pin : manifest.pins) {
    const auto pinned = boundary_at(objects, {pin.second});
    const auto epoch = std::ranges::find_if(manifest.epochs, [&](const store::Epoch& each) {
      return pinned && pinned->seq <= each.end.seq &&
             std::ranges::any_of(packs.packs(), [&](const auto& pack) {
               return each.owns(pack.epoch) &&
                      store::pack_contains(files.env(), files.path() + "/objects/pack/" + pack.name,
                                           pin.second) == true;
             });
    });
    if (epoch != manifest.epochs.end()) ++manifest.pinned[epoch->number];
  }
  const store::AgeClock clock = VXS_TRY(read_clock(files));
  manifest.system_us = clock.system_us();
  manifest.expiry_us = clock.trusted_us();
  if (!manifest.is_copy) return manifest;
  Progress progress = Progress::read(files);
  // Without the list, the epochs that this copy lacks would count as deleted.
  if (progress.sizes.empty() && std::ranges::count(manifest.missing, store::LossCause::kNotCopied,
                                                   &store::MissingPeriod::cause) != 0)
    return damaged("cannot read the progress of the copy");
  manifest.sizes.merge(progress.sizes);
  manifest.pinned.merge(progress.pinned);
  manifest.earlier = identify_earlier(files);
  manifest.system_us += store::read_copy_record(files.path()).value_or(store::CopyRecord()).skew_us;
  manifest.expiry_us += progress.expiry_skew_us;
  return manifest;
}

/// Null heads mean that there is no such slice.
Result<Slice> find_slice(EpochChains chains, const Fields& request) {
  if (request.word("request") == "tail") {
    const std::uint64_t length = VXS_TRY(chains.length());
    const auto heads =
        VXS_TRY(chains.heads_before(length / std::max<std::uint64_t>(request.count("divisor"), 2)));
    return Slice{heads.value_or(store::BranchHeads{})};
  }
  const auto commits =
      std::clamp<std::uint64_t>(request.count("commits"), 1, Progress::kMaxSliceCommits);
  const auto slice = VXS_TRY(chains.slice_after(parse_heads(request.word("from")), commits));
  return slice.value_or(Slice());
}

/// Returns the name of the earlier copy that the follower requests next, or 0 at the end.
Result<std::uint64_t> serve_repository(store::RepositoryFiles& files, const Workplace& place,
                                       const Fields& arguments, Channel& channel) {
  store::ObjectStore objects = VXS_TRY(store::ObjectStore::open(files.path()));
  const Manifest manifest = VXS_TRY(describe(files, objects, arguments));
  VXS_TRY(channel.send(manifest.format()));
  for (const store::Epoch* epoch = nullptr;;) {
    objects.close();  // An open pack would keep its disk space.
    const auto request = channel.receive();
    if (!request)
      return request.error().code == EPIPE ? Result<std::uint64_t>(0)
                                           : tl::unexpected(request.error());
    if (request->word("request") == "earlier") return request->count("name");
    if (epoch != nullptr && request->text.starts_with("command=fetch\n")) {
      EpochView view(files, place.scratch);
      VXS_TRY(view.create(*epoch, {}));
      const std::vector<std::string> command{"upload-pack", "--strict", "--stateless-rpc",
                                             "--timeout=120", view.path()};
      VXS_TRY(view.run_git(command, channel.raw(), channel.fd()));
      continue;
    }
    epoch = find_epoch(manifest.epochs, request->count("epoch"));
    if (epoch == nullptr) return invalid("invalid request: expected an epoch of the manifest");
    store::Epoch part = *epoch;
    // The follower may hold only the end of the epoch.
    const auto start = boundary_at(objects, parse_heads(request->word("start")));
    if (start && start->heads != part.start.heads && start->seq >= part.start.seq) {
      const auto known = VXS_TRY(EpochChains(files, objects, part).slice_after(start->heads, 1));
      if (known) part.start = *start;
      part.is_adopted |= known.has_value();
    }
    const Slice slice = VXS_TRY(find_slice(EpochChains(files, objects, part), *request));
    VXS_TRY(channel.send(slice.format()));
  }
}

}  // namespace

Result<void> serve(const Workplace& place, const Fields& arguments, Channel& channel) {
  const auto env = make_posix_env();
  store::RepositoryFiles files(*env, place.repository, false);
  std::uint64_t name = VXS_TRY(serve_repository(files, place, arguments, channel));
  while (name != 0) {
    store::RepositoryFiles earlier(*env, earlier_path(files, name), false);
    const auto record = store::read_copy_record(earlier.path());
    if (!record) return not_found("cannot find the earlier copy");
    const store::AgeClock clock = VXS_TRY(read_clock(earlier));
    Fields state{"is-copy 1\nstamp earlier\n"};
    state.add_number("age-us", clock.system_us() - record->current_us);
    state.add_number("max-age", record->max_age_seconds);
    name = VXS_TRY(serve_repository(earlier, place, state, channel));
  }
  return {};
}

}  // namespace vxs::replication::copy_worker
