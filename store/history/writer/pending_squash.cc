#include "store/history/writer/pending_squash.hh"

#include <cassert>

namespace vxs::store {

void PendingSquash::add(const MessageParts& parts, std::string_view author, const Payer& payer,
                        std::uint64_t weight) {
  assert(parts.kind == MessageKind::kOrdinary);
  if (empty()) {
    first_message_ = make_message(parts);
    parts_ = parts;
    parts_.details = {};
    author_ = author;
    command_ = parts.origin.command;
    started_by_ = parts.origin.started_by;
    host_ = parts.origin.host;
    note_ = parts.note;
    boot_id_ = parts.boot_id;
    parts_.origin.command = command_;
    parts_.origin.started_by = started_by_;
    parts_.origin.host = host_;
    parts_.note = note_;
    parts_.boot_id = boot_id_;
  } else if (parts.origin.domid != parts_.origin.domid) {
    single_domain_ = false;
  }
  if (author != author_) author_.clear();
  parts_.is_unconfirmed |= parts.is_unconfirmed;
  append_record_lines(lines_, parts);
  for (const FormattedChange& change : parts.changes) {
    FormattedChange& stored = changes_.emplace_back(change);
    stored.path = paths_.emplace_back(change.path);
  }
  parts_.changes = changes_;
  last_seq_ = parts.seq;
  time_us_ = parts.time_us;
  payers_.push_back(payer);
  weights_.push_back(weight);
  ++count_;
}

std::string PendingSquash::message() const {
  if (count_ == 1) return first_message_;
  return make_squash_message({.first = parts_,
                              .last_seq = last_seq_,
                              .last_us = time_us_,
                              .count = count_,
                              .single_domain = single_domain_,
                              .lines = lines_});
}

void PendingSquash::clear() {
  parts_ = {};
  paths_.clear();
  changes_.clear();
  payers_.clear();
  weights_.clear();
  lines_.clear();
  count_ = 0;
  single_domain_ = true;
}

}  // namespace vxs::store
