#include "daemon/session/session_slot.hh"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <cstring>

#include "store/base/crash_point.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using session_layout::kControlSize;
using session_layout::kInlineInputSize;
using session_layout::kInlineLogSize;
using session_layout::kInlineOffset;
using session_layout::kInlineOutputSize;
using session_layout::kInputSize;
using session_layout::kPage;
using session_layout::PositionSet;
using session_layout::store_word;

/// Bytes per recv() call. Limits the time that a flooding client takes in one loop iteration.
constexpr std::size_t kReceiveSize = 8192;
/// The initial peek offset of a socket, and the threshold below which it is reset, well before it
/// can reach zero.
constexpr int kInitialPeekOffset = 0x7FFFFFFF;
constexpr std::uint64_t kPeekOffsetResetThreshold = 0x40000000;
/// Bytes of each region that a closed slot retains for the next connection.
constexpr std::uint64_t kWarmBytes = kReceiveSize;

/// Returns the free space at the end of the inline buffer. REQUIRES: the input is inline.
std::uint64_t inline_input_space(const session_layout::Control& control) noexcept {
  return kInlineInputSize - (control.in_end - control.in_origin - kInlineOffset);
}

/// Like recv(). Sets `sender` if the data carries the pid of its sender.
ssize_t receive_with_sender(int fd, iovec buffer, std::int32_t& sender) {
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(ucred))> control{};
  msghdr message{};
  message.msg_iov = &buffer;
  message.msg_iovlen = 1;
  message.msg_control = control.data();
  message.msg_controllen = control.size();
  const ssize_t count = ::recvmsg(fd, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  const cmsghdr* const part = count >= 0 ? CMSG_FIRSTHDR(&message) : nullptr;
  if (part == nullptr) return count;
  if (part->cmsg_type == SCM_CREDENTIALS) {
    ucred credentials{};
    std::memcpy(&credentials, CMSG_DATA(part), sizeof credentials);
    sender = credentials.pid;
  } else if (part->cmsg_type == SCM_RIGHTS) {  // recv() would have discarded the descriptors.
    for (std::size_t at = 0; CMSG_LEN(at + sizeof(int)) <= part->cmsg_len; at += sizeof(int)) {
      int passed = -1;
      std::memcpy(&passed, CMSG_DATA(part) + at, sizeof passed);
      ::close(passed);
    }
  }
  return count;
}

}  // namespace

SessionSlot::SessionSlot(SessionRegion::Pool& pool, const session_layout::Geometry& geometry,
                         std::uint32_t index) noexcept
    : block_(pool.file.at(geometry.block(index))),
      control_(reinterpret_cast<session_layout::Control*>(block_)),
      output_({block_ + kControlSize + kInlineInputSize, kInlineOutputSize}, pool,
              geometry.output(index), geometry.output_limit, *control_,
              {&PositionSet::out_begin, &PositionSet::out_end, &PositionSet::out_origin,
               &session_layout::Control::out_sent}),
      log_({block_ + kControlSize + kInlineInputSize + kInlineOutputSize, kInlineLogSize}, pool,
           geometry.log(index), geometry.log_limit, *control_,
           {&PositionSet::log_begin, &PositionSet::log_end, &PositionSet::log_origin, nullptr}),
      input_region_(pool, geometry.input(index), session_layout::round_up(kInputSize, kPage)),
      index_(index) {}

void SessionSlot::initialize() noexcept {
  *control_ = session_layout::Control{};
  control_->in_origin -= kInlineOffset;
  init_send_header();
  attached_ = false;
}

bool SessionSlot::restore() noexcept {
  session_layout::Control& control = *control_;
  const bool is_socket = kind() == SessionKind::kSocket;
  if (is_socket && control.send_start == control.out_sent) {
    store_word(control.out_sent, control.out_sent + control.send.msg_len);
  }
  init_send_header();
  // The result of one receive() may follow the recorded input; see attach().
  const std::uint64_t input_size =
      control.in_end - control.in_origin + (is_socket ? kReceiveSize : 0);
  return output_.restore() && log_.restore() &&
         (is_input_inline() || input_region_.reserve(std::min(input_size, kInputSize)));
}

// After adoption, the header still contains the pointers of the previous process. Clearing msg_len
// is safe, because a non-zero count has already been added to out_sent.
void SessionSlot::init_send_header() noexcept {
  control_->send = mmsghdr{};
  control_->send.msg_hdr.msg_iov = &control_->send_iov;
  control_->send.msg_hdr.msg_iovlen = 1;
}

