#include "tests/fuzz/core/steps.hh"

#include <sys/socket.h>

#include <random>

#include "store/tree/child_name.hh"
#include "tests/fuzz/core/audit.hh"
#include "tests/fuzz/core/host.hh"

namespace vxs::fuzz {
namespace {

using enum MessageType;
using std::string;
using std::to_string;

/// Joins the arguments of a request.
string strings(std::initializer_list<string> parts) {
  string payload;
  for (const string& part : parts) payload.append(part) += '\0';
  return payload;
}

string home_of(unsigned domid) { return "/local/domain/" + to_string(domid); }

/// Returns names of equal length, of which each even one has the same hash as the next.
const std::vector<string>& colliding_names() {
  static const std::vector<string> names = [] {
    std::vector<std::pair<std::uint32_t, unsigned>> hashes;
    const auto name = [](unsigned number) { return "collide-" + to_string(number); };
    for (unsigned number = 100'000; number < 300'000; ++number)
      hashes.emplace_back(store::ChildName::from_name(name(number)).hash, number);
    std::ranges::sort(hashes);
    std::vector<string> found;
    for (std::size_t i = 1; i < hashes.size(); ++i) {
      if (hashes[i - 1].first == hashes[i].first)
        found.insert(found.end(), {name(hashes[i - 1].second), name(hashes[i].second)});
    }
    require(!found.empty(), kService, "the fuzzer finds no names with equal hashes");
    return found;
  }();
  return names;
}

/// An input with a theme spends most of its steps on a few related actions and a few nodes. Rare
/// combinations are then much more likely than in a mix of all actions.
enum class Theme : std::uint8_t {
  kNone,
  kMerges,
  kDirectories,
  kWatches,
  kCrashes,
  kPressure,
  kDomains,
  kLimits,
  kQuotas,
};

/// The choices of one step. Make at most one in an expression whose order of evaluation is
/// unspecified, or an input would mean different things to different compilers.
class Choices {
 public:
  explicit Choices(std::span<const unsigned char> block = {})
      : block_(block), more_(block.empty() ? 1 : 1U + block.back() * 65537U + block[1] * 257U) {}

  /// Returns a number below `count`, which is at most 256.
  unsigned below(std::size_t count) {
    if (next_ >= block_.size()) return static_cast<unsigned>(more_() % count);
    return static_cast<unsigned>(block_[next_++] % count);
  }
  bool one_in(unsigned count) { return below(count) == count - 1; }
  template <typename Value>
  Value of(std::initializer_list<Value> values) {
    return values.begin()[below(values.size())];
  }

 private:
  std::span<const unsigned char> block_;
  std::size_t next_ = 0;
  std::minstd_rand more_;  ///< for the choices beyond the end of the block
};

class Steps {
 public:
  Steps(Host& host, Choices style) : host_(host) {
    using enum Theme;
    theme_ = style.of({kNone, kNone, kMerges, kMerges, kQuotas, kDirectories, kWatches, kWatches,
                       kCrashes, kCrashes, kPressure, kDomains, kLimits});
    root_ = style.of<string>({"/shared", "/shared", "/shared/d", home_of(1) + "/data",
                              home_of(1) + "/data", "/shared/" + string(260, 'r')});
    stem_ = style.of({"a", "a", "abcdefg", "abcdefgh"});
    value_size_ = style.of({1U, 1U, 1U, 2U, 7U, 8U, 9U, 17U});
  }

  /// Boots three guests, of which some may be driver domains or stub domains.
  void set_up(Choices choices) {
    pick_ = choices;
    host_.client(0).send(kWatch, strings({"/", "kernel"}));
    toolstack().send(kWatch, strings({"@releaseDomain", "toolstack"}));
    create("/shared", strings({"b0"}));
    for (DomId domid = 1; domid <= 3; ++domid) boot(domid);
    if (pick_.one_in(2)) attach_device(1, 2, 0);
    if (pick_.one_in(2)) toolstack().send(kSetTarget, strings({"3", "1"}));
    if (pick_.one_in(3)) toolstack().send(kSetTarget, strings({"2", "3"}));
    host_.settle();
    for (DomId domid = 1; domid <= 3; ++domid) {
      if (pick_.one_in(2)) host_.client(domid).send(kWatch, strings({"/", "all"}));
      select(domid);
      if (pick_.one_in(3)) set_quota();
      if (theme_ != Theme::kNone && pick_.one_in(2)) wrap_ring();
    }
    if (theme_ != Theme::kNone && pick_.one_in(2))
      create(root_, strings({pick_.of({"b0", "b1"}), 'b' + to_string(any_guest())}));
    host_.settle();
  }

  void run(Choices choices) {
    pick_ = choices;
    const Action action = choose_action();
    // Steps often involve the same client as the previous one.
    if (const unsigned index = pick_.below(kClients + 3); index < kClients) select(index);
    const unsigned pace = pick_.below(8);
    if (theme_ != Theme::kNone && pick_.one_in(6)) select(1);  // It may own the theme's nodes.
    if (theme_ != Theme::kNone && pick_.one_in(8)) change_focus();
    (this->*action)();
    if (pace < 5) host_.settle();
    if (pace == 5) host_.iterate();
  }

 private:
  using Action = void (Steps::*)();

  [[nodiscard]] std::vector<Action> actions_of_theme() const {
    using S = Steps;
    switch (theme_) {
      case Theme::kMerges:
        return {&S::merge,          &S::merge,    &S::merge, &S::merge,
                &S::merge,          &S::write,    &S::write, &S::use_tree,
                &S::race_names,     &S::use_tree, &S::merge, &S::start_transaction,
                &S::end_transaction};
      case Theme::kQuotas:
        return {&S::merge_at_quota, &S::merge_at_quota, &S::merge_at_quota,
                &S::merge,          &S::tighten_quota,  &S::use_tree,
                &S::use_tree,       &S::watch,          &S::reload};
      case Theme::kDirectories:
        return {&S::grow,
                &S::grow,
                &S::shrink,
                &S::shrink,
                &S::list,
                &S::list,
                &S::fill_reply,
                &S::touch_child,
                &S::touch_child,
                &S::start_transaction,
                &S::end_transaction,
                &S::reload};
      case Theme::kWatches:
        return {&S::watch,  &S::watch,      &S::watch, &S::unwatch,         &S::write, &S::write,
                &S::remove, &S::remove,     &S::grant, &S::set_permissions, &S::merge, &S::hang_up,
                &S::reload, &S::watch_many, &S::merge, &S::watch_focus,     &S::merge};
      case Theme::kCrashes:
        return {
            &S::crash_at,     &S::crash_at,  &S::crash_at,   &S::crash_at, &S::crash_at,
            &S::reload,       &S::merge,     &S::use_tree,   &S::watch,    &S::start_transaction,
            &S::change_speed, &S::wrap_ring, &S::watch_focus};
      case Theme::kPressure:
        return {&S::stall,       &S::flood, &S::flood,   &S::change_speed, &S::watch,
                &S::write,       &S::wait,  &S::trickle, &S::reconnect,    &S::crowd_journal,
                &S::lose_signal, &S::race,  &S::reload,  &S::watch_many};
      case Theme::kDomains:
        return {&S::start_domain,
                &S::destroy_domain,
                &S::suspend_or_resume,
                &S::suspend_or_resume,
                &S::manage_domain,
                &S::set_target,
                &S::grant,
                &S::grant,
                &S::use_tree,
                &S::use_tree,
                &S::watch_domains,
                &S::merge,
                &S::merge,
                &S::merge,
                &S::reload};
      default:
        return {&S::send_odd_path, &S::send_odd_path, &S::send_odd_number, &S::send_odd_number,
                &S::set_quota,     &S::write,         &S::use_tree,        &S::merge,
                &S::watch,         &S::wrap_ring,     &S::hang_up,         &S::send_garbage,
                &S::lose_signal};
    }
  }

