#include "replication/copies/worker/source.hh"

#include <fmt/format.h>
#include <algorithm>

#include "replication/copies/worker/epoch_view.hh"

namespace vxs::replication::copy_worker {

namespace {

constexpr std::uint64_t kMaxFetchedPackBytes = 256U << 20U;
constexpr const char* kIncomingStem = "/vxenstored/tmp/incoming";

std::string incoming(const char* suffix) { return std::string(kIncomingStem) + suffix; }

/// Checks that the slice continues `held`, and returns the number of its commits.
Result<std::uint64_t> check_chains(store::ObjectStore& objects, const store::Epoch& held,
                                   const Slice& slice) {
  std::string text;
  std::uint64_t count = 0;
  for (const auto& [name, id] : slice.refs) VXS_TRY(objects.read_commit(id, text));
  for (const store::BranchIndex branch : store::kBranches) {
    const store::ObjectId& from = held.end.heads[branch];
    if (!from.is_null()) VXS_TRY(objects.read_commit(from, text));
    store::ObjectId id = slice.heads[branch];
    for (; id != from && !id.is_null(); ++count) {
      const store::ParsedCommit commit = VXS_TRY(objects.read_commit(id, text));
      id = commit.parents.empty() || slice.shallow.contains(id) ? store::ObjectId{}
                                                                : commit.parents[0];
    }
    if (id != from && slice.refs.empty())
      return invalid("the fetched commits do not continue the copy");
  }
  return count;
}

}  // namespace

Result<Slice> Source::request_slice(const store::Epoch& held, std::uint64_t commits) {
  const Fields request{fmt::format("request slice\nepoch {}\nstart {}\nfrom {}\ncommits {}\n",
                                   held.number, format_heads(held.start.heads),
                                   format_heads(held.end.heads), commits)};
  VXS_TRY(channel_.send(request));
  return channel_.receive().map(Slice::parse);
}

Result<bool> Source::continues(const store::Epoch& held) {
  const Slice slice = VXS_TRY(request_slice(held, 1));
  return !slice.heads[store::kMainBranch].is_null();
}

Result<store::BranchHeads> Source::find_tail(const store::Epoch& epoch, std::uint64_t divisor) {
  const Fields request{fmt::format("request tail\nepoch {}\ndivisor {}\n", epoch.number, divisor)};
  VXS_TRY(channel_.send(request));
  const Slice slice = VXS_TRY(channel_.receive().map(Slice::parse));
  return slice.heads[store::kMainBranch].is_null() ? epoch.end.heads : slice.heads;
}

Result<Source> Source::open_earlier(std::uint64_t name) {
  const Fields request{fmt::format("request earlier\nname {}\n", name)};
  VXS_TRY(channel_.send(request));
  Manifest manifest = VXS_TRY(channel_.receive().and_then(Manifest::parse));
  manifest.earlier.clear();
  return Source(channel_, std::move(manifest), scratch_);
}

Result<void> Source::download(Copy& copy, const Slice& slice, const store::BranchHeads& haves) {
  std::string request =
      pkt_line("command=fetch\n") + "0001" + pkt_line("ofs-delta\n") + pkt_line("no-progress\n");
  const auto add = [&request](const char* verb, const store::ObjectId& id) {
    if (!id.is_null()) request += pkt_line(fmt::format("{} {}\n", verb, id.hex()));
  };
  for (const store::ObjectId& id : slice.shallow) add("shallow", id);
  for (const store::ObjectId& id : slice.heads) add("want", id);
  for (const auto& [name, id] : slice.refs) add("want", id);
  for (const store::ObjectId& id : haves) add("have", id);
  VXS_TRY(channel_.write(request + pkt_line("done\n") + "0000"));
  const auto file =
      VXS_TRY(copy.files().env().create_file(copy.files().path() + incoming(".pack")));
  const std::uint64_t allowance = copy.own_allowance();
  VXS_TRY(channel_.receive_pack(
      *file, allowance == 0 ? kMaxFetchedPackBytes : std::min(allowance, kMaxFetchedPackBytes)));
  return file->sync();
}

Result<store::Epoch> Source::fetch_slice(Copy& copy, store::Epoch held, std::uint64_t commits) {
  store::RepositoryFiles& files = copy.files();
  const bool is_new = find_epoch(copy.epochs(), held.number) == nullptr;
  Slice slice = VXS_TRY(request_slice(held, commits));
  if (slice.heads[store::kMainBranch].is_null() || (!is_new && slice.heads == held.end.heads))
    return invalid("the source does not continue the copy");
  // Only an adopted epoch may have boundaries other than its start.
  if (!held.is_adopted) slice = {slice.heads};
  auto shallow = VXS_TRY(files.read_shallow());
  for (const store::ObjectId& id : shallow) {
    if (held.is_adopted && copy.contains(held, id)) slice.shallow.insert(id);
  }
  slice.shallow.insert(held.start.heads.begin(), held.start.heads.end());
  slice.shallow.erase(store::ObjectId{});

  const auto discard = [](store::RepositoryFiles* owner) {
    for (const char* suffix : {".pack", ".idx"}) (void)owner->remove(incoming(suffix));
  };
  const std::unique_ptr<store::RepositoryFiles, decltype(discard)> cleanup(&files, discard);
  VXS_TRY(download(copy, slice, is_new ? store::BranchHeads{} : held.end.heads));
  // With --strict, Git checks that the pack or its epoch has every object to which the pack refers.
  EpochView view(files, scratch_);
  VXS_TRY(view.create(held, slice.shallow));
  const std::vector<std::string> command{"index-pack", "--strict",
                                         files.path() + incoming(".pack")};
  VXS_TRY(view.run_git(command));
  for (const char* suffix : {".pack", ".idx"})
    VXS_TRY(view.link(incoming(suffix), fmt::format("objects/pack/pack-incoming{}", suffix)));
  store::ObjectStore objects = VXS_TRY(store::ObjectStore::open(view.path()));
  copy.progress().unindexed += VXS_TRY(check_chains(objects, held, slice));
  held.end = VXS_TRY(boundary_at(objects, slice.heads));
  if (is_trimmed(held)) held.start = VXS_TRY(boundary_at(objects, held.start.heads));

  VXS_TRY(copy.add_pack(files.path() + kIncomingStem, held.number));
  if (!held.is_adopted) return held;
  for (const store::ObjectId& id : slice.shallow) {
    if (copy.contains(held, id)) shallow.insert(id);
  }
  VXS_TRY(files.write_shallow(shallow));
  for (const auto& [name, id] : slice.refs) VXS_TRY(files.write_ref(name, id));
  return held;
}

}  // namespace vxs::replication::copy_worker
