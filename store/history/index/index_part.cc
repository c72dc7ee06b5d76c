#include "store/history/index/index_part.hh"

#include <algorithm>
#include <bit>
#include <cassert>
#include <numeric>
#include <utility>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/varint.hh"
#include "store/history/format/subject.hh"
#include "store/journal/format/checkpoint_format.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kMagic = "vxsindx4";
constexpr std::size_t kChecksumOffset = kMagic.size();
constexpr std::size_t kParentOffset = kChecksumOffset + 4;
constexpr std::size_t kIdsChecksumOffset = kParentOffset + ObjectId::kSize;
constexpr std::size_t kFieldsOffset = kIdsChecksumOffset + 4;
/// Sorting the pending keys rewrites all sorted keys, so they are collected up to this size. An
/// idle builder retains an eighth of it.
constexpr std::size_t kMaxPendingBytes = 384U << 10U;
/// The number of keys that a search can skip at once.
constexpr std::size_t kKeysPerBlock = 64;

/// Zigzag encoding, which gives numbers of small magnitude a short varint regardless of sign.
std::uint64_t zigzag_encode(std::int64_t number) noexcept {
  const auto bits = static_cast<std::uint64_t>(number);
  return number < 0 ? ~(bits << 1U) : bits << 1U;
}
std::int64_t zigzag_decode(std::uint64_t number) noexcept {
  return static_cast<std::int64_t>((number & 1U) != 0 ? ~(number >> 1U) : number >> 1U);
}

std::uint64_t encode_delta(std::uint64_t from, std::uint64_t to) noexcept {
  return zigzag_encode(static_cast<std::int64_t>(to - from));
}

void append_field(std::string& out, std::string_view bytes) {
  append_varint(out, bytes.size());
  out += bytes;
}

/// Like append_varint(), for a buffer that is known to have room. Returns the end of the number.
char* put_index_varint(char* out, std::uint64_t value) noexcept {
  for (; value >= 0x80; value >>= 7U) *out++ = static_cast<char>(value | 0x80U);
  *out++ = static_cast<char>(value);
  return out;
}

std::size_t index_varint_size(std::uint64_t value) noexcept {
  return (static_cast<std::size_t>(std::bit_width(value | 1U)) + 6) / 7;
}

/// One entry of IndexBuilder's sorted keys.
struct KeyEntry {
  std::uint64_t shared = 0;
  std::string_view suffix, commits;

  [[nodiscard]] bool read(VarintReader& entries) noexcept {
    return entries.varint(shared) && entries.bytes(suffix) && entries.bytes(commits);
  }
  void append_to(std::string& out) const {
    append_varint(out, shared);
    append_field(out, suffix);
    append_field(out, commits);
  }
};

/// Removes the first number from a list that IndexBuilder has written, and returns it.
std::uint64_t consume_commit(std::string_view& commits) noexcept {
  std::uint64_t number = 0;
  (void)VarintReader(commits).varint(number);
  commits.remove_prefix(index_varint_size(number));
  return number;
}

/// Returns the `blocks` field for the `keys` field.
std::string describe_key_blocks(std::string_view keys) {
  std::string blocks;
  const char* begin = keys.data();
  for (VarintReader entries(keys); !entries.done();) {
    const char* end = begin;
    std::uint64_t min_shared = UINT64_MAX;
    KeyEntry entry;
    for (std::size_t i = 0; i < kKeysPerBlock && entry.read(entries); ++i) {
      min_shared = std::min(min_shared, entry.shared);
      end = entry.commits.data() + entry.commits.size();
    }
    append_varint(blocks, static_cast<std::uint64_t>(end - std::exchange(begin, end)));
    append_varint(blocks, min_shared);
  }
  return blocks;
}

}  // namespace

std::optional<IndexPart> IndexPart::parse(std::string_view bytes,
                                          std::shared_ptr<const void> owner) {
  if (bytes.size() < kFieldsOffset || !bytes.starts_with(kMagic)) return std::nullopt;
  IndexPart part;
  part.owner_ = std::move(owner);
  part.parent_ = ObjectId::from_raw(bytes.substr(kParentOffset, ObjectId::kSize));
  part.ids_checksum_ = be32(bytes, kIdsChecksumOffset);
  VarintReader fields(bytes.substr(kFieldsOffset));
  std::uint64_t time = 0, count = 0, earliest = 0;
  const bool parsed =
      fields.varint(time) && fields.varint(count) && fields.varint(part.newest_seq_) &&
      fields.varint(part.oldest_seq_) && fields.varint(earliest) && fields.bytes(part.stamps_) &&
      fields.bytes(part.keys_) && fields.bytes(part.blocks_) && fields.bytes(part.ids_);
  if (!parsed || count == 0 || part.ids_.size() / ObjectId::kSize != count) return std::nullopt;
  const std::string_view without_ids = bytes.substr(0, bytes.size() - part.ids_.size());
  if (be32(bytes, kChecksumOffset) != crc32c(0, without_ids.substr(kParentOffset)))
    return std::nullopt;
  part.latest_time_ = zigzag_decode(time);
  part.earliest_us_ = zigzag_decode(earliest);
  part.count_ = count;
  return part;
}

