// The protocol between the daemon of an HA store and its replicator about the history, which all
// members share (docs/explanation/replication.md, "The HA store's history").
//
// The replicator listens on a SOCK_SEQPACKET socket in the run directory. Each side sends its whole
// state whenever that changes. Without a listener, the daemon writes its history alone.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/descriptor.hh"

namespace vxs::client {

inline constexpr const char* kSharingSocketName = "sharing";

using RuleSet = std::set<std::string>;

/// The redaction rules that a member passes on to the others.
struct SharedRules {
  RuleSet configured{};
  RuleSet added{};   ///< By `vxs redact`.
  RuleSet purged{};  ///< The added rules whose earlier values must be deleted.

  /// Adds the rules of `vxs redact` in `other`.
  void merge_added(const SharedRules& other);
  /// Returns lines of the form "NAME VALUE".
  [[nodiscard]] std::string format() const;
  /// Ignores a line that format() has not written.
  void parse_line(std::string_view name, std::string_view value);
};

/// From the daemon.
struct HistoryNotice {
  SharedRules rules{};
  std::uint64_t command = 0;  ///< The ID of the last command that has modified the history.
  bool is_writing = false;    ///< A history process is running.
  Seq seq = 0;                ///< The newest record that it has published.
  Seq journal_start = 0;      ///< The journal has every record after this one.

  [[nodiscard]] std::string format() const;
  [[nodiscard]] static HistoryNotice parse(std::string_view text);
};

/// From the replicator. The defaults apply until the first message.
struct HistoryGrant {
  bool may_write = false;  ///< Otherwise the replicator may be modifying the repository.
  RuleSet rules{};         ///< They apply in addition to the configured rules.
  /// The last record of each copy for which the journal should keep the later records.
  std::set<Seq> copies{};
  bool keeps_whole_journal = true;  ///< The journal should keep all its records.
  std::uint64_t command = 0;        ///< The commands up to this ID have reached the other members.
  Seq awaited_seq = 0;              ///< The records up to this one should be published promptly.

  [[nodiscard]] std::string format() const;
  [[nodiscard]] static HistoryGrant parse(std::string_view text);
};

/// One end of the connection. It never blocks. Not thread-safe.
class SharingChannel {
 public:
  explicit SharingChannel(Descriptor socket = {}) : socket_(std::move(socket)) {}

  /// Does nothing if the peer already has `state`. If the socket is full, the next call tries
  /// again.
  void send(std::string state);
  /// Returns the peer's newest state, or nullopt if there is no new message.
  [[nodiscard]] std::optional<std::string> receive();
  /// Returns false once receive() has found that the peer has exited.
  [[nodiscard]] bool is_open() const noexcept { return socket_ && !has_ended_; }
  [[nodiscard]] int fd() const noexcept { return socket_.get(); }

 private:
  Descriptor socket_;
  std::string sent_;
  bool has_ended_ = false;
};

}  // namespace vxs::client
