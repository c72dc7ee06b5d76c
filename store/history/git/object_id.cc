#include "store/history/git/object_id.hh"

// Use OpenSSL's deprecated low-level SHA-1 functions. Unlike the EVP interface, they load no
// configuration or provider, which a confined process cannot do.
#define OPENSSL_SUPPRESS_DEPRECATED
#include <git2/odb.h>
#include <openssl/sha.h>

#include <charconv>

namespace vxs::store {
namespace {

constexpr std::string_view kHexDigits = "0123456789abcdef";

/// Returns -1 if `digit` is not a hexadecimal digit. Uses a table because a branch between digits
/// and letters would be unpredictable.
int hex_value(char digit) noexcept {
  static constexpr auto kValues = [] {
    std::array<std::int16_t, 256> values{};
    values.fill(-1);
    std::int16_t next = 0;
    for (const char c : std::string_view("0123456789abcdef"))
      values[static_cast<unsigned char>(c)] = next++;
    return values;
  }();
  return kValues[static_cast<unsigned char>(digit)];
}

std::string_view type_name(ObjectType type) noexcept {
  switch (type) {
    case ObjectType::kCommit:
      return "commit ";
    case ObjectType::kTree:
      return "tree ";
    case ObjectType::kBlob:
      break;
  }
  return "blob ";
}

}  // namespace

void append_hex(std::string& out, unsigned char byte) {
  out += kHexDigits[byte >> 4U];
  out += kHexDigits[byte & 0xFU];
}

void ObjectId::append_hex(std::string& out) const {
  std::array<char, 2 * kSize> text{};
  for (std::size_t i = 0; i < kSize; ++i) {
    text[2 * i] = kHexDigits[bytes[i] >> 4U];
    text[2 * i + 1] = kHexDigits[bytes[i] & 0xFU];
  }
  out.append(text.data(), text.size());
}

std::string ObjectId::hex() const {
  std::string out;
  out.reserve(2 * bytes.size());
  append_hex(out);
  return out;
}

std::optional<ObjectId> ObjectId::from_hex(std::string_view text) {
  ObjectId id;
  if (text.size() != 2 * id.bytes.size()) return std::nullopt;
  for (std::size_t i = 0; i < id.bytes.size(); ++i) {
    const int high = hex_value(text[2 * i]);
    const int low = hex_value(text[2 * i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    id.bytes[i] = static_cast<unsigned char>(high * 16 + low);
  }
  return id;
}

/// The largest blob that fits into one SHA-1 block together with its header ("blob 47" and a NUL),
/// the padding bit and the length. The known collision attacks (SHAttered, Shambles) need at least
/// two blocks.
constexpr std::size_t kMaxSingleBlockBlob = 47;

struct ObjectHasher::Impl {
  SHA_CTX context{};

  ObjectId hash(ObjectType type, std::string_view data) {
    std::array<char, 32> header{};
    const std::string_view name = type_name(type);
    name.copy(header.data(), name.size());
    const auto [end, error] =
        std::to_chars(header.data() + name.size(), header.data() + header.size() - 1, data.size());
    static_cast<void>(error);  // 32 bytes are enough for any size
    const auto length = static_cast<std::size_t>(end - header.data()) + 1;  // including the NUL
    SHA1_Init(&context);
    SHA1_Update(&context, header.data(), length);
    SHA1_Update(&context, data.data(), data.size());
    return finish();
  }
  ObjectId finish() {
    ObjectId id;
    SHA1_Final(id.bytes.data(), &context);
    return id;
  }
};

ObjectHasher::ObjectHasher() : impl_(std::make_unique<Impl>()) {}
ObjectHasher::~ObjectHasher() = default;

ObjectId ObjectHasher::hash(ObjectType type, std::string_view data) {
  return impl_->hash(type, data);
}

std::optional<ObjectId> ObjectHasher::hash_guest_blob(std::string_view data) const {
  git_oid oid;
  if (simulated_collision_ == data) return std::nullopt;
  // Collision detection is ten times slower, so skip it for short values, which are the common
  // case.
  if (data.size() <= kMaxSingleBlockBlob) return impl_->hash(ObjectType::kBlob, data);
  if (git_odb_hash(&oid, data.data(), data.size(), GIT_OBJECT_BLOB) != 0) return std::nullopt;
  ObjectId id;
  std::memcpy(id.bytes.data(), oid.id, id.bytes.size());
  return id;
}

ObjectId ObjectHasher::digest(std::string_view data) {
  begin_digest();
  add_to_digest(data);
  return end_digest();
}

void ObjectHasher::begin_digest() { SHA1_Init(&impl_->context); }

void ObjectHasher::add_to_digest(std::string_view data) {
  SHA1_Update(&impl_->context, data.data(), data.size());
}

ObjectId ObjectHasher::end_digest() { return impl_->finish(); }

}  // namespace vxs::store