bool IndexPart::verify_ids() const noexcept {
  if (!ids_valid_) ids_valid_ = crc32c(0, ids_) == ids_checksum_;
  return *ids_valid_;
}

ObjectId IndexPart::id(std::size_t commit) const noexcept {
  assert(commit < size());
  return ObjectId::from_raw(ids_.substr(commit * ObjectId::kSize, ObjectId::kSize));
}

std::int64_t IndexPart::newest_us() const noexcept {
  VarintReader numbers(stamps_);
  std::uint64_t seq = 0, time = 0;
  return numbers.varint(seq) && numbers.varint(time) ? zigzag_decode(time) : 0;
}

[[gnu::flatten]] std::vector<IndexPart::Stamp> IndexPart::stamps() const {
  std::vector<Stamp> stamps(count_);
  VarintReader numbers(stamps_);
  Stamp newer;
  for (Stamp& stamp : stamps) {
    std::uint64_t seq = 0, time = 0;
    if (!numbers.varint(seq) || !numbers.varint(time)) break;
    stamp.seq = newer.seq + static_cast<std::uint64_t>(zigzag_decode(seq));
    stamp.time_us = static_cast<std::int64_t>(static_cast<std::uint64_t>(newer.time_us) +
                                              static_cast<std::uint64_t>(zigzag_decode(time)));
    newer = stamp;
  }
  return stamps;
}

[[gnu::flatten]] std::size_t IndexPart::count_after(Seq seq) const {
  constexpr std::size_t kSpacing = 256;  // Commits per seek point.
  const auto after = std::ranges::partition_point(
      seek_points_, [&](const SeekPoint& point) { return point.newer_seq > seq; });
  std::size_t commit = static_cast<std::size_t>(after - seek_points_.begin()) * kSpacing;
  auto [numbers, current] = commit == 0 ? SeekPoint{VarintReader(stamps_)} : *(after - 1);
  std::uint64_t step = 0, time = 0;
  while (commit < count_ && numbers.varint(step) && numbers.varint(time)) {
    current += static_cast<std::uint64_t>(zigzag_decode(step));
    if (current <= seq) break;
    if (++commit % kSpacing == 0 && commit / kSpacing > seek_points_.size())
      seek_points_.push_back({numbers, current});
  }
  return commit;
}

// Flattened, because calls to VarintReader would cost more than the decoding.
[[gnu::flatten]] IndexPart::SearchResult IndexPart::find(const KeyPredicate& predicate,
                                                         const KeyPruner& prune) const {
  SearchResult found;
  std::string key;
  // Keys that share more bytes than this with `key` are skipped.
  std::optional<std::size_t> pruned;
  std::string_view unread = keys_;
  VarintReader blocks(blocks_), entries({});
  while (!entries.done() || !unread.empty()) {
    if (entries.done()) {
      std::uint64_t size = 0, min_shared = 0;
      if (!blocks.varint(size) || !blocks.varint(min_shared) || size > unread.size()) break;
      if (!pruned || min_shared <= *pruned) entries = VarintReader(unread.substr(0, size));
      unread.remove_prefix(size);
      continue;
    }
    std::uint64_t shared = 0;
    std::string_view suffix, commits;
    const bool parsed = entries.varint(shared) && entries.bytes(suffix) && entries.bytes(commits);
    if (parsed && pruned && shared > *pruned) continue;
    if (!parsed || shared > key.size() || shared + suffix.size() == 0) break;
    key.resize(shared);
    key += suffix;
    const CommitKey current{static_cast<CommitKey::Kind>(key[0]), std::string_view(key).substr(1)};
    if (prune) pruned = prune(current);
    if (pruned || !predicate(current)) continue;
    const auto number = static_cast<std::uint32_t>(found.keys.size());
    found.keys.push_back(key);
    VarintReader numbers(commits);
    std::uint64_t commit = 0;
    for (std::uint64_t delta = 0; numbers.varint(delta) && delta < count_ - commit;) {
      commit += delta;
      found.matches.push_back({static_cast<std::uint32_t>(commit), number});
    }
  }
  if (found.keys.size() < 2) return found;
  if (found.matches.size() < count_ / 16) {
    std::ranges::stable_sort(found.matches, {}, &SearchResult::Match::commit);
    return found;
  }
  // There are about as many matches as commits, so use a counting sort.
  std::vector<std::size_t> next(count_ + 1);
  for (const SearchResult::Match& match : found.matches) ++next[match.commit + 1];
  std::partial_sum(next.begin(), next.end(), next.begin());
  std::vector<SearchResult::Match> sorted(found.matches.size());
  for (const SearchResult::Match& match : found.matches) sorted[next[match.commit]++] = match;
  found.matches = std::move(sorted);
  return found;
}

