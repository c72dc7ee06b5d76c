#include "replication/ha/service/ha_history.hh"

#include <sys/eventfd.h>

#include <algorithm>
#include <atomic>
#include <thread>
#include <utility>

#include "replication/ha/lease/lease_socket.hh"
#include "replication/ha/service/ha_directories.hh"
#include "replication/pool/os.hh"

namespace vxs::replication {
namespace {

class SharingThread final : public HaHistory {
 public:
  SharingThread(const std::string& host, const ServeOptions& serve, HaCopy& copy,
                std::unique_ptr<Etcd> etcd, Descriptor listener, Descriptor event)
      : etcd_(std::move(etcd)),
        sharer_(HistorySharer::create(
            {.host = host,
             .store = serve.store,
             .rules_file = HaDirectories{serve.run_dir, serve.state_dir}.rules_file(),
             .config = copy.config(),
             .copy = copy,
             .etcd = *etcd_,
             .env = *env_,
             .clock = now,
             .send_grant = [this](const auto& grant) { channel_.send(grant.format()); }})),
        listener_(std::move(listener)),
        wake_(std::move(event)),
        thread_([this](const std::stop_token& stop) { run(stop); }) {}
  ~SharingThread() override {
    thread_.request_stop();
    view_.cancellation.request_stop();
    wake();
  }

  void update(Leader& leader) override {
    leader.set_yielding(should_yield_);
    const std::scoped_lock lock(mutex_);
    if (view_.update(leader)) wake();
    if (view_.is_leader && now() < leader.lease().expiry)
      view_.leased_at = HistoryAgeMeter::Clock::now();
  }

 private:
  void wake() { (void)::eventfd_write(wake_.get(), 1); }

  StoreView view() {
    const std::scoped_lock lock(mutex_);
    return view_;
  }

  void receive_notice() {
    while (Descriptor socket = accept_daemon(listener_)) {
      sharer_->on_daemon_exit();
      channel_ = client::SharingChannel(std::move(socket));
    }
    if (const auto text = channel_.receive())
      sharer_->on_notice(client::HistoryNotice::parse(*text));
    if (!channel_.is_open()) sharer_->on_daemon_exit();
  }

  void run(const std::stop_token& stop) {
    for (Time delay{};;) {
      wait_readable({wake_.get(), listener_.get(), channel_.is_open() ? channel_.fd() : -1},
                    now() + delay);
      eventfd_t count = 0;
      (void)::eventfd_read(wake_.get(), &count);
      if (stop.stop_requested()) return;
      StoreView current = view();
      receive_notice();
      delay = sharer_->run_round(std::move(current));
      should_yield_ = sharer_->should_yield();
    }
  }

  const std::unique_ptr<Etcd> etcd_;
  const std::unique_ptr<Env> env_ = make_posix_env();
  const std::unique_ptr<HistorySharer> sharer_;
  const Descriptor listener_, wake_;
  client::SharingChannel channel_;
  std::mutex mutex_;  ///< for `view_`
  StoreView view_;
  std::atomic<bool> should_yield_ = false;
  std::jthread thread_;
};

}  // namespace

Result<std::unique_ptr<HaHistory>> start_ha_history(const std::string& host, ClientOptions client,
                                                    const ServeOptions& serve, HaCopy& copy,
                                                    Tunnels& tunnels) {
  client.call_timeout = std::max(client.call_timeout, std::chrono::milliseconds(1000));
  auto etcd = VXS_TRY(connect(client));
  Descriptor listener =
      VXS_TRY(listen_for_daemon(serve.run_dir + '/' + client::kSharingSocketName));
  Descriptor wake(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!wake) return os_error("cannot create an eventfd", errno);
  copy.set_tunnels(tunnels);
  return std::make_unique<SharingThread>(host, serve, copy, std::move(etcd), std::move(listener),
                                         std::move(wake));
}

}  // namespace vxs::replication
