#include "store/history/index/index_part.hh"

#include <algorithm>
#include <cassert>
#include <numeric>
#include <span>
#include <utility>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/varint.hh"
#include "store/history/format/subject.hh"
#include "store/journal/format/checkpoint_format.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kMagic = "vxsindx1";
constexpr std::size_t kChecksumOffset = kMagic.size();
constexpr std::size_t kParentOffset = kChecksumOffset + 4;
constexpr std::size_t kIdsChecksumOffset = kParentOffset + ObjectId::kSize;
constexpr std::size_t kFieldsOffset = kIdsChecksumOffset + 4;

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
  const bool parsed = fields.varint(part.epoch_) && fields.varint(time) && fields.varint(count) &&
                      fields.varint(part.newest_seq_) && fields.varint(part.oldest_seq_) &&
                      fields.varint(earliest) && fields.bytes(part.stamps_) &&
                      fields.bytes(part.keys_) && fields.bytes(part.ids_);
  if (!parsed || count == 0 || part.ids_.size() / ObjectId::kSize != count) return std::nullopt;
  const std::string_view without_ids = bytes.substr(0, bytes.size() - part.ids_.size());
  if (be32(bytes, kChecksumOffset) != crc32c(0, without_ids.substr(kParentOffset)))
    return std::nullopt;
  part.committer_time_ = zigzag_decode(time);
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

std::vector<IndexPart::Stamp> IndexPart::stamps() const {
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

IndexPart::SearchResult IndexPart::find(const KeyPredicate& predicate,
                                        const KeyPruner& prune) const {
  SearchResult found;
  std::string key;
  std::optional<std::size_t>
      pruned;  // Keys that share more bytes than this with `key` are skipped.
  VarintReader entries(keys_);
  while (!entries.done()) {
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
  constexpr std::size_t kKeyOverhead = 100;  // per-key memory use, excluding the text
  const auto number = static_cast<std::uint32_t>(commits_.size());
  auto info = read_commit_keys(read_, id, text, [&](const CommitKey& key) {
    key_.assign(1, static_cast<char>(key.kind)).append(key.text);
    if (key.kind == CommitKey::Kind::kValue && key.text != kEllipsis) {
      values_.push_back({static_cast<std::uint32_t>(value_text_.size()),
                         static_cast<std::uint32_t>(key_.size()), number});
      value_text_ += key_;
      bytes_ += sizeof(Value) + key_.size();
      return;
    }
    auto found = keys_.find(key_);
    if (found == keys_.end()) {
      found = keys_.try_emplace(key_).first;
      bytes_ += kKeyOverhead + key_.size();
    }
    if (!found->second.empty() && found->second.back() == number) return;
    found->second.push_back(number);
    bytes_ += sizeof number;
  });
  if (!info) {
    for (auto& [key, commits] : keys_) {
      if (!commits.empty() && commits.back() == number) commits.pop_back();
    }
    while (!values_.empty() && values_.back().commit == number) values_.pop_back();
    return info;
  }
  if (commits_.empty()) first_ = *info;
  if (commits_.size() == 1) oldest_first_ = info->parent == first_.id;
  last_ = *info;
  commits_.push_back({info->id, info->seq, info->time_us});
  bytes_ += sizeof *info;
  return info;
}

std::string IndexBuilder::encode() const {
  const std::size_t count = commits_.size();
  const bool is_reversed = oldest_first_;
  const auto position = [&](std::size_t i) { return is_reversed ? count - 1 - i : i; };

  std::string stamps, ids;
  Commit newer;
  for (std::size_t i = 0; i < count; ++i) {
    const Commit& commit = commits_[position(i)];
    append_varint(stamps, encode_delta(newer.seq, commit.seq));
    append_varint(stamps, encode_delta(static_cast<std::uint64_t>(newer.time_us),
                                       static_cast<std::uint64_t>(commit.time_us)));
    ids += commit.id.raw();
    newer = commit;
  }

  std::vector<std::pair<std::string_view, std::span<const std::uint32_t>>> sorted;
  sorted.reserve(keys_.size() + values_.size());
  for (const auto& [key, commits] : keys_) {
    if (!commits.empty()) sorted.emplace_back(key, commits);
  }
  std::vector<Value> values = values_;
  std::ranges::stable_sort(values, {}, [this](const Value& value) { return key_text(value); });
  std::vector<std::uint32_t> numbers(values.size());
  for (std::size_t i = 0; i < values.size();) {
    const std::string_view text = key_text(values[i]);
    const std::size_t begin = i;
    std::size_t end = i;
    for (; i < values.size() && key_text(values[i]) == text; ++i) {
      if (end == begin || numbers[end - 1] != values[i].commit) numbers[end++] = values[i].commit;
    }
    sorted.emplace_back(text, std::span(numbers).subspan(begin, end - begin));
  }
  std::ranges::sort(sorted, {}, [](const auto& entry) { return entry.first; });
  std::string keys, commits;
  std::string_view previous_key;
  for (const auto& [key, key_commits] : sorted) {
    const auto shared =
        static_cast<std::size_t>(std::ranges::mismatch(key, previous_key).in1 - key.begin());
    append_varint(keys, shared);
    append_field(keys, key.substr(shared));
    previous_key = key;
    commits.clear();
    std::size_t last = 0;
    for (std::size_t i = 0; i < key_commits.size(); ++i) {
      const std::size_t commit =
          position(key_commits[is_reversed ? key_commits.size() - 1 - i : i]);
      append_varint(commits, commit - std::exchange(last, commit));
    }
    append_field(keys, commits);
  }

  std::string out(kParentOffset, '\0');
  out.reserve(stamps.size() + keys.size() + ids.size() + 200);
  out += oldest().parent.raw();
  append_be32(out, crc32c(0, ids));
  append_varint(out, newest().epoch);
  append_varint(out, zigzag_encode(newest().committer_time));
  append_varint(out, count);
  append_varint(out, newest().seq);
  append_varint(out, oldest().seq);
  append_varint(out, zigzag_encode(std::ranges::min(commits_, {}, &Commit::time_us).time_us));
  for (const std::string* const field : {&stamps, &keys, &ids}) append_field(out, *field);
  const std::string_view without_ids = std::string_view(out).substr(0, out.size() - ids.size());
  std::string checksum;
  append_be32(checksum, crc32c(0, without_ids.substr(kParentOffset)));
  out.replace(0, kParentOffset, std::string(kMagic) + checksum);
  return out;
}

void IndexBuilder::shrink() {
  commits_.shrink_to_fit();
  values_.shrink_to_fit();
  value_text_.shrink_to_fit();
  for (auto& [key, commits] : keys_) commits.shrink_to_fit();
}

void IndexBuilder::clear() {
  // Swap, because assigning {} would not free the containers' memory.
  decltype(commits_)().swap(commits_);
  oldest_first_ = false;
  decltype(keys_)().swap(keys_);
  decltype(values_)().swap(values_);
  std::string().swap(value_text_);
  bytes_ = 0;
}

}  // namespace vxs::store