  Action choose_action() {
    if (theme_ != Theme::kNone && !pick_.one_in(4)) {
      const std::vector<Action> actions = actions_of_theme();
      return actions[pick_.below(actions.size())];
    }
    // The weights add up to 256. Changing them changes the meaning of the corpus.
    static constexpr std::pair<Action, unsigned> kActions[] = {{&Steps::write, 24},
                                                               {&Steps::interleave, 16},
                                                               {&Steps::make_directory, 7},
                                                               {&Steps::remove, 13},
                                                               {&Steps::read, 20},
                                                               {&Steps::set_permissions, 14},
                                                               {&Steps::grant, 8},
                                                               {&Steps::watch, 15},
                                                               {&Steps::unwatch, 4},
                                                               {&Steps::start_transaction, 11},
                                                               {&Steps::end_transaction, 12},
                                                               {&Steps::race, 12},
                                                               {&Steps::flood, 4},
                                                               {&Steps::stall, 3},
                                                               {&Steps::send_garbage, 5},
                                                               {&Steps::change_speed, 4},
                                                               {&Steps::reconnect, 4},
                                                               {&Steps::damage_ring, 4},
                                                               {&Steps::start_domain, 11},
                                                               {&Steps::destroy_domain, 5},
                                                               {&Steps::suspend_or_resume, 6},
                                                               {&Steps::manage_domain, 8},
                                                               {&Steps::set_target, 4},
                                                               {&Steps::add_device, 2},
                                                               {&Steps::set_quota, 11},
                                                               {&Steps::control, 2},
                                                               {&Steps::wait, 7},
                                                               {&Steps::checkpoint, 3},
                                                               {&Steps::crash, 7},
                                                               {&Steps::restart, 4},
                                                               {&Steps::inject_fault, 6}};
    unsigned choice = pick_.below(256);
    for (const auto& [action, weight] : kActions) {
      if (choice < weight) return action;
      choice -= weight;
    }
    std::abort();
  }

  // --- arguments ---------------------------------------------------------------

  void select(unsigned index) {
    index_ = index;
    guest_ = static_cast<DomId>(index == 0 ? 3 : 1 + (index - 1) % kGuests);
  }
  Client& client() { return host_.client(index_); }
  /// The step's client if it is privileged, and otherwise the first socket.
  Client& toolstack() { return index_ == guest_ ? host_.client(kToolstack) : client(); }
  [[nodiscard]] unsigned own_domid() const { return index_ <= kGuests ? index_ : 0; }
  /// The step's guest or, if that is a stub domain, often its target.
  unsigned guest_or_target() {
    const auto& domains = host_.model().world().domains;
    const DomId target = domains.contains(guest_) ? domains.at(guest_).target : kDomIdInvalid;
    return target != kDomIdInvalid && pick_.one_in(2) ? target : guest_;
  }
  unsigned any_guest() { return 1 + pick_.below(kGuests); }
  string any_domid() {
    return pick_.of<const char*>({"1", "2", "3", "4", "1", "2", "3", "4", "1", "2", "3", "4", "0",
                                  "0", "9", kAnyDomain.c_str()});
  }

  /// Usually the latest open transaction of `sender`, and rarely an ID that it has not received.
  TxId transaction(const Client& sender) {
    const unsigned choice = pick_.below(32);
    if (choice == 31) return 1;
    if (choice < 8 || sender.transactions.empty()) return 0;
    return choice < 12 ? sender.transactions.front() : sender.transactions.back();
  }

  string name() {
    const string text =
        pick_.of({"a", "b", "a", "b", "a-b", "ab", "a/b", "a/a/a", "name", "data", "c", ""});
    return text.empty() ? string(900, 'x') : text;
  }

  /// A path that is invalid, special, or at one of the limits on length.
  string unusual_path() {
    if (pick_.one_in(2)) {
      return pick_.of({"", "/local/domain/", "/local/domain/1/", "/shared//a", "/shared/a b",
                       "data/../a", "@a", "@releaseDomain", "@introduceDomain", "/local",
                       "/local/domain", "/local/domain/10/a"});
    }
    string text = pick_.of({"/shared/", "data/", "/local/domain/1/data/"});
    for (unsigned depth = pick_.of({0U, 0U, 0U, 0U, 0U, 8U, 60U}); depth > 0; --depth) text += "d/";
    const std::size_t limit = pick_.of({2048U, 2048U + 16, 3072U - 16, 3072U});
    text.resize(limit + pick_.below(2), 'x');
    return text;
  }

  /// Often limits dense_path() to very few nodes, so that long sequences of requests use them all.
  void change_focus() {
    focus_.resize(pick_.of({0U, 0U, 2U, 3U, 3U, 4U}));
    for (unsigned& choice : focus_) choice = pick_.below(16);
  }

  /// One of a few nodes whose names share prefixes.
  string dense_path() {
    const unsigned choice = focus_.empty() ? pick_.below(16) : focus_[pick_.below(focus_.size())];
    if (choice == 15) return root_;
    if (choice == 14) return root_ + '/' + colliding_names()[pick_.below(2)];
    static constexpr const char* kEndings[] = {"",  "",  "",    "/k",  "/k", "/k/k", "/kk",
                                               "b", "b", "b/k", "b/k", "-b", "-b/k", "/k/k/k"};
    return root_ + '/' + stem_ + kEndings[choice];
  }

  /// Often makes a path in the client's own directory relative.
  string as_sent(const string& text) {
    const string home = home_of(own_domid()) + '/';
    return text.starts_with(home) && pick_.one_in(2) ? text.substr(home.size()) : text;
  }

