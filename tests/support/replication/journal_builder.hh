// Writes minimal journal files with only the parts that UploadPlanner reads: headers, frames and
// published lengths. The frames have no checksums, so the daemon could not recover from these
// files.
#pragma once

#include <bit>
#include <string>
#include <string_view>

#include "store/base/bytes.hh"
#include "store/base/env.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::test {

class JournalBuilder {
 public:
  JournalBuilder(Env& env, std::string directory) : env_(env), directory_(std::move(directory)) {}

  // Starts the segment that receives subsequent records. `first_seq` is the sequence number of its
  // first record, and `nonce` must be unique among segments.
  void begin_segment(std::uint64_t number, std::uint64_t nonce, Seq first_seq = 1) {
    path_ = directory_ + "/" + store::segment_name(number);
    store::SegmentIdentity identity;
    identity.number = number;
    identity.nonce = nonce;
    std::string header(store::kSegmentHeaderBytes, '\0');
    const std::string block = store::encode_identity(identity);
    header.replace(0, block.size(), block);
    const std::string opening = store::encode_opening(
        {.first_seq = first_seq, .continues_from = first_seq - 1}, identity.seed());
    header.replace(store::kOpeningOffset, opening.size(), opening);
    write(path_, 0, header);
    end_ = header.size();
  }
  void append(Seq seq, std::string_view payload) {
    std::string frame(store::frame_bytes(payload.size()), '\0');
    store::put_frame_header(frame.data(), seq, 1, 0, payload.size());
    payload.copy(frame.data() + store::kFrameHeaderBytes, payload.size());
    write(path_, end_, frame);
    end_ += frame.size();
    std::string published(8, '\0');
    store_integer(published.data(), end_, std::endian::little);
    write(path_, store::kPublishedOffset, published);
  }
  void checkpoint(Seq seq, std::uint32_t identity, std::string_view state) {
    std::string file(store::kIdentityBytes, '\0');
    file += state;
    store_integer(file.data() + 252, identity, std::endian::little);
    const std::string path = directory_ + "/" + store::checkpoint_name(seq);
    if (env_.exists(path)) (void)env_.remove_file(path);
    write(path, 0, file);
  }
  void remove(const std::string& name) { (void)env_.remove_file(directory_ + "/" + name); }

 private:
  void write(const std::string& path, std::uint64_t offset, std::string_view bytes) {
    auto file = env_.exists(path) ? env_.open_file(path, true) : env_.create_file(path);
    (void)(*file)->write_at(offset, bytes);
  }

  Env& env_;
  const std::string directory_;
  std::string path_;
  std::uint64_t end_ = 0;
};

}  // namespace vxs::test
