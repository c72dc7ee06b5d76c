#include "store/history_reader/main_line.hh"

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <vector>

#include "store/history/history_epochs.hh"
#include "store/history/pin_names.hh"
#include "store/history/time_text.hh"
#include "store/history_reader/fold.hh"
#include "store/history_reader/line.hh"
#include "store/history_reader/whole_number.hh"

namespace vxs::store::reader {
namespace {

/// The newest record after the head, none of which needed a commit: the daemon notes it beside its
/// repository (a clone does not have that). 0: there is none.
Seq noted_after(const Repository& repository, const ObjectId& head) {
  std::ifstream file(repository.path() + "/vxenstored/last-seq");
  std::string commit;
  Seq seq = 0;
  return file >> commit >> seq && commit == head.hex() ? seq : 0;
}

/// The last commit to happen before a time, whatever the clock said to others; null: none.
ReadResult<ObjectId> find_time(const Repository& repository, const ObjectId& newest,
                               std::int64_t time_us) {
  ObjectId found;
  std::int64_t found_us = 0;
  const auto look = [&](const IndexPart& part, std::size_t first, const IdOf& id_of) {
    // Until the clock was set, records may have been stamped with any earlier time: only the
    // committer's, which never falls, tells that nothing before happened later.
    if (!found.is_null() && part.committer_time() < found_us / kSecondUs) return false;
    if (part.earliest_us() > time_us) return true;
    const std::vector<IndexPart::Moment> moments = part.moments();
    for (std::size_t i = first; i < moments.size(); ++i) {
      const std::int64_t when = moments[i].time_us;
      if (when > time_us || (!found.is_null() && when <= found_us)) continue;
      found = id_of(i);
      found_us = when;
    }
    return true;
  };
  const auto done = walk_parts(repository, newest, look);
  return done.map([&] { return found; });
}

/// The oldest commit on the line.
ReadResult<CommitHead> find_oldest(const Repository& repository, const ObjectId& newest) {
  ObjectId oldest;
  const auto look = [&](const IndexPart& part, std::size_t, const IdOf& id_of) {
    if (part.before().is_null()) oldest = id_of(part.size() - 1);
    return true;
  };
  const auto done = walk_parts(repository, newest, look);
  if (!done) return tl::make_unexpected(done.error());
  return read_commit_head(repository, oldest);
}

/// The newest commit of which the Seq is not above this one, that is no split.
ReadResult<ObjectId> find_state(const Repository& repository, const ObjectId& newest, Seq seq) {
  ObjectId found;
  std::optional<CommitHead> behind_gap;  // in which the Seq is
  const auto done = walk_line(
      repository, newest, {.up_to_seq = seq}, [&](const CommitHead& commit, const std::string&) {
        // Of a Seq within a folded commit there is no tree but the one after all of them.
        const bool reached = commit.first_seq <= seq && !commit.split;
        if (reached) found = commit.id;
        if (!reached && commit.gap && commit.gap->first <= seq && seq <= commit.gap->last) {
          behind_gap = commit;
        }
        return !reached;
      });
  if (!done) return tl::make_unexpected(done.error());
  if (behind_gap && !found.is_null()) {
    return not_found(
        fmt::format("cannot read the tree at #{}: the history has a gap from #{} to #{}; run 'vxs "
                    "show {}' for the reason",
                    seq, behind_gap->gap->first, behind_gap->gap->last, behind_gap->seq));
  }
  return found;
}

Moment revision_of_commit(const ObjectId& id) {
  Moment moment;
  moment.kind = Moment::Kind::kCommit;
  moment.commit = id.hex();
  return moment;
}

/// Parses a revision without ancestry suffixes.
ReadResult<Moment> parse_base_revision(const Repository& repository, std::string_view text) {
  // vxs prints commit IDs with this many digits, and one in 110 has no letter.
  constexpr std::size_t kPrintedIdDigits = 10;
  auto moment = parse_moment(text);
  if (!moment && is_pin_name(text)) {
    const auto pin = repository.ref(pin_ref(text));
    if (pin || pin.error().kind != ReadError::Kind::kNotFound) return pin.map(revision_of_commit);
  }
  if (moment && moment->kind == Moment::Kind::kSeq && !text.starts_with('#') &&
      text.size() >= kPrintedIdDigits) {
    const auto id = repository.expand(std::string(text));
    if (id && repository.object(*id, GIT_OBJECT_COMMIT)) return revision_of_commit(*id);
  }
  return moment;
}

/// One ancestry suffix: follow parent number `parent`, `count` times.
struct AncestryStep {
  std::uint32_t parent = 1, count = 1;
};

/// Parses suffixes such as "^^", "~3" or "^2~1". Returns nullopt if they are malformed.
std::optional<std::vector<AncestryStep>> parse_ancestry(std::string_view text) {
  std::vector<AncestryStep> steps;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find_first_of("^~", 1), text.size());
    const auto number = whole_number<std::uint32_t>(end == 1 ? "1" : text.substr(1, end - 1));
    if (!number) return std::nullopt;
    if (*number != 0) {  // ^0 and ~0 are the commit itself
      steps.push_back(text.front() == '^' ? AncestryStep{.parent = *number}
                                          : AncestryStep{.count = *number});
    }
    text.remove_prefix(end);
  }
  return steps;
}

}  // namespace