bool IndexPart::has_aggregates() const {
  // Keys are sorted by kind, and only two kinds precede the aggregate key, so the scan can stop
  // early. The first key of each kind shares no prefix with the previous key, so only keys without
  // a shared prefix need to be checked.
  VarintReader entries(keys_);
  while (!entries.done()) {
    std::uint64_t shared = 0;
    std::string_view suffix, commits;
    const bool parsed = entries.varint(shared) && entries.bytes(suffix) && entries.bytes(commits);
    if (!parsed || shared + suffix.size() == 0) return false;
    if (shared > 0) continue;
    const auto kind = static_cast<CommitKey::Kind>(suffix[0]);
    if (kind >= CommitKey::Kind::kAggregate) return kind == CommitKey::Kind::kAggregate;
  }
  return false;
}

Result<ChainCommit> IndexBuilder::add(const ObjectId& id, std::string_view text) {
  const auto number = static_cast<std::uint32_t>(commits_.size());
  auto info = read_commit_keys(read_, id, text, [&](const CommitKey& key) {
    pending_.push_back({static_cast<std::uint32_t>(pending_text_.size()),
                        static_cast<std::uint32_t>(1 + key.text.size()), number});
    (pending_text_ += static_cast<char>(key.kind)) += key.text;
  });
  if (!info) {
    while (!pending_.empty() && pending_.back().commit == number) pending_.pop_back();
    return info;
  }
  if (commits_.empty()) first_ = *info;
  if (commits_.size() == 1) oldest_first_ = info->parent == first_.id;
  last_ = *info;
  commits_.push_back({info->id, info->seq, info->time_us});
  // The second condition keeps the total time linear for the large parts that readers build.
  if (pending_bytes() >= kMaxPendingBytes && pending_bytes() >= sorted_keys_.size() / 4)
    sort_keys();
  return info;
}

std::string IndexBuilder::merged_keys() const {
  const auto text_of = [this](const PendingKey& key) {
    return std::string_view(pending_text_.data() + key.offset, key.size);
  };
  // A merge sort needs few comparisons for keys that repeat. It leaves each key's last commit
  // first.
  std::vector<PendingKey> pending(pending_.rbegin(), pending_.rend());
  std::ranges::stable_sort(pending, {}, text_of);

  std::string out, previous_key, commits;
  out.reserve(sorted_keys_.size() + pending_text_.size());
  auto next = pending.cbegin();
  // Appends `key` with its pending commits, if it is the next pending key, and `older_commits`.
  const auto append_key = [&](std::string_view key, std::string_view older_commits) {
    commits.clear();
    std::uint64_t last = 0;
    const auto append_commit_number = [&](std::uint64_t commit) {
      if (commits.empty()) {
        append_varint(commits, commit);
      } else if (commit != last) {
        append_varint(commits, last - commit);
      }
      last = commit;
    };
    for (; next != pending.cend() && text_of(*next) == key; ++next) {
      append_commit_number(next->commit);
    }
    if (!older_commits.empty()) append_commit_number(consume_commit(older_commits));
    commits += older_commits;
    const auto shared =
        static_cast<std::size_t>(std::ranges::mismatch(key, previous_key).in1 - key.begin());
    KeyEntry{shared, key.substr(shared), commits}.append_to(out);
    previous_key = key;
  };

  // Entries that no pending key affects are copied in runs.
  std::string key;
  const char* run_begin = sorted_keys_.data();
  const char* run_end = run_begin;
  VarintReader entries(sorted_keys_);
  for (KeyEntry entry; entry.read(entries);) {
    const char* const entry_end = entry.commits.data() + entry.commits.size();
    // The next pending key is greater than `key`, so it is greater than this entry too if the entry
    // shares more with `key` than the pending key does.
    const std::string_view limit = next != pending.cend() ? text_of(*next) : std::string_view();
    const bool is_affected = next != pending.cend() && entry.shared <= limit.size() &&
                             limit.starts_with(std::string_view(key).substr(0, entry.shared)) &&
                             limit.substr(entry.shared) <= entry.suffix;
    if (is_affected) previous_key = key;
    key.resize(entry.shared);
    key += entry.suffix;
    if (is_affected) {
      out.append(run_begin, run_end);
      run_begin = entry_end;
      while (next != pending.cend() && text_of(*next) < key) append_key(text_of(*next), {});
      append_key(key, entry.commits);
    }
    run_end = entry_end;
  }
  out.append(run_begin, run_end);
  previous_key = key;
  while (next != pending.cend()) append_key(text_of(*next), {});
  return out;
}

