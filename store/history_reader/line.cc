#include "store/history_reader/line.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <unordered_set>
#include <utility>

#include "store/history/commit_message.hh"
#include "store/history/history_epochs.hh"
#include "store/history/time_text.hh"
#include "store/history_reader/main_line.hh"

namespace vxs::store::reader {
namespace {

using Part = std::shared_ptr<const IndexPart>;

// Parts that are made here: small ones first, since a question may be about the newest commits.
constexpr std::size_t kFirstPart = 64;
constexpr std::size_t kLargestPart = 4096;

std::string folder_of(const Repository& repository) {
  return repository.path() + '/' + std::string(kIndexFolder);
}

/// The bytes of a file, where it can be read. It is never changed, only removed. To copy many would
/// cost more than to look into them.
std::shared_ptr<const std::string_view> map_file(const std::string& path) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return nullptr;
  struct stat info {};
  void* bytes = MAP_FAILED;
  if (::fstat(file, &info) == 0 && info.st_size > 0) {
    bytes = ::mmap(nullptr, static_cast<std::size_t>(info.st_size), PROT_READ, MAP_SHARED, file, 0);
  }
  ::close(file);
  if (bytes == MAP_FAILED) return nullptr;
  const auto unmap = [](const std::string_view* all) {
    ::munmap(const_cast<char*>(all->data()), all->size());
    delete all;  // NOLINT(cppcoreguidelines-owning-memory)
  };
  return {
      new std::string_view(static_cast<const char*>(bytes), static_cast<std::size_t>(info.st_size)),
      unmap};
}

/// The part that ends with a commit, if it was made, or there is a good file.
Part find_part(const Repository& repository, const ObjectId& newest) {
  const auto known = repository.parts().find(newest);
  if (known != repository.parts().end()) return known->second;
  const auto bytes = map_file(folder_of(repository) + '/' + newest.hex());
  auto part = bytes ? IndexPart::parse(*bytes, bytes) : std::nullopt;
  if (!part) return nullptr;
  return repository.parts()[newest] = std::make_shared<const IndexPart>(*std::move(part));
}

ReadObject reader_of(const Repository& repository) {
  return [&repository](const ObjectId& id, ObjectType type, std::string& out) {
    auto object = repository.object(id, static_cast<git_object_t>(type));
    if (!object) return HistoryResult<void>(store::damaged(object.error().message));
    out = *std::move(object);
    return HistoryResult<void>{};
  };
}

/// Makes the part that ends with a commit, of `most` commits at most.
ReadResult<Part> make_part(const Repository& repository, const ObjectId& newest, std::size_t most) {
  IndexBuilder builder(reader_of(repository));
  ObjectId id = newest;
  while (builder.size() < most && !id.is_null()) {
    const auto text = repository.object(id, GIT_OBJECT_COMMIT);
    // What can be read comes first.
    if (!text && builder.size() > 0) break;
    if (!text) return tl::make_unexpected(text.error());
    if (builder.size() > 0 && number_trailer(*text, "Previous-Epoch") != 0) break;
    const auto added = builder.add(id, *text);
    if (!added && builder.size() > 0) break;
    if (!added) return unreadable(added.error().message);
    id = added->parent;
    if (find_part(repository, id)) break;
  }
  auto part = IndexPart::parse(builder.encode());
  return repository.parts()[newest] = std::make_shared<const IndexPart>(*std::move(part));
}

/// The ids of a part, which are looked at only where they are needed, because they are most of it.
class Ids {
 public:
  Ids(const Repository& repository, const ObjectId& newest, Part part)
      : repository_(repository), newest_(newest), part_(std::move(part)) {}

  ObjectId of(std::size_t commit) {
    if (!std::exchange(is_checked_, true)) check();
    return part_ && commit < part_->size() ? part_->id(commit) : ObjectId{};
  }

 private:
  void check() {
    if (part_->has_good_ids()) return;
    // The rest of it is right, so that another one has the same commits.
    const std::size_t size = part_->size();
    repository_.parts().erase(newest_);
    part_ = make_part(repository_, newest_, size).value_or(nullptr);
  }