  /// Often a recent path or a neighbour of it, so that steps interact.
  string path() {
    if (theme_ != Theme::kNone && !pick_.one_in(4)) return as_sent(dense_path());
    const unsigned choice = pick_.below(16);
    string text = recent_paths_[pick_.of({0U, 0U, 0U, 1U, 1U, 2U, 3U})];
    if (choice == 15) return unusual_path();
    if (choice == 5) {
      text = transactions::test::parent_of(text);
    } else if (choice >= 6 && choice <= 8) {
      text = (text == "/" ? text : text + '/') + name();
    } else if (choice == 9 || choice == 10) {
      const auto& nodes = host_.model().world().head.nodes();
      text = std::next(nodes.begin(), pick_.below(std::min<std::size_t>(nodes.size() - 2, 256)))
                 ->first;
    } else if (choice == 11) {
      text = home_of(any_guest()) + "/name";
    } else if (choice >= 12) {
      text = choice == 12 ? "/shared/" : home_of(guest_or_target()) + "/data/";
      text += name();
    }
    if (text != recent_paths_.front()) {
      recent_paths_.pop_back();
      recent_paths_.push_front(text);
    }
    return as_sent(text);
  }

  /// Often makes path() prefer a node at which requests are likely to succeed.
  void focus_on_writable_node() {
    if (pick_.one_in(3)) return;
    const string node = pick_.one_in(3) ? "/shared/a" : home_of(guest_or_target()) + "/data";
    recent_paths_ = {node, node + "/a", node, recent_paths_.front()};
  }

  string value() {
    const unsigned choice = pick_.below(16);
    if (choice < 13) return string(choice % 3, "ab\0"[choice / 6]);
    return string(pick_.of({9U, 500U, 1900U, 2016U, 2017U, 2024U, 2025U, 4000U}), 'v');
  }

  string permissions(unsigned usual_owner) {
    string list(1, "nnnrbw"[pick_.below(6)]);
    list += strings({pick_.one_in(4) ? any_domid() : to_string(usual_owner)});
    for (unsigned count = pick_.of({0U, 1U, 1U, 1U, 2U, 2U, 4U, 5U}); count > 0; --count) {
      list += "brwn"[pick_.below(4)];
      list += strings({any_domid()});
    }
    return list;
  }

  // --- requests from any client ------------------------------------------------

  void send(MessageType type, const string& payload) {
    client().send(type, payload, transaction(client()));
  }

  void write() {
    const string node = path();
    send(kWrite, strings({node}) + value());
  }
  void make_directory() { send(kMkdir, strings({path()})); }
  void remove() { send(kRm, strings({path()})); }

  void read() {
    const MessageType type =
        pick_.of({kRead, kRead, kDirectory, kDirectory, kGetPerms, kDirectoryPart});
    string payload = strings({path()});
    if (type == kDirectoryPart) payload += strings({pick_.of({"0", "0", "2", "3", "3000", "-1"})});
    send(type, payload);
  }

  void set_permissions() {
    const string node = path();
    send(kSetPerms, strings({node}) + permissions(own_domid()));
  }

  void watch() {
    const string node = pick_.one_in(4) ? pick_.of({"/", "@releaseDomain", "@introduceDomain",
                                                    "@releaseDomain/1", "@introduceDomain/4"})
                                        : path();
    const std::size_t length = pick_.of({1U, 1U, 1U, 1U, 2U, 2U, 0U, 1000U, 3200U, 4075U});
    string payload = strings({node, string(length, 't')});
    if (pick_.one_in(3)) payload += strings({pick_.of({"0", "1", "1", "2", "3", "-1"})});
    send(kWatch, payload);
  }

  void unwatch() {
    if (client().id() == 0) return;
    if (pick_.one_in(3)) return send(kResetWatches, strings({""}));
    const auto& watches = host_.model().sessions().at(client().id()).watcher.watches();
    if (watches.empty() || pick_.one_in(4)) return send(kUnwatch, strings({path(), "t"}));
    const Watch& chosen = watches[pick_.below(watches.size())];
    send(kUnwatch, strings({chosen.path, chosen.token}));
  }

  /// Creates some nodes of the theme, and watches them or their neighbours.
  void watch_focus() {
    if (!spend(3)) return;
    for (unsigned i = 0; i < 3; ++i) {
      send_dense(kWrite, 0);
      client().send(kWatch, strings({as_sent(dense_path()), "f"}));
    }
  }

  /// Adds many watches. One commit then fires them, perhaps beyond the budget for its events.
  void watch_many() {
    if (!pick_.one_in(3) || !spend(60)) return watch();
    const bool is_spread = pick_.one_in(2);
    const string padding(is_spread ? 0 : pick_.of({0U, 1900U, 1900U}), 'm');
    const auto node = [this](unsigned i) {
      return root_ + '/' + to_string(i % 7) + '/' + to_string(i);
    };
    for (unsigned i = is_spread ? 70 : 8; i > 0; --i)
      client().send(kWatch, strings({is_spread ? node(i) : root_, padding + to_string(i)}));
    host_.settle();
    for (unsigned i = 1; is_spread && i <= 70; i += 1 + pick_.below(4))
      client().send(kUnwatch, strings({node(i), to_string(i)}));
    const unsigned watcher = index_;
    select(pick_.below(kClients));
    const TxId id = open_transaction();
    for (unsigned i = pick_.of({3U, 20U}); i > 0; --i)
      client().send(kWrite, strings({node(3 * i)}), id);
    if (pick_.one_in(3)) client().send(kRm, strings({root_ + "/3"}), id);
    client().send(kTransactionEnd, strings({"T"}), id);
    host_.settle();
    if (!is_spread) host_.client(watcher).send(kResetWatches, strings({""}));
  }

  void start_transaction() {
    client().send(kTransactionStart, strings({""}), pick_.one_in(16) ? transaction(client()) : 0);
  }

  /// Ends a transaction of the step's client, or of the next client that has one.
  void end_transaction() {
    for (unsigned i = 0; i < kClients && client().transactions.empty(); ++i)
      select((index_ + 1) % kClients);
    auto& open = client().transactions;
    const TxId id = open.empty() ? 0 : open[pick_.below(open.size())];
    std::erase(open, id);
    client().send(kTransactionEnd, strings({pick_.one_in(8) ? "F" : "T"}), id);
  }

  void use_tree() {
    (this->*pick_.of({&Steps::write, &Steps::write, &Steps::read, &Steps::read,
                      &Steps::make_directory, &Steps::remove, &Steps::set_permissions}))();
  }

  /// Runs a whole transaction, with another step in the middle.
  void interleave() {
    const unsigned owner = index_;
    client().send(kTransactionStart, strings({""}));
    host_.settle();
    focus_on_writable_node();
    for (unsigned count = 1 + pick_.below(3); count > 0; --count) use_tree();
    host_.settle();
    select(pick_.of({guest_or_target(), pick_.below(kClients), kToolstack + 1}));
    (this->*pick_.of({choose_action(), choose_action(), &Steps::use_tree, &Steps::use_tree,
                      &Steps::use_tree, &Steps::grant, &Steps::set_quota,
                      &Steps::destroy_domain}))();
    host_.settle();
    select(owner);
    for (unsigned count = pick_.below(3); count > 0; --count) use_tree();
    end_transaction();
  }