void SessionSlot::release(bool keep_warm) noexcept {
  for (SessionStream* stream : {&output_, &log_}) stream->reset(0);
  for (SessionRegion* region : regions()) region->retire(keep_warm ? kWarmBytes : 0);
}

// --- identity ------------------------------------------------------------------

SessionPeer SessionSlot::peer() const noexcept {
  const char* end = std::find(std::begin(control_->command), std::end(control_->command), '\0');
  return {.domid = static_cast<DomId>(control_->domid),
          .pid = control_->pid,
          .uid = control_->uid,
          .features = control_->features,
          .command = {control_->command, end},
          .host = {control_->host, ::strnlen(control_->host, sizeof control_->host)}};
}

void SessionSlot::set_forwarded(std::string_view host, std::uint32_t uid) noexcept {
  control_->host[host.copy(control_->host, sizeof control_->host - 1)] = '\0';
  control_->uid = uid;
}

void SessionSlot::set_command(std::string_view command) noexcept {
  const std::size_t length = std::min(command.size(), sizeof control_->command - 1);
  std::fill(std::begin(control_->command), std::end(control_->command), '\0');
  std::copy_n(command.begin(), length, control_->command);
}

// --- progress ------------------------------------------------------------------

SessionSlot::Progress SessionSlot::progress() const noexcept {
  const PositionSet& set = session_layout::published(*control_);
  return {.in_begin = set.in_begin,
          .handled = set.handled,
          .out_begin = std::max(set.out_begin, output_.begin()),
          .out_end = set.out_end,
          .log_begin = std::max(set.log_begin, log_.begin()),
          .log_end = set.log_end};
}

void SessionSlot::publish(const Progress& progress) noexcept {
  assert(progress.in_begin <= in_end() && progress.out_end <= output_.end());
  assert(progress.out_begin <= sent());
  assert(progress.log_begin <= progress.log_end && progress.log_end <= log_.end());
  session_layout::publish(*control_,
                          PositionSet{.in_begin = progress.in_begin,
                                      .handled = progress.handled,
                                      .out_begin = std::max(progress.out_begin, output_.begin()),
                                      .out_end = progress.out_end,
                                      .out_origin = output_.encoded_origin(),
                                      .log_begin = std::max(progress.log_begin, log_.begin()),
                                      .log_end = progress.log_end,
                                      .log_origin = log_.encoded_origin()});
  output_.on_published();
  log_.on_published();
  if (log_.uses_region()) log_.reclaim_if_drained();
  // A socket keeps its input region, because the size of its next input is unknown.
  if (kind() == SessionKind::kRing && progress.in_begin == in_end()) reset_input();
}

// --- input ---------------------------------------------------------------------

void SessionSlot::reset_input() noexcept {
  const bool used_region = !is_input_inline();
  store_word(control_->in_origin, control_->in_end - kInlineOffset);
  if (used_region) input_region_.retire();
}

// Unhandled input moves to the front of the region if it outgrows the inline buffer, or to recover
// space. Source and destination never overlap, so a single store to in_origin commits the move: the
// old copy is intact before the store, and the new copy is complete after it.
Result<std::span<char>, int> SessionSlot::make_input_space(std::size_t max_size) noexcept {
  session_layout::Control& control = *control_;
  const std::uint64_t begin = session_layout::published(control).in_begin;
  const std::uint64_t pending = control.in_end - begin;
  const std::uint64_t offset = begin - control.in_origin;
  const bool is_inline = is_input_inline();
  if (is_inline && max_size <= inline_input_space(control)) {
    return std::span(input_at(control.in_end), max_size);
  }
  const bool move = is_inline || pending == 0 ||
                    (offset >= pending && offset + pending + kReceiveSize > kInputSize);
  const std::uint64_t used = move ? pending : offset + pending;
  const std::size_t size = std::min<std::uint64_t>(kInputSize - used, max_size);
  if (size == 0) return tl::make_unexpected(ENOBUFS);
  if (!input_region_.reserve(used + size)) return tl::make_unexpected(ENOMEM);
  if (move) {
    std::copy_n(input_at(begin), pending, input_region_.data());
    store_word(control.in_origin, begin);
  }
  return std::span(input_region_.data() + used, size);
}

