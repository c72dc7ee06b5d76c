#include "replication/pool/lineage.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "replication/pool/members.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

bool parse_terms(std::string_view text, std::vector<Lineage::Term>& terms) {
  while (!text.empty()) {
    std::string_view fields = consume_until(text, ',');
    Lineage::Term& term = terms.emplace_back();
    if (!parse_into(consume_until(fields, ':'), term.number)) return false;
    term.id = consume_until(fields, ':');
    if (!parse_into(fields, term.seq) || terms.size() > Lineage::kMaxTerms) return false;
  }
  return true;
}

bool parse_lineage_field(std::string_view name, std::string_view value, Lineage& lineage) {
  if (name == "generation") return parse_into(value, lineage.generation);
  if (name == "cluster") return parse_into(value, lineage.cluster);
  if (name == "revision") return parse_into(value, lineage.revision);
  if (name == "min-seq") return parse_into(value, lineage.min_seq);
  if (name == "since") return parse_into(value, lineage.since);
  if (name == "members") {
    while (!value.empty()) lineage.members.emplace_back(consume_until(value, ','));
    return std::ranges::all_of(lineage.members, is_valid_name);
  }
  return name != "terms" || parse_terms(value, lineage.terms);
}

}  // namespace

void Lineage::add(Term term) {
  terms.push_back(std::move(term));
  if (terms.size() <= kMaxTerms) return;
  terms.erase(terms.begin());
  since = terms.front().number;
}

void Lineage::set_seq(Seq last) {
  for (Term& term : terms) term.seq = std::min(term.seq, last);
  if (!terms.empty()) terms.back().seq = last;
}

bool Lineage::contains(const Lineage& other) const {
  if (other.terms.empty()) return true;
  // Each term started from all earlier ones, so it is enough to find the newest.
  const Term& newest = other.terms.back();
  return std::ranges::any_of(terms, [&newest](const Term& term) {
    return term.number == newest.number && term.id == newest.id && term.seq >= newest.seq;
  });
}

std::string format_lineage(const Lineage& lineage) {
  std::string text =
      fmt::format("generation={} cluster={} revision={} since={} terms=", lineage.generation,
                  lineage.cluster, lineage.revision, lineage.since);
  for (const Lineage::Term& term : lineage.terms) {
    if (&term != &lineage.terms.front()) text += ',';
    text += fmt::format("{}:{}:{}", term.number, term.id, term.seq);
  }
  if (lineage.min_seq != 0) text += fmt::format(" min-seq={}", lineage.min_seq);
  if (!lineage.members.empty()) text += fmt::format(" members={}", fmt::join(lineage.members, ","));
  return text;
}

std::optional<Lineage> parse_lineage(std::string_view text) {
  if (!text.starts_with("generation=")) return std::nullopt;
  Lineage lineage;
  while (!text.empty()) {
    const auto field = split_once(consume_until(text, ' '), "=");
    if (!field || !parse_lineage_field(field->first, field->second, lineage)) return std::nullopt;
  }
  return lineage;
}

}  // namespace vxs::replication