ReadResult<HistoryCommit> read_commit(const Repository& repository, const ObjectId& id) {
  const auto object = repository.object(id, GIT_OBJECT_COMMIT);
  if (!object) return tl::make_unexpected(object.error());
  return parse_commit(id, *object);
}

std::optional<ObjectId> epoch_end(const Repository& repository, Seq epoch) {
  if (epoch == 0) return std::nullopt;
  const auto end = repository.ref(fmt::format("refs/epochs/{}", epoch));
  // It may have gone a moment ago.
  return end && repository.object(*end, GIT_OBJECT_COMMIT) ? std::optional(*end) : std::nullopt;
}

ReadResult<CommitHead> read_commit_head(const Repository& repository, const ObjectId& id) {
  const auto object = repository.object(id, GIT_OBJECT_COMMIT);
  if (!object) return tl::make_unexpected(object.error());
  auto head = parse_commit_head(id, *object);
  const auto end = head ? epoch_end(repository, head->epoch) : std::nullopt;
  return end ? read_commit_head(repository, *end) : head;
}

ReadResult<ObjectId> resolve_moment(const Repository& repository, const Moment& moment) {
  if (moment.kind == Moment::Kind::kCommit) {
    const auto id = repository.expand(moment.commit);
    if (!id) return id;
    const auto commit = repository.object(*id, GIT_OBJECT_COMMIT);
    if (!commit) return not_found(fmt::format("object {} is not a commit", moment.commit));
    return id;
  }
  const auto head = repository.main_head();
  if (!head || moment.kind == Moment::Kind::kHead) return head;
  if (moment.kind == Moment::Kind::kSeq) {
    const auto newest = read_commit_head(repository, *head);
    if (!newest) return tl::make_unexpected(newest.error());
    const Seq last = std::max(newest->seq, noted_after(repository, *head));
    if (moment.seq > last) {
      return not_found(fmt::format("cannot find #{}: the history ends at #{}", moment.seq, last));
    }
  }
  auto found = moment.kind == Moment::Kind::kTime ? find_time(repository, *head, moment.to_us)
                                                  : find_state(repository, *head, moment.seq);
  if (!found || !found->is_null()) return found;
  const auto oldest = find_oldest(repository, *head);
  if (!oldest) return tl::make_unexpected(oldest.error());
  return not_found(fmt::format("revision is older than the history, which starts with #{} at {}",
                               oldest->seq, format_local_time(oldest->time_us)));
}

ReadResult<Moment> parse_revision(const Repository& repository, std::string_view text) {
  const std::size_t suffix = text.find_first_of("^~", 1);
  auto base = parse_base_revision(repository, text.substr(0, suffix));
  if (!base || suffix == std::string_view::npos) return base;
  const auto steps = parse_ancestry(text.substr(suffix));
  if (!steps) {
    return bad_request(fmt::format("invalid revision '{}': expected a number after ^ or ~", text));
  }
  const auto start = base->kind == Moment::Kind::kSeq ? find_seq(repository, base->seq)
                                                      : resolve_moment(repository, *base);
  if (!start) return tl::make_unexpected(start.error());
  auto commit = read_commit_head(repository, *start);
  for (const auto& [parent, count] : *steps) {
    for (std::uint32_t i = 0; commit && i < count; ++i) {
      const ObjectId next = parent == 1 ? commit->first_parent : commit->second_parent;
      if (parent > 2 || next.is_null()) {
        return not_found(fmt::format("cannot resolve '{}': #{} has no parent{}", text, commit->seq,
                                     parent == 1 ? "" : fmt::format(" number {}", parent)));
      }
      commit = read_commit_head(repository, next);
    }
  }
  return commit.map([](const CommitHead& head) { return revision_of_commit(head.id); });
}

ReadResult<ObjectId> find_seq(const Repository& repository, Seq seq) {
  const auto conflict = repository.ref(fmt::format("refs/conflicts/{}", seq));
  if (conflict || conflict.error().kind != ReadError::Kind::kNotFound) return conflict;
  const auto head = repository.main_head();
  if (!head) return head;
  ObjectId found;
  const auto take_if_it_tells = [&](const CommitHead& commit, const std::string& bytes) {
    const auto parsed = parse_commit(commit.id, bytes);
    if (parsed && (!parsed->fold_range() || find_record(*parsed, seq))) found = commit.id;
  };
  const auto of_main = [&](const CommitHead& commit, const std::string& bytes) {
    const bool holds = commit.first_seq <= seq && seq <= commit.seq && !commit.after;
    if (holds) take_if_it_tells(commit, bytes);
    return !holds && commit.seq >= seq;
  };
  auto done = walk_line(repository, *head, {.up_to_seq = seq}, of_main);
  if (done && found.is_null()) {
    LineQuery later;
    later.wants = {[](const CommitKey& key) { return key.kind == CommitKey::Kind::kLate; }};
    later.after_seq = seq - std::min<Seq>(seq, 1);
    done = walk_line(repository, *head, later, [&](const CommitHead& commit, const auto& bytes) {
      const auto& summary = commit.summary;
      if (summary && summary->first <= seq && seq <= summary->last) take_if_it_tells(commit, bytes);
      return found.is_null();
    });
  }
  if (!done) return tl::make_unexpected(done.error());
  if (found.is_null()) {
    return not_found(
        fmt::format("cannot find a commit for #{}: it is not in the history yet, has expired, or "
                    "did not change any node",
                    seq));
  }
  return found;
}

}  // namespace vxs::store::reader