  const Repository& repository_;
  ObjectId newest_;
  Part part_;
  bool is_checked_ = false;
};

struct Place {
  Part part;
  ObjectId newest;  // of the part
  std::size_t first = 0;
};

/// Where a commit is within a part that main leads to; no part if it is in none.
ReadResult<Place> find_place(const Repository& repository, const ObjectId& id) {
  Place place;
  const auto main = repository.main_head();
  if (!main || *main == id || ::access(folder_of(repository).c_str(), F_OK) != 0) return place;
  const auto commit = read_commit_head(repository, id);
  if (!commit) return tl::make_unexpected(commit.error());
  const auto look = [&](const IndexPart& part, std::size_t, const IdOf& id_of) {
    if (part.oldest_seq() > commit->seq) return true;
    // Most commits have one record, so the search goes outwards from where it would be then.
    const Seq later = part.newest_seq() - std::min(part.newest_seq(), commit->seq);
    const std::size_t guess = std::min<Seq>(later, part.size() - 1);
    for (std::size_t step = 0; step < 2 * part.size(); ++step) {
      const std::size_t i = step % 2 == 0 ? guess + step / 2 : guess - 1 - step / 2;  // may wrap
      if (i >= part.size() || id_of(i) != commit->id) continue;
      place = {repository.parts().at(id_of(0)), id_of(0), i};
      return false;
    }
    return part.newest_seq() >= commit->seq;
  };
  const auto done = walk_parts(repository, *main, look);
  if (!done) return tl::make_unexpected(done.error());
  return place;
}

/// Whether all commits of the part are later than what is asked for, but perhaps the oldest: its
/// first record came after the commit before it, which is in the next part.
bool is_late(const IndexPart& part, const LineQuery& query) {
  const bool is_behind = (query.up_to_seq && part.oldest_seq() > *query.up_to_seq) ||
                         (query.until_us && part.earliest_us() > *query.until_us);
  return is_behind && !(query.with_summaries && part.has_summaries());
}

/// The commits of a part that are to be read.
class Choice {
 public:
  Choice(const IndexPart& part, std::size_t first, const LineQuery& query)
      : part_(part), query_(query), first_(first) {
    const bool is_cut = query.up_to_seq && part.newest_seq() > *query.up_to_seq;
    if (is_cut || query.until_us || query.skim) {
      moments_ = part.moments();
      const auto is_summary = [](const CommitKey& key) {
        return key.kind == CommitKey::Kind::kLate;
      };
      const auto late = query.with_summaries ? part.find(is_summary) : IndexPart::Found{};
      for (const auto& place : late.places) summaries_.insert(place.commit);
      while (summaries_.empty() && is_behind(first_)) ++first_;
    }
    if (query.wants.empty() && !query.skim) return;
    found_ = part.find([&](const CommitKey& key) {
      if (query.skim && key.kind != CommitKey::Kind::kValue) return true;
      return std::ranges::any_of(query.wants,
                                 [&](const KeyTest& is_wanted) { return is_wanted(key); });
    });
  }

  /// Calls read(id) until it returns false. Returns what it returned last.
  template <typename Read>
  bool each(const IdOf& id_of, Read&& read) {
    if (!found_) {
      for (std::size_t i = first_; i < part_.size(); ++i) {
        if (!is_behind(i) && !read(id_of(i))) return false;
      }
      return true;
    }
    const auto& places = found_->places;
    for (auto at = places.begin(); at != places.end();) {
      const std::size_t commit = at->commit;
      const auto begin = at;
      while (at != places.end() && at->commit == commit) ++at;
      if (commit < first_ || is_behind(commit)) continue;
      const bool is_wanted = std::ranges::all_of(query_.wants, [&](const KeyTest& wants) {
        return std::any_of(begin, at, [&](const auto& place) { return wants(found_->key(place)); });
      });
      if (!is_wanted || is_skimmed(commit, id_of, {begin, at})) continue;
      if (!read(id_of(commit))) return false;
    }
    return true;
  }

 private:
  bool is_skimmed(std::size_t commit, const IdOf& id_of,
                  std::span<const IndexPart::Found::Place> places) {
    if (!query_.skim || commit + 1 >= moments_.size()) return false;
    const auto [seq, time_us] = moments_[commit];
    const bool is_in_range = seq > query_.after_seq && seq <= query_.up_to_seq.value_or(seq) &&
                             time_us >= query_.since_us.value_or(time_us) &&
                             time_us <= query_.until_us.value_or(time_us);
    if (!is_in_range || seq != moments_[commit + 1].seq + 1) return false;
    keys_.clear();
    for (const auto& place : places) keys_.push_back(found_->key(place));
    return query_.skim({id_of(commit), time_us, keys_});
  }