  /// Runs transactions, during each of which another client changes a node that they have used.
  void race() {
    Client& other = host_.client(pick_.below(kClients));
    const MessageType type =
        pick_.of({kRead, kRead, kDirectory, kDirectory, kGetPerms, kMkdir, kRm, kWrite});
    const MessageType change = pick_.of({kWrite, kWrite, kMkdir, kRm, kSetPerms});
    const unsigned rounds = pick_.of({1U, 1U, 1U, 2U, 8U});
    focus_on_writable_node();
    const string used = path();
    if (pick_.one_in(3)) path();
    const string changed = recent_paths_.front();
    const string list = change == kSetPerms ? permissions(guest_) : "";
    for (unsigned round = 0; round < rounds && spend(2); ++round) {
      client().send(kTransactionStart, strings({""}));
      host_.settle();
      if (client().transactions.empty()) return;
      const TxId id = client().transactions.back();
      client().transactions.pop_back();
      client().send(type, strings({used}) + (type == kWrite ? "0" : ""), id);
      if (type != kRm || pick_.one_in(2)) client().send(kWrite, strings({"data/result"}), id);
      host_.iterate();
      const string text = to_string(round);
      other.send(change, change == kMkdir ? strings({changed + '/' + text})
                                          : strings({changed}) + (change == kWrite ? text : list));
      host_.settle();
      client().send(kTransactionEnd, strings({"T"}), id);
    }
  }

  /// Sends enough similar requests to fill a ring, a queue, a quota or a batch of a clean-up.
  void flood() {
    const MessageType type =
        pick_.of({kMkdir, kMkdir, kWrite, kWrite, kRead, kWatch, kTransactionStart});
    const unsigned count = pick_.of({3U, 6U, 6U, 12U, 24U, 40U, 110U});
    const string padding(pick_.of({0U, 0U, 900U, 1900U}), 'y');
    const TxId id = type == kTransactionStart ? 0 : transaction(client());
    const string node = path();
    for (unsigned i = 0; i < count && spend(type == kWatch || type == kTransactionStart ? 8 : 1);
         ++i) {
      const string unique = to_string(i) + padding;
      if (type == kWatch) {
        client().send(type, strings({node, unique}));
      } else {
        client().send(type, strings({type == kRead ? node : node + '/' + unique}), id);
      }
    }
  }

  /// A guest sends any type of message, with plausible or arbitrary arguments.
  void send_garbage() {
    index_ = guest_;
    const auto type = static_cast<MessageType>(pick_.below(29));
    string payload =
        pick_.of<string>({"", "", strings({"1"}), strings({"2", "1", "1"}), strings({"data"})});
    for (unsigned count = pick_.of({0U, 0U, 1U, 3U, 8U}); count > 0; --count) {
      const unsigned byte = pick_.below(256);
      payload += byte < 192 ? "\0\0\0/@anT01x-"[byte % 12] : static_cast<char>(byte);
    }
    send(type, payload);
  }

  /// Sends a path with one arbitrary byte, or a doubled slash, at any position.
  void send_odd_path() {
    string text = pick_.of({"/shared/", "/shared/", "data/", "/", "", "@"});
    text.resize(text.size() + 1 + pick_.below(pick_.of({10U, 40U, 100U})), 'p');
    for (unsigned count = pick_.of({1U, 1U, 1U, 2U}); count > 0; --count) {
      const std::size_t position = pick_.one_in(4) ? text.size() - 1 : pick_.below(text.size());
      const std::string_view edges = ",-./09:?@AZ[^_`az{ \x7f\x80\xaf\xc1\xff";
      const unsigned choice = pick_.below(4);
      text[position] = choice == 0   ? '/'
                       : choice == 1 ? static_cast<char>(pick_.below(256))
                                     : edges[pick_.below(edges.size())];
      if (choice == 0 && pick_.one_in(2)) text.insert(position, "/");
    }
    const MessageType type = pick_.of({kWrite, kRead, kMkdir, kWatch, kGetPerms});
    send(type, type == kWatch ? strings({text, "t"}) : strings({text}));
  }

  /// Sends a number that is malformed or at the limit of its type.
  void send_odd_number() {
    const string number = pick_.of({"",           "0",
                                    "1",          "01",
                                    "010",        "0x1",
                                    "0X2",        "0x",
                                    "0x1g",       "0x10001",
                                    "1x",         " 1",
                                    "+1",         "-0",
                                    "-1",         "1:",
                                    "/",          "32751",
                                    "32752",      "32756",
                                    "65535",      "65536",
                                    "65537",      "4294967296",
                                    "4294967297", "18446744073709551617"});
    const string node = path();
    switch (pick_.below(6)) {
      case 0:
        return send(kWatch, strings({node, "n" + number, number}));
      case 1:
        return send(kDirectoryPart, strings({root_, number}));
      case 2:
        return send(pick_.of({kGetDomainPath, kIsDomainIntroduced, kResume}), strings({number}));
      case 3:
        return toolstack().send(kSetTarget, strings({to_string(guest_), number}));
      default:
        const string entry = "nrwbnrwbRa"[pick_.below(10)] + number;
        send(kSetPerms, pick_.one_in(3) ? strings({node, entry})
                                        : strings({node, 'n' + to_string(own_domid()), entry}));
        return send(kGetPerms, strings({node}));
    }
  }

  // --- merges ------------------------------------------------------------------

  void send_dense(MessageType type, TxId id, std::size_t padding = 0) {
    string payload = strings({as_sent(dense_path())});
    if (type == kWrite && !pick_.one_in(6)) {  // values that differ in any one byte
      string text(value_size_ + padding, '0');
      const char byte = "012\0"[pick_.below(4)];
      text[text.size() - 1 - pick_.below(value_size_)] = byte;
      payload += pick_.one_in(6) ? text + '\0' : text;
    }
    if (type == kSetPerms) payload += permissions(own_domid());
    if (type == kDirectoryPart) payload += strings({pick_.of({"0", "2"})});
    client().send(type, payload, id);
  }
  MessageType any_change() {
    return pick_.of({kWrite, kWrite, kWrite, kMkdir, kRm, kRm, kSetPerms});
  }
  MessageType any_read() {
    if (theme_ == Theme::kDomains && pick_.one_in(2)) return kGetPerms;
    return pick_.of({kRead, kRead, kRead, kDirectory, kDirectory, kGetPerms, kDirectoryPart});
  }

  /// Returns 0 if the transaction is refused or delayed.
  TxId open_transaction() {
    const std::size_t count = client().transactions.size();
    client().send(kTransactionStart, strings({""}));
    host_.settle();
    if (client().transactions.size() <= count) return 0;
    const TxId id = client().transactions.back();
    client().transactions.pop_back();
    return id;
  }

