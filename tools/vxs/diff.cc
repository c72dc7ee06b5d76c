// vxs diff
#include "store/history_reader/tree_diff.hh"

#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"

namespace vxs::tools {
namespace {

reader::ReadResult<store::ObjectId> commit_at(const reader::Repository& repository,
                                              const std::string& moment) {
  const auto commit = find_moment(repository, moment);
  if (!commit) return commit;
  return say_if_folded(repository, *commit, moment).map([&] { return *commit; });
}

}  // namespace

int run(Context& context, const DiffOptions& options) {
  if (options.starts) return diff_starts(context, options);
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  const auto older = commit_at(*repository, options.from);
  if (!older) return report(context, older.error());
  const auto newer = commit_at(*repository, options.to);
  if (!newer) return report(context, newer.error());
  const auto place = find_place(*repository, *newer, options.path.empty() ? "/" : options.path);
  if (!place) return report(context, place.error());
  const std::string& path = place->path;
  const auto from = tree_at(*repository, *older, *place);
  if (!from) return report(context, from.error());
  const auto to = tree_at(*repository, *newer, *place);
  if (!to) return report(context, to.error());
  const auto in_from = from->find(path);
  if (!in_from) return report(context, in_from.error());
  const auto in_to = to->find(path);
  if (!in_to) return report(context, in_to.error());
  if (!*in_from && !*in_to) {
    return report(context, {reader::ReadError::Kind::kNotFound,
                            options.path + " is there at neither of the two moments"});
  }
  const auto done = reader::diff_trees(*from, *to, path, [&](const reader::NodeChange& change) {
    if (context.json()) {
      context.out.write(json_line("diff", change_json(change)));
    } else {
      write_change(context.out, change);
    }
    context.out.end_of_item();
    return context.out.open();
  });
  return done ? kExitOk : report(context, done.error());
}

}  // namespace vxs::tools