  /// Whether all of its records came later than what is asked for: they came after the commit
  /// before it. Of the oldest one that is not known here.
  [[nodiscard]] bool is_behind(std::size_t commit) const {
    if (moments_.empty() || commit + 1 >= moments_.size() || summaries_.contains(commit)) {
      return false;
    }
    const IndexPart::Moment& before = moments_[commit + 1];
    if (query_.up_to_seq && before.seq > *query_.up_to_seq) return true;
    return query_.until_us && before.time_us > *query_.until_us &&
           moments_[commit].time_us > *query_.until_us;
  }

  const IndexPart& part_;
  const LineQuery& query_;
  std::size_t first_;
  std::optional<IndexPart::Found> found_;   // nothing: all of them
  std::vector<IndexPart::Moment> moments_;  // empty: nothing is behind
  std::unordered_set<std::size_t> summaries_;
  std::vector<CommitKey> keys_;  // of is_skimmed()
};

}  // namespace

ReadResult<void> walk_parts(
    const Repository& repository, const ObjectId& newest,
    const std::function<bool(const IndexPart& part, std::size_t first, const IdOf& id_of)>& visit) {
  std::unordered_set<ObjectId, ObjectIdHash> seen;  // a file may say anything
  std::size_t most = kFirstPart;
  for (ObjectId id = newest; !id.is_null();) {
    if (!seen.insert(id).second)
      return unreadable("cannot read the history index: it contains a cycle; remove " +
                        folder_of(repository));
    Place place{find_part(repository, id), id, 0};
    Seq epoch = place.part ? place.part->epoch() : 0;
    if (!place.part) {
      const auto text = repository.object(id, GIT_OBJECT_COMMIT);
      if (!text) return tl::make_unexpected(text.error());
      epoch = number_trailer(*text, "Previous-Epoch");
    }
    if (epoch != 0) {
      const auto end = repository.ref(epoch_ref(epoch));
      if (end && (find_part(repository, *end) || epoch_end(repository, epoch))) {
        id = *end;
        continue;
      }
    }
    if (!place.part && id == newest) {
      auto found = find_place(repository, id);
      if (!found) return tl::make_unexpected(found.error());
      if (found->part) place = *std::move(found);
    }
    if (!place.part) {
      auto made = make_part(repository, id, most);
      if (!made) return tl::make_unexpected(made.error());
      place.part = *std::move(made);
      most = std::min(2 * most, kLargestPart);
    }
    const auto ids = std::make_shared<Ids>(repository, place.newest, place.part);
    const IdOf id_of = [ids](std::size_t commit) { return ids->of(commit); };
    if (!visit(*place.part, place.first, id_of)) return {};
    id = place.part->before();
  }
  return {};
}

ReadResult<void> walk_line(
    const Repository& repository, const ObjectId& newest, const LineQuery& query,
    const std::function<bool(const CommitHead& commit, const std::string& bytes)>& visit) {
  // Committer times never go backwards, so that nothing before the first that is too old is newer.
  const auto is_before = [&](Seq seq, std::int64_t committer_time) {
    return (query.after_seq != 0 && seq <= query.after_seq) ||
           (query.since_us && committer_time < *query.since_us / kSecondUs);
  };
  ReadResult<void> read;
  const auto look_at = [&](const ObjectId& id) {
    const auto bytes = repository.object(id, GIT_OBJECT_COMMIT);
    const auto head = bytes ? parse_commit_head(id, *bytes) : tl::make_unexpected(bytes.error());
    if (!head) {
      read = tl::make_unexpected(head.error());
      return false;
    }
    if (is_before(head->seq, head->committer_time)) return false;
    const bool is_late = (query.up_to_seq && head->first_seq > *query.up_to_seq) ||
                         (query.until_us && !head->folded && head->time_us > *query.until_us);
    return (is_late && !head->summary && !head->gap) || visit(*head, *bytes);
  };
  std::function<bool()> look_at_oldest;  // of a part that is late; empty: that is late, too
  const auto look = [&](const IndexPart& part, std::size_t first, const IdOf& id_of) {
    if (is_late(part, query)) {
      look_at_oldest = [&look_at, id_of, oldest = part.size() - 1] {
        return look_at(id_of(oldest));
      };
      return true;
    }
    if (look_at_oldest && !std::exchange(look_at_oldest, {})()) return false;
    if (is_before(part.newest_seq(), part.committer_time())) return false;
    return Choice(part, first, query).each(id_of, look_at);
  };
  const auto done = walk_parts(repository, newest, look);
  if (done && look_at_oldest) (void)look_at_oldest();
  return done ? read : done;
}

}  // namespace vxs::store::reader
