#include "tests/integration/daemon/app/quorum/replicator.hh"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <vector>

#include "daemon/transport/lease.hh"
#include "store/journal/format/segment_format.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {
namespace {

constexpr int kHeartbeatMs = 40;

std::int64_t boot_us() {
  timespec now{};
  (void)::clock_gettime(CLOCK_BOOTTIME, &now);
  return std::int64_t{now.tv_sec} * 1'000'000 + now.tv_nsec / 1000;
}

Descriptor listen_at(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
  (void)::unlink(path.c_str());
  Descriptor socket(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
  if (::bind(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      ::listen(socket.get(), 4) != 0) {
    throw std::runtime_error("cannot listen on " + path);
  }
  return socket;
}

bool is_segment(const std::string& name) { return name.starts_with("segment-"); }

/// Reads the byte range [from, to) of a file. Returns nullopt if the file no longer exists.
std::optional<std::string> read_range(const std::string& path, std::uint64_t from,
                                      std::uint64_t to) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return std::nullopt;
  file.seekg(static_cast<std::streamoff>(from));
  std::string bytes(to - from, '\0');
  file.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  bytes.resize(static_cast<std::size_t>(file.gcount()));
  return bytes;
}

/// Returns the number of bytes to replicate: the published length of a segment, or the size of a
/// checkpoint. Returns 0 if the file no longer exists.
std::uint64_t replicated_length(const std::string& directory, const std::string& name) {
  std::error_code error;
  const std::uint64_t size = std::filesystem::file_size(directory + "/" + name, error);
  if (error) return 0;
  if (!is_segment(name)) return size;
  const auto page = read_range(directory + "/" + name, 0, store::kSegmentHeaderBytes);
  return page ? std::min<std::uint64_t>(size, store::decode_published_length(*page)) : 0;
}

std::vector<std::string> list_journal_files(const std::string& directory) {
  std::vector<std::string> names;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(directory, ignored)) {
    const std::string name = entry.path().filename().string();
    const bool is_journal_file = is_segment(name) || name.starts_with("checkpoint-");
    if (is_journal_file && !name.ends_with(".tmp")) names.push_back(name);
  }
  std::sort(names.begin(), names.end());
  return names;
}

}  // namespace

void RemoteStore::await_lease_expiry() {
  const bool has_expired = support::eventually([this] {
    const std::scoped_lock lock(mutex);
    return boot_us() > lease_expiry_us;
  });
  if (!has_expired) throw std::runtime_error("the lease is still being renewed");
}

void RemoteStore::revoke_leader() {
  const std::scoped_lock lock(mutex);
  leader = nullptr;
}

void RemoteStore::restore(const std::string& directory) {
  const std::scoped_lock lock(mutex);
  std::filesystem::create_directories(directory);
  for (auto& [name, bytes] : files) {
    const std::uint64_t length = bytes.size();
    if (is_segment(name)) std::memcpy(bytes.data() + store::kPublishedOffset, &length, 8);
    std::ofstream(directory + "/" + name, std::ios::binary) << bytes;
  }
}

Replicator::Replicator(RemoteStore& remote, const std::string& run_dir)
    : remote_(remote), journal_(run_dir + "/journal"), listener_(listen_at(run_dir + "/lease")) {
  {
    const std::scoped_lock lock(remote_.mutex);
    remote_.leader = this;
  }
  thread_ = std::thread([this] { run(); });
}

Replicator::~Replicator() {
  stopping_ = true;
  thread_.join();
}

bool Replicator::is_behind() const {
  const std::scoped_lock lock(remote_.mutex);
  return requested_seq_ > remote_.seq;
}

void Replicator::run() {
  while (!stopping_) {
    pollfd fds[]{{listener_.get(), POLLIN, 0}, {daemon_.get(), POLLIN, 0}};
    (void)::poll(fds, daemon_ ? 2 : 1, kHeartbeatMs);
    if ((fds[0].revents & POLLIN) != 0) {
      daemon_.reset(::accept4(listener_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
      ++connection_count_;
    }
    if (!daemon_) continue;
    if (!receive_requests()) {
      daemon_.reset();
      continue;
    }
    const std::int64_t sent = boot_us();
    // Delay: simulates a slow network.
    std::this_thread::sleep_for(lag_.load());
    if (copy()) send_lease(sent);
  }
}

/// Reads all pending requests from the daemon. Returns false if the daemon has exited.
bool Replicator::receive_requests() {
  for (;;) {
    Seq requested = 0;
    const auto size = ::recv(daemon_.get(), &requested, sizeof requested, 0);
    if (size < 0) return true;
    if (size == 0) return false;
    requested_seq_ = requested;
  }
}

/// Copies new journal data to the remote store, and returns whether the lease may be renewed. The
/// daemon publishes a record before it requests replication, so the copy includes the requested
/// record.
bool Replicator::copy() {
  const Seq requested = requested_seq_;
  const std::scoped_lock lock(remote_.mutex);
  if (!connected_ || remote_.leader != this) return false;
  remote_.lease_expiry_us = boot_us() + std::chrono::microseconds(kLeaseDuration).count();
  if (!copying_) return true;
  const auto names = list_journal_files(journal_);
  // Read the lengths newest first: once a segment has records, the previous segment is complete.
  std::map<std::string, std::uint64_t> lengths;
  for (auto name = names.rbegin(); name != names.rend(); ++name) {
    lengths[*name] = replicated_length(journal_, *name);
  }
  for (const auto& [name, length] : lengths) {
    if (length == 0) continue;
    std::string& file = remote_.files[name];
    if (length <= file.size()) continue;
    const auto new_bytes = read_range(journal_ + "/" + name, file.size(), length);
    if (!new_bytes) return false;  // the file has just been deleted
    file += *new_bytes;
  }
  std::erase_if(remote_.files, [&](const auto& file) { return !lengths.contains(file.first); });
  remote_.seq = requested;
  return true;
}

void Replicator::send_lease(std::int64_t sent_us) {
  const std::int64_t duration_us =
      std::chrono::duration_cast<std::chrono::microseconds>(kLeaseDuration).count();
  daemon::LeaseMessage message{.seq = bogus_seq_ ? remote_.seq + 1000 : remote_.seq,
                               .expiry_us = sent_us + duration_us};
  (void)::send(daemon_.get(), &message, sizeof message, MSG_NOSIGNAL);
  ++lease_count_;
}

}  // namespace vxs::test