// The kernel subtracts every received byte from a socket's peek offset (SO_PEEK_OFF in socket(7)).
// The daemon never peeks, so an offset initialised to a large value acts as a counter of received
// bytes. The counter is stored in the socket and survives a daemon crash. This makes plain recv()
// crash-safe, and it is 0.3 us faster than recvmmsg(), which would write the count into the slot.
Result<void, int> SessionSlot::attach(int fd) {
  session_layout::Control& control = *control_;
  if (control.peek_base == 0) return reset_peek_offset(fd);  // nothing has been received yet
  int peek_offset = 0;
  socklen_t length = sizeof peek_offset;
  if (::getsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, &peek_offset, &length) != 0) {
    return tl::make_unexpected(errno);
  }
  const std::uint64_t position = control.peek_base - static_cast<std::uint64_t>(peek_offset);
  const std::uint64_t capacity = is_input_inline() ? inline_input_space(control)
                                                   : std::min(input_region_.size(), kInputSize) -
                                                         (control.in_end - control.in_origin);
  if (peek_offset >= 0 && position - control.in_end <= capacity) {
    store_word(control.in_end, position);
    VXS_CRASH_POINT("start-input-counted");
    attached_ = true;
    return {};
  }
  // The previous process crashed in reset_peek_offset(), after it had recorded all input.
  if (peek_offset == kInitialPeekOffset) return reset_peek_offset(fd);
  return tl::make_unexpected(EBADMSG);
}

bool SessionSlot::has_received(int fd) noexcept {
  int peek_offset = -1;  // -1 means that the peek offset is disabled
  socklen_t length = sizeof peek_offset;
  return ::getsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, &peek_offset, &length) == 0 && peek_offset >= 0;
}

Result<void, int> SessionSlot::reset_peek_offset(int fd) {
  if (::setsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, &kInitialPeekOffset, sizeof kInitialPeekOffset) !=
      0) {
    return tl::make_unexpected(errno);
  }
  store_word(control_->peek_base, control_->in_end + kInitialPeekOffset);
  attached_ = true;
  return {};
}

Result<std::size_t, int> SessionSlot::receive(int fd, std::int32_t* sender) {
  session_layout::Control& control = *control_;
  if (!attached_) {
    VXS_TRY(attach(fd));
  }
  // A socket gets a region only once it has filled its inline buffer. Most never do, including the
  // two that xl keeps open for each VM.
  const bool stays_inline = is_input_inline() && inline_input_space(control) != 0;
  if (stays_inline && session_layout::published(control).in_begin == control.in_end) reset_input();
  const std::span<char> space =
      VXS_TRY(make_input_space(stays_inline ? inline_input_space(control) : kReceiveSize));
  const ssize_t count = sender != nullptr
                            ? receive_with_sender(fd, {space.data(), space.size()}, *sender)
                            : ::recv(fd, space.data(), space.size(), MSG_DONTWAIT);
  if (count < 0) return tl::make_unexpected(errno == EFAULT ? ENOMEM : errno);
  VXS_CRASH_POINT("received");
  store_word(control.in_end, control.in_end + static_cast<std::size_t>(count));
  if (control.peek_base - control.in_end < kPeekOffsetResetThreshold) (void)reset_peek_offset(fd);
  return static_cast<std::size_t>(count);
}

std::span<char> SessionSlot::input_buffer(std::size_t max_size) {
  return make_input_space(max_size).value_or(std::span<char>());
}

// --- output --------------------------------------------------------------------

std::string_view SessionSlot::sendable() const noexcept {
  const std::uint64_t from = control_->out_sent;
  const std::uint64_t to = output_.published_end();
  return from == to ? std::string_view() : output_.view(from, to);
}

Result<std::size_t, int> SessionSlot::send(int fd) {
  session_layout::Control& control = *control_;
  const std::string_view bytes = sendable();
  if (bytes.empty()) return std::size_t{0};
  control.send_iov = {const_cast<char*>(bytes.data()), bytes.size()};
  control.send.msg_len = 0;
  store_word(control.send_start, control.out_sent);
  VXS_CRASH_POINT("send-begun");
  const int count = ::sendmmsg(fd, &control.send, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (count != 1) return tl::make_unexpected(errno);
  const std::size_t bytes_sent = control.send.msg_len;
  VXS_CRASH_POINT("sent");
  store_word(control.out_sent, control.out_sent + bytes_sent);
  return bytes_sent;
}

void SessionSlot::begin_send(std::size_t count) noexcept {
  store_word(control_->send_length, count);
  store_word(control_->send_start, control_->out_sent);
}

std::size_t SessionSlot::unfinished_send() const noexcept {
  if (control_->send_start != control_->out_sent) return 0;
  return std::min(control_->send_length, sendable().size());
}

// --- rings ---------------------------------------------------------------------

void SessionSlot::set_ring_indices(std::uint32_t req_cons, std::uint32_t rsp_prod) noexcept {
  store_word(control_->ring_in_origin, control_->in_end - req_cons);
  store_word(control_->ring_out_origin, control_->out_sent - rsp_prod);
}

}  // namespace vxs::daemon