  /// Other clients make a few changes, and then perhaps something forces a replay.
  void disturb() {
    const unsigned owner = index_;
    host_.settle();
    select(pick_.of({kToolstack, kToolstack + 1, kToolstack + 1, any_guest(), owner}));
    const TxId id = pick_.one_in(6) ? open_transaction() : 0;
    for (unsigned count = pick_.of({0U, 1U, 1U, 1U, 2U, 3U}); count > 0; --count)
      send_dense(any_change(), id);
    if (id != 0) client().send(kTransactionEnd, strings({"T"}), id);
    host_.settle();
    if (pick_.one_in(8)) host_.pass_time(6'000'000);
    if (pick_.one_in(theme_ == Theme::kCrashes || theme_ == Theme::kQuotas ? 4 : 16)) reload();
    if (pick_.one_in(theme_ == Theme::kDomains ? 2 : 24)) replace_guest();
    if (pick_.one_in(2)) host_.iterate();
    select(owner);
  }

  /// Runs a transaction of any length on a few nodes. It reads little, so that a conflict usually
  /// has a single cause, which the daemon must not miss.
  void merge() {
    if (!spend(5)) return;
    for (unsigned count = pick_.below(4); count > 0; --count)
      send_dense(pick_.one_in(theme_ == Theme::kDomains ? 2 : 8) ? kSetPerms : kWrite, 0);
    run_transaction();
  }

  /// Like merge(), but for a guest that has little room left in one of its quotas.
  void merge_at_quota() {
    if (!spend(5)) return;
    select(root_.starts_with(home_of(1)) ? 1 : guest_);
    for (unsigned count = pick_.below(4); count > 0; --count) send_dense(kWrite, 0);
    tighten_quota();
    run_transaction();
    host_.settle();
    for (const char* quota : {"nodes", "transaction-nodes", "transaction-requests"})
      toolstack().send(kSetQuota, strings({to_string(guest_), quota, "1000"}));
  }

  void run_transaction() {
    const TxId id = open_transaction();
    if (id == 0) return;
    // The daemon has thresholds on the size of the log, and on the steps of a replay.
    const bool is_large = pick_.one_in(12) && spend(40);
    const std::size_t padding = is_large ? pick_.of({0U, 1900U, 1900U}) : 0;
    for (unsigned parts = pick_.of({1U, 1U, 1U, 2U}); parts > 0; --parts) {
      const unsigned length =
          is_large ? pick_.of({20U, 40U, 150U}) : 1 + pick_.below(pick_.of({3U, 12U}));
      const unsigned rarity = pick_.of({2U, length, length});
      const bool only_writes = is_large || pick_.one_in(2);
      for (unsigned i = 0; i < length; ++i) {
        const bool reads = pick_.one_in(rarity);
        send_dense(reads ? any_read() : only_writes ? kWrite : any_change(), id, padding);
      }
      disturb();
    }
    for (unsigned count = pick_.of({0U, 0U, 1U, 2U}); count > 0; --count)
      send_dense(pick_.one_in(2) ? any_read() : any_change(), id);
    if (theme_ == Theme::kCrashes && pick_.one_in(2)) arm_crash_point();
    client().send(kTransactionEnd, strings({pick_.one_in(16) ? "F" : "T"}), id);
    if (is_large && pick_.one_in(2)) {  // while the daemon prepares the commit
      for (unsigned count = pick_.of({1U, 3U, 12U}); count > 0; --count) {
        host_.iterate();
        host_.client(kToolstack + 1).send(kWrite, strings({dense_path()}) + to_string(count));
      }
    }
  }

  /// Two toolstacks name domains at the same time.
  void race_names() {
    if (!spend(3)) return;
    const auto rename = [this](TxId id) {
      string node = home_of(any_guest());
      node += pick_.of({"/name", "/name", "/name", "/data/name"});
      client().send(kWrite, strings({node}) + pick_.of({"x", "x", "xy", ""}), id);
    };
    select(pick_.of({0U, kToolstack}));
    const unsigned owner = index_;
    const TxId id = open_transaction();
    rename(id);
    select(pick_.of({kToolstack + 1, kToolstack + 1, any_guest()}));
    const TxId other = pick_.one_in(2) ? open_transaction() : 0;
    for (unsigned count = 1 + pick_.below(2); count > 0; --count) rename(other);
    if (other != 0) client().send(kTransactionEnd, strings({"T"}), other);
    select(owner);
    disturb();
    client().send(kTransactionEnd, strings({"T"}), id);
  }

  // --- large directories -------------------------------------------------------

  /// The children of the theme's directory, outside any transaction.
  [[nodiscard]] std::vector<string> children() const {
    const auto& nodes = host_.model().world().head.nodes();
    return nodes.contains(root_) ? nodes.at(root_).children : std::vector<string>();
  }

  /// Adds enough children to change the representation of the directory, or split its blocks.
  void grow() {
    const unsigned count = pick_.of({3U, 15U, 31U, 33U, 70U});
    const string padding(pick_.of({0U, 0U, 0U, 6U, 60U, 700U}), 'n');
    const unsigned first = pick_.below(4) * 30;
    const TxId id = transaction(client());
    if (!spend(static_cast<int>(count * (padding.size() / 300 + 1) / 3))) return;
    for (unsigned i = 0; i < count; ++i)
      client().send(kWrite, strings({root_ + '/' + padding + to_string(first + i)}), id);
    for (const string& name : colliding_names()) {
      if (pick_.one_in(3)) client().send(kMkdir, strings({root_ + '/' + name}), id);
    }
  }

  void shrink() {
    const std::vector<string> names = children();
    const std::size_t stride = pick_.of({1U, 1U, 1U, 2U, 3U});
    const bool is_backwards = pick_.one_in(2);
    const TxId id = transaction(client());
    std::size_t index = pick_.one_in(3) ? 0 : pick_.below(256) * names.size() / 256;
    for (unsigned count = pick_.of({1U, 5U, 17U, 60U}); count > 0 && index < names.size();
         --count) {
      const string& name = names[is_backwards ? names.size() - 1 - index : index];
      client().send(kRm, strings({root_ + '/' + name}), id);
      index += stride;
    }
  }

  void touch_child() {
    const std::vector<string> names = children();
    const std::vector<string>& choices =
        names.empty() || pick_.one_in(3) ? colliding_names() : names;
    const string node = root_ + '/' + choices[pick_.below(256) * choices.size() / 256];
    const MessageType type = pick_.of({kRead, kRead, kWrite, kWrite, kRm, kMkdir});
    send(type, type == kWrite ? strings({node}) + value()
                              : strings({type == kMkdir ? node + "/k" : node}));
  }

  /// Lists the directory from the start of a name, or from a byte next to it.
  void list() {
    if (pick_.one_in(4)) return send(kDirectory, strings({root_}));
    const std::vector<string> names = children();
    for (unsigned count = 1 + pick_.below(3); count > 0; --count) {
      std::int64_t offset = pick_.of({0, 0, 0, 1, -1});
      const std::size_t skipped = pick_.one_in(4) ? 0 : pick_.below(256) * (names.size() + 1) / 256;
      for (std::size_t i = 0; i < skipped; ++i) offset += std::ssize(names[i]) + 1;
      send(kDirectoryPart, strings({root_, to_string(offset)}));
    }
  }