void IndexBuilder::sort_keys() {
  if (pending_.empty()) return;
  sorted_keys_ = merged_keys();
  sorted_keys_.shrink_to_fit();
  pending_.clear();
  pending_text_.clear();
}

std::string IndexBuilder::encode() const {
  const std::size_t count = commits_.size();
  const bool is_reversed = oldest_first_;
  const auto position = [&](std::size_t i) { return is_reversed ? count - 1 - i : i; };

  std::string stamps, ids;
  ids.reserve(count * ObjectId::kSize);
  Commit newer;
  for (std::size_t i = 0; i < count; ++i) {
    const Commit& commit = commits_[position(i)];
    append_varint(stamps, encode_delta(newer.seq, commit.seq));
    append_varint(stamps, encode_delta(static_cast<std::uint64_t>(newer.time_us),
                                       static_cast<std::uint64_t>(commit.time_us)));
    ids += commit.id.raw();
    newer = commit;
  }

  // The file numbers the commits from the newest and lists them in ascending order.
  const std::string merged = pending_.empty() ? std::string() : merged_keys();
  const std::string_view sorted = pending_.empty() ? sorted_keys_ : merged;
  std::string keys;
  std::size_t used = 0;
  std::vector<std::uint64_t> steps;
  const char* entry_begin = sorted.data();
  VarintReader entries(sorted);
  for (KeyEntry entry; entry.read(entries);) {
    const std::string_view name(entry_begin, entry.suffix.data() + entry.suffix.size());
    entry_begin = entry.commits.data() + entry.commits.size();
    std::uint64_t first = consume_commit(entry.commits);
    steps.clear();
    for (auto rest = entry.commits; !is_reversed && !rest.empty();) {
      first -= steps.emplace_back(consume_commit(rest));
    }
    first = position(first);
    constexpr std::size_t kTwoVarints = 20;
    const std::size_t needed = used + name.size() + kTwoVarints + entry.commits.size();
    if (needed > keys.size()) keys.resize(std::max(needed, sorted.size()) + sorted.size() / 8);
    char* end = std::ranges::copy(name, keys.data() + used).out;
    end = put_index_varint(end, index_varint_size(first) + entry.commits.size());
    end = put_index_varint(end, first);
    if (is_reversed) end = std::ranges::copy(entry.commits, end).out;
    for (auto step = steps.rbegin(); step != steps.rend(); ++step)
      end = put_index_varint(end, *step);
    used = static_cast<std::size_t>(end - keys.data());
  }
  keys.resize(used);
  std::string blocks = describe_key_blocks(keys);

  std::string out(kParentOffset, '\0');
  out.reserve(stamps.size() + keys.size() + blocks.size() + ids.size() + 200);
  out += oldest().parent.raw();
  append_be32(out, crc32c(0, ids));
  append_varint(out, zigzag_encode(newest().latest_time));
  append_varint(out, count);
  append_varint(out, newest().seq);
  append_varint(out, oldest().seq);
  append_varint(out, zigzag_encode(std::ranges::min(commits_, {}, &Commit::time_us).time_us));
  for (const std::string* const field : {&stamps, &keys, &blocks, &ids}) append_field(out, *field);
  const std::string_view without_ids = std::string_view(out).substr(0, out.size() - ids.size());
  std::string checksum;
  append_be32(checksum, crc32c(0, without_ids.substr(kParentOffset)));
  out.replace(0, kParentOffset, std::string(kMagic) + checksum);
  return out;
}

void IndexBuilder::shrink() {
  // Copying the large buffers in every idle period would cost more than their untouched capacity.
  if (pending_bytes() >= kMaxPendingBytes / 8) sort_keys();
  pending_.shrink_to_fit();
  pending_text_.shrink_to_fit();
}

void IndexBuilder::clear() {
  // Swap, because assigning {} would not free the containers' memory.
  decltype(commits_)().swap(commits_);
  oldest_first_ = false;
  decltype(pending_)().swap(pending_);
  std::string().swap(pending_text_);
  std::string().swap(sorted_keys_);
}

}  // namespace vxs::store
