# What an operator has to know of a host's Xenstore. To Prometheus: rule_files of prometheus.yml.
# `vxs status` on the host says the same, and more.
groups:
  - name: vxenstored
    rules:
      - alert: XenstoreDown
        expr: vxenstored_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No vxenstored answers on {{ $labels.instance }}
          description: >-
            No VM can be started, changed or stopped there; those that run go on. See
            `journalctl -t xenstored`, and start it if none runs. Or a stock daemon serves instead:
            `vxs status` tells.

      - alert: XenstoreWritesRefused
        expr: vxenstored_journal_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Xenstore on {{ $labels.instance }} refuses every write
          description: The journal takes none. `vxs status` names its directory; make room there.

      - alert: XenstoreMetricsOld
        expr: time() - node_textfile_mtime_seconds{file=~".*vxenstored[.]prom"} > 300
        labels: {severity: warning}
        annotations:
          summary: Nothing is known of Xenstore on {{ $labels.instance }}
          description: The file of metrics is old. See `systemctl status vxenstored-metrics.timer`.

      - alert: XenstoreRestartsOften
        expr: increase(vxenstored_starts_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: vxenstored on {{ $labels.instance }} dies again and again
          description: Clients stay connected and wait meanwhile. See `journalctl -t xenstored`.

      - alert: XenstoreRequestKillsDaemon
        expr: vxenstored_killing_requests > 0
        labels: {severity: warning}
        annotations:
          summary: A request killed vxenstored on {{ $labels.instance }} until it was refused
          description: It is kept in a file that `vxs status` names. Report it, and remove the file.

      - alert: XenstoreUnsupervised
        expr: vxenstored_supervised == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: vxenstored on {{ $labels.instance }} has no supervisor
          description: When the daemon ends everybody is disconnected. Start it by vxenstored.service.

      - alert: XenstoreJournalNearlyFull
        expr: vxenstored_journal_bytes > 0.75 * vxenstored_journal_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The journal of Xenstore on {{ $labels.instance }} is nearly full
          description: Guests that write much have to wait. `vxs top` says who writes most.

      - alert: XenstoreJournalLacksRoom
        expr: >-
          vxenstored_filesystem_free_bytes{beside="journal"}
          < ignoring(beside) (vxenstored_journal_limit_bytes - vxenstored_journal_bytes)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The file system of the journal of Xenstore on {{ $labels.instance }} is nearly full
          description: >-
            {{ $value | humanize1024 }}B are free, less than the journal may still take. Without room
            every write is refused. `vxs status` names its directory; make room there.

      - alert: XenstoreHistoryNotWritten
        expr: vxenstored_history_state{state!~"ok|off"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The history of Xenstore on {{ $labels.instance }} is {{ $labels.state }}
          description: >-
            The store goes on, and what happens now will be missing in the history. `vxs status` says
            what to do; resting means that its file system is nearly full.

      - alert: XenstoreHistoryRestsSoon
        expr: >-
          vxenstored_filesystem_free_bytes{beside="history"}
          < ignoring(beside) 2 * vxenstored_history_keeps_free_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk below the history of Xenstore on {{ $labels.instance }} is nearly full
          description: >-
            {{ $value | humanize1024 }}B are free. Make room there, or the history will rest.

      - alert: XenstoreGuestStopped
        expr: time() - vxenstored_domain_stopped_timestamp_seconds < 600
        labels: {severity: info}
        annotations:
          summary: >-
            VM {{ $labels.name }} (domain {{ $labels.domid }}) on {{ $labels.instance }} reached its limit
            of {{ $labels.quota }}
          description: >-
            Xenstore refuses it more, and its drivers may fail. `vxs quota {{ $labels.domid }}` says
            what it uses.

      - alert: XenstoreReplicationBehind
        expr: vxenstored_replication_behind_seconds > 60 or vxenstored_replication_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The copy of Xenstore of {{ $labels.instance }} in etcd is old
          description: Should the host die, its last changes are lost. `vxs status` says what is wrong.