  /// Lists a directory whose names just fit into a reply, or just do not.
  void fill_reply() {
    if (!spend(5)) return;
    const string node = root_ + "/full";
    const std::size_t last = protocol::kMaxPayload + 1 - pick_.below(8) - 3 * 1101 - 1;
    client().send(kRm, strings({node}));
    for (const string& name :
         {string(1100, 'a'), string(1100, 'b'), string(1100, 'c'), string(last, 'd')})
      client().send(kMkdir, strings({node + '/' + name}));
    send(kDirectory, strings({node}));
    send(kDirectoryPart, strings({node, "0"}));
  }

  // --- connections -------------------------------------------------------------

  void change_speed() {
    client().read_limit = pick_.of<std::size_t>({0, 0, 0, 301, SIZE_MAX, SIZE_MAX});
    client().write_limit = pick_.of<std::size_t>({SIZE_MAX, SIZE_MAX, SIZE_MAX, 0, 301});
    trace("connection {} reads {} and writes {}", client().id(), client().read_limit,
          client().write_limit);
    if (!pick_.one_in(3)) return;
    // Stop in the middle of a request.
    client().write_limit = pick_.of({7U, 20U});
    write();
    host_.iterate();
    client().write_limit = 0;
  }

  /// The client watches a node and stops reading. It or another client then floods that node.
  void stall() {
    focus_on_writable_node();
    if (pick_.one_in(3))
      toolstack().send(kSetQuota, strings({to_string(guest_), "memory", "6000"}));
    send(kWatch, strings({recent_paths_.front(), string(pick_.of({1U, 500U, 2000U}), 's')}));
    host_.settle();
    trace("connection {} stops reading", client().id());
    client().read_limit = 0;
    if (!pick_.one_in(4)) select(pick_.below(kClients));
    flood();
  }

  void reconnect() {
    if (index_ >= kToolstack) return host_.reconnect_socket(index_);
    host_.request_ring_reset(guest_);
  }

  /// A socket closes its end, or violates the protocol, with requests still on their way.
  void hang_up() {
    select(kToolstack + pick_.below(2));
    host_.hang_up(index_, pick_.of({SHUT_WR, SHUT_RDWR}), [this] {
      for (unsigned count = pick_.of({0U, 1U, 3U, 20U}); count > 0; --count)
        client().send(kWrite, strings({root_ + '/' + stem_}) + to_string(count),
                      transaction(client()));
      if (pick_.one_in(4)) client().send_oversized(4097);
    });
  }

  void lose_signal() {
    index_ = guest_;
    host_.lose_signal(guest_, [this] { use_tree(); });
  }

  /// Moves the indices to shortly before they wrap, as unsigned or as signed numbers.
  void wrap_ring() {
    host_.settle();
    const std::uint32_t end = pick_.of({0U, 0U, 0U, 0x8000'0000U});
    const std::uint32_t requests = end - pick_.below(256);
    host_.move_indices(guest_, requests, end - pick_.below(256));
  }

  /// A client with unread events reads a little at a time, for longer than any timeout.
  void trickle() {
    stall();
    host_.settle();
    for (unsigned count = 1 + pick_.below(5); count > 0; --count) {
      host_.pass_time(pick_.of({300'000, 900'000, 9'000'000, 9'000'000}));
      for (unsigned index = 0; index < kClients; ++index) {
        Client& reader = host_.client(index);
        if (reader.read_limit != 0) continue;
        reader.read_limit = 1024;
        host_.iterate();
        reader.read_limit = 0;
      }
      host_.settle();
    }
  }

  void damage_ring() {
    if (pick_.one_in(3))
      return host_.client(guest_).send_oversized(
          pick_.of({4097U, 0x10000U, 0x7fff'ffffU, 0x8000'0000U, ~15U, ~0U}));
    const std::size_t offset = protocol::kRingReqCons + 4 * pick_.below(7);
    host_.damage_ring(guest_, offset,
                      pick_.of({1U, 2U, 16U, 1024U, 1025U, 0x8000'0000U, ~1023U, ~0U}));
  }

  // --- the toolstack -----------------------------------------------------------

  void create(const string& node, const string& list, TxId id = 0) {
    toolstack().send(kMkdir, strings({node}), id);
    toolstack().send(kSetPerms, strings({node}) + list, id);
  }

  void grant() {
    const string node =
        pick_.one_in(8) ? pick_.of({"/", "@releaseDomain", "@introduceDomain"}) : path();
    const TxId id = transaction(toolstack());
    create(node, permissions(pick_.below(kGuests + 1)), id);
  }

  void introduce(unsigned domid) {
    toolstack().send(kIntroduce, strings({to_string(domid), "1", to_string(kStorePort)}));
  }

  bool has_old_permissions(DomId domid) {
    const auto& nodes = host_.model().world().head.nodes();
    const auto home = nodes.find(home_of(domid));
    return home != nodes.end() &&
           std::ranges::count(home->second.perms, domid, &protocol::PermEntry::domid) != 0;
  }

  void create_home(DomId domid) {
    create(home_of(domid), strings({"n0", 'r' + to_string(domid)}));
    create(home_of(domid) + "/data", strings({'n' + to_string(domid)}));
    // libxl removes a predecessor's directory first. This toolstack keeps it, so after a failed
    // SET_PERMS it would declare that the predecessor's permissions are those of the new domain.
    if (pick_.one_in(3) || has_old_permissions(domid)) return;
    // These let the daemon adopt the domain after the loss of its journal.
    toolstack().send(kWrite, strings({home_of(domid) + "/vm"}) + "/vm/" + host_.uuid(domid));
    toolstack().send(kWrite, strings({home_of(domid) + "/store/port"}) + to_string(kStorePort));
  }

  void boot(DomId domid) {
    if (!host_.create_domain(domid)) return;
    create_home(domid);
    introduce(domid);
  }

  /// Creates a domain with the next free domid. Each stage can be left out.
  void start_domain() {
    for (unsigned tries = 0; !host_.create_domain(guest_); guest_ = guest_ % kGuests + 1) {
      if (++tries == kGuests) return;
    }
    if (own_domid() != 0) index_ = guest_;
    if (pick_.one_in(4))
      toolstack().send(kSetFeature, strings({to_string(guest_), to_string(pick_.below(17))}));
    if (!pick_.one_in(4)) create_home(guest_);
    if (!pick_.one_in(4)) introduce(guest_);
  }

  void destroy_domain() {
    // Often, one that a transaction of a stub domain depends on.
    for (const auto& [domid, domain] : host_.model().world().domains) {
      if (domain.target != kDomIdInvalid && !host_.client(domid).transactions.empty() &&
          pick_.one_in(2))
        select(domain.target);
    }
    if (pick_.one_in(8) && spend(40)) {  // so that its clean-up needs several batches
      for (int i = 0; i < 20; ++i)
        host_.client(guest_).send(kMkdir, strings({"/shared/" + to_string(i) + string(1900, 'z')}));
      host_.settle();
      if (pick_.one_in(2)) inject_fault();
    }
    for (const unsigned socket : {kToolstack, kToolstack + 1}) {
      if (pick_.one_in(5)) host_.client(socket).send(kRelease, strings({to_string(guest_)}));
    }
    host_.destroy_domain(guest_);
    if (pick_.one_in(6)) host_.destroy_domain(static_cast<DomId>(guest_or_target()));
    if (pick_.one_in(3)) boot(guest_);
  }

  /// Reboots a guest, whose permissions then no longer apply. Prefers one that a node names.
  void replace_guest() {
    if (!spend(3)) return;
    const auto& nodes = host_.model().world().head.nodes();
    const auto node = nodes.find(dense_path());
    auto domid = node == nodes.end() ? DomId{0} : node->second.perms.back().domid;
    if (domid == 0 || domid > kGuests) domid = static_cast<DomId>(any_guest());
    host_.destroy_domain(domid);
    if (pick_.one_in(2)) host_.settle();
    boot(domid);
    host_.settle();
  }

  void suspend_or_resume() {
    if (!pick_.one_in(3)) host_.shut_down_domain(guest_, pick_.of<std::uint8_t>({0, 2, 2, 5}));
    if (pick_.one_in(6)) host_.shut_down_domain(static_cast<DomId>(any_guest()), 3);
    if (pick_.one_in(3)) return;
    if (!pick_.one_in(4)) host_.settle();
    const bool is_soft_reset = pick_.one_in(3);
    host_.resume_domain(guest_, is_soft_reset);
    if (pick_.one_in(4)) host_.shut_down_domain(guest_, 0);  // before the toolstack's request
    if (is_soft_reset || pick_.one_in(2)) return introduce(guest_);  // as xenopsd does
    if (!pick_.one_in(4)) toolstack().send(kResume, strings({to_string(guest_)}));
  }

  void manage_domain() {
    const MessageType type =
        pick_.of({kIntroduce, kIntroduce, kIntroduce, kRelease, kRelease, kResume,
                  kIsDomainIntroduced, kGetDomainPath, kGetFeature, kSetFeature});
    string payload = strings({pick_.one_in(16) ? "x" : any_domid()});
    if (type == kIntroduce)
      payload += strings({"1", to_string(kStorePort + (pick_.one_in(8) ? 1 : 0))});
    if (type == kSetFeature) payload += strings({to_string(pick_.below(17))});
    toolstack().send(type, payload);
    if (pick_.one_in(8)) host_.change_handle(guest_);
  }

  void watch_domains() {
    const string node = pick_.of({"@releaseDomain", "@introduceDomain"});
    if (pick_.one_in(2)) toolstack().send(kSetPerms, strings({node}) + permissions(0));
    string payload = strings({node + pick_.of({"", "", "/1", "/2"})});
    payload += strings({pick_.of({"t", "u"})});
    if (pick_.one_in(2)) payload += strings({pick_.of({"0", "1", "2"})});
    send(kWatch, payload);
  }

  void set_target() { toolstack().send(kSetTarget, strings({any_domid(), any_domid()})); }

  void attach_device(unsigned frontend, unsigned backend, TxId id) {
    recent_paths_[0] = home_of(frontend) + "/device";
    recent_paths_[1] = home_of(backend) + "/backend/" + to_string(frontend);
    create(recent_paths_[0], strings({'n' + to_string(frontend), 'r' + to_string(backend)}), id);
    create(recent_paths_[1], strings({'n' + to_string(backend), 'r' + to_string(frontend)}), id);
  }

  void add_device() {
    const unsigned backend = pick_.below(kGuests + 1);
    attach_device(guest_, backend, transaction(toolstack()));
  }

  void set_quota() {
    const string quota =
        pick_.of({"nodes", "nodes", "memory", "memory", "memory", "watches", "outstanding",
                  "transactions", "transaction-nodes", "transaction-requests", "node-permissions",
                  "path-max", "node-size", "soft-memory"});
    const unsigned unit = quota.ends_with("memory") ? pick_.of({100U, 1000U, 4000U})
                          : quota == "node-size" || quota == "path-max" ? 5
                                                                        : 1;
    const string limit = to_string(unit * pick_.of({0U, 1U, 2U, 2U, 3U, 4U, 5U, 8U, 20U}));
    const string domid = to_string(guest_);
    switch (pick_.below(12)) {
      case 0:
        toolstack().send(kSetQuota, strings({quota, limit}));
        return toolstack().send(kGetQuota, strings({quota}));
      case 1:
        if (quota != "soft-memory")
          toolstack().send(kControl, strings({"quota", "set", quota, limit}));
        return toolstack().send(kGetQuota, strings({domid, quota}));
      case 2:
        host_.cancel_crash();
        return host_.daemon().configure(*config::quota_from_name(quota),
                                        static_cast<std::uint32_t>(std::stoul(limit)));
      default:
        return toolstack().send(kSetQuota, strings({domid, quota, limit}));
    }
  }

  /// Sets a quota of the step's guest to its present usage, or slightly more.
  void tighten_quota() {
    host_.settle();
    const World& world = host_.model().world();
    if (!world.domains.contains(guest_)) return;
    const Usage usage = world.usage(world.head, guest_);
    const auto [quota, used] =
        pick_.of<std::pair<const char*, std::int64_t>>({{"nodes", usage.nodes},
                                                        {"nodes", usage.nodes},
                                                        {"nodes", usage.nodes},
                                                        {"transaction-nodes", 2},
                                                        {"transaction-requests", 2}});
    const std::int64_t limit = used + pick_.below(4);
    toolstack().send(kSetQuota, strings({to_string(guest_), quota, to_string(limit)}));
    host_.settle();
  }

  void control() {
    const string domid = to_string(guest_);
    toolstack().send(
        kControl,
        pick_.of({strings({"check"}), strings({"quota", domid}), strings({"quota", "max", "-r"}),
                  strings({"vxs-enable-ring", domid}), strings({"vxs-quota", domid}),
                  strings({"vxs-nodes", domid}), strings({"vxs-clients"}), strings({"vxs-sockets"}),
                  strings({"vxs-transactions"}), strings({"vxs-watches", recent_paths_[0]}),
                  strings({"vxs-watches", "@releaseDomain"})}));
    // What `vxs status` asks for.
    (void)host_.daemon().server().zombies().find();
    (void)host_.daemon().server().introduced().disabled_guests();
  }

  // --- time and faults ---------------------------------------------------------

  void wait() {
    if (pick_.one_in(6)) return host_.rest();
    host_.pass_time(1000 * pick_.of({30, 300, 1100, 6000, 6000, 21'000, 61'000}));
  }

  void checkpoint() { host_.write_checkpoint(); }

  /// Makes the state pass through one of its stored forms.
  void reload() {
    using enum store::migration::stream::Version;
    const unsigned choice = pick_.below(8);
    if (choice < 2)
      return audit_hot_swap(host_.daemon().server(), host_.model(), choice == 0 ? k1 : k2);
    if (choice < 5) checkpoint();
    if (choice == 2 || !spend(10)) return;
    if (choice == 3) return host_.damage_checkpoint(pick_.below(256) * 37);
    host_.restart(choice == 7 ? Host::Exit::kStop : Host::Exit::kKill);
  }

  /// The daemon can crash at any of these while it serves a request. Two more crash points,
  /// `publish-half` and `slot-freed`, are in functions that an exception cannot leave.
  void arm_crash_point() {
    const char* const point =
        pick_.of({"ring-receive-begun", "ring-received", "received", "event-pending",
                  "request-begun", "transaction-logged", "journal-frame-written",
                  "request-executed", "request-published", "ring-send-begun", "ring-copied",
                  "ring-sent", "send-begun", "sent", "event-served", "events-queued"});
    host_.crash_at(point, pick_.of({0U, 0U, 0U, 1U, 2U, 5U}));
  }

  /// Does something, during which the daemon crashes at a named point or after a number of calls.
  void crash_at() {
    if (!spend(8)) return;
    if (pick_.one_in(2)) send_dense(kWrite, 0);
    if (pick_.one_in(4)) start_transaction();
    host_.settle();
    if (pick_.one_in(3)) {  // so that the next request and its reply wrap
      index_ = guest_;
      const std::uint32_t distance = 1 + pick_.below(18);
      host_.move_indices(guest_, 0 - distance, 0 - distance);
    }
    switch (pick_.below(12)) {
      case 0:
        host_.crash_at(pick_.of({"ring-reset-recorded", "ring-reset-slot", "ring-reset-page",
                                 "ring-reset-begun"}),
                       0);
        return pick_.one_in(2) ? introduce(guest_) : host_.request_ring_reset(guest_);
      case 1:
        host_.crash_at(pick_.of({"checkpoint-written", "checkpoint-renamed"}), 0);
        return checkpoint();
      case 2:
        use_tree();
        host_.iterate();
        host_.crash_at(
            pick_.of({"start-segment-opened", "start-input-counted", "start-client-resumed",
                      "start-client-published", "start-events-fired", "start-rings-restored"}),
            0);
        return host_.restart(Host::Exit::kKill);
      case 3:
        host_.crash_at(pick_.of({"domain-event-pending", "slot-filled", "journal-frame-written"}),
                       0);
        return (this->*pick_.of({&Steps::destroy_domain, &Steps::start_domain,
                                 &Steps::suspend_or_resume}))();
      case 4:
      case 5:
        host_.crash_at({}, pick_.below(6));
        break;
      default:
        arm_crash_point();
    }
    for (unsigned count = 1 + pick_.below(3); count > 0; --count) {
      (this->*pick_.of({&Steps::write, &Steps::write, &Steps::use_tree, &Steps::use_tree,
                        &Steps::watch, &Steps::unwatch, &Steps::start_transaction,
                        &Steps::end_transaction, &Steps::manage_domain, &Steps::remove,
                        &Steps::watch}))();
    }
  }

  /// A guest exhausts its share of a crowded journal, often together with another limit.
  void crowd_journal() {
    index_ = guest_;
    if (pick_.one_in(2))
      toolstack().send(kSetQuota, strings({to_string(guest_), "outstanding", "1"}));
    host_.fill_journal(kJournalBudget / 16 * (10 + pick_.below(4)));
    host_.settle();
    if (pick_.one_in(2)) client().read_limit = 0;
    if (pick_.one_in(2)) client().send(kWatch, strings({"data", string(1500, 'j')}));
    for (unsigned count = 1 + pick_.below(4); count > 0; --count)
      client().send(kWrite, strings({"data/j"}) + string(1000, 'j'));
    host_.settle();
    if (pick_.one_in(2)) reconnect();
    host_.settle();
    if (pick_.one_in(2)) host_.rest();
  }

  void crash() {
    if (spend(10)) host_.crash_later(pick_.below(pick_.of({6U, 6U, 40U})));
  }

  void restart() {
    if (!spend(10)) return;
    if (pick_.one_in(8)) return host_.blame_crashes_on(guest_);
    if (pick_.one_in(6)) host_.fail_xen(false, true);
    using enum Host::Exit;
    host_.restart(pick_.of({kKill, kKill, kKill, kKill, kKill, kStop, kStop, kStopAndLoseJournal}),
                  [this] {
                    if (pick_.one_in(3)) host_.destroy_domain(guest_);
                    if (pick_.one_in(2)) host_.create_domain(guest_);
                  });
  }

  void inject_fault() {
    const unsigned amount = pick_.below(6);
    switch (pick_.below(8)) {
      case 0:
        return host_.lose_notifications();
      case 1:
        return host_.fail_xen(amount % 3 == 1, amount % 3 == 2);
      case 2:
      case 3:
      case 4:
        return host_.fail_journal(amount / 2, pick_.of({1U, 1U, 2U, 6U}));
      default:
        return host_.fill_journal(amount == 0 ? 0 : kJournalBudget / 16 * (8 + amount));
    }
  }

  /// Limits the expensive steps of an input, so that each runs for a fraction of a second.
  bool spend(int cost) { return (budget_ -= cost) >= 0; }

  inline static const string kAnyDomain = to_string(kDomIdAny);

  Host& host_;
  Theme theme_;
  string root_;  ///< the parent of the nodes of the theme
  string stem_;  ///< the common prefix of their names
  std::size_t value_size_;
  std::vector<unsigned> focus_;  ///< the choices of dense_path(), unless it is empty
  Choices pick_;
  unsigned index_ = kToolstack;  ///< the step's client
  DomId guest_ = 1;              ///< the step's guest: its client, unless that is privileged
  std::deque<string> recent_paths_{"/shared/a", "/shared", "/local/domain/1/data", "/"};
  int budget_ = 300;
};

}  // namespace

void run_steps(std::span<const unsigned char> input, const std::function<void(Host&)>& finish) {
  const std::size_t blocks = std::min(input.size() / kStepBytes, kHeaderBlocks + kMaxSteps);
  if (blocks < kHeaderBlocks) return;
  Choices style(input.first(kStepBytes));
  Choices settings(input.subspan(kStepBytes, kStepBytes));
  Host host({.keeps_orphans = settings.one_in(6),
             .has_small_limits = settings.one_in(4),
             .has_unique_ids = settings.one_in(2),
             .has_handles = !settings.one_in(4),
             .has_quiet_guests = style.one_in(6)});
  Steps steps(host, style);
  steps.set_up(settings);
  for (std::size_t block = kHeaderBlocks; block < blocks; ++block)
    steps.run(Choices(input.subspan(block * kStepBytes, kStepBytes)));
  finish(host);
}

void check_final_state(Host& host) {
  host.rest();
  host.client(kToolstack).send(kControl, strings({"check"}));
  host.settle();
  host.restart(Host::Exit::kKill);
  host.rest();
}

}  // namespace vxs::fuzz
