# Routes for the alerts of alerts.yml. Replace the hosts of `pager` and `team` by your own.
route:
  receiver: team
  group_by: [job, alertname]
  repeat_interval: 24h
  routes:
    # P1: respond within 30 minutes, recover within 4 hours. The pager repeats within the first of these limits.
    - matchers: [service="holdfast", priority="P1"]
      receiver: pager
      group_wait: 10s
      repeat_interval: 10m
      continue: true
    # P1 and P2 open a ticket with a report of the cluster.
    - matchers: [service="holdfast", priority=~"P1|P2"]
      receiver: ticket
      group_wait: 10s
      repeat_interval: 4d
      continue: true
    - matchers: [service="holdfast"]
      receiver: team

# Failing writes explain these.
inhibit_rules:
  - source_matchers: [alertname="HoldfastWritesFailing"]
    target_matchers: [alertname=~"HoldfastReplicaLagging|HoldfastNotSelfHealing|HoldfastNodeNotReady|HoldfastPushesSlow"]
    equal: [job]

receivers:
  - name: pager
    webhook_configs:
      - url: https://pager.example.org/alertmanager
  - name: team
    webhook_configs:
      - url: https://chat.example.org/alertmanager
  # `holdfast admin webhook`
  - name: ticket
    webhook_configs:
      - url: http://127.0.0.1:7610/
        send_resolved: false
        http_config:
          authorization:
            credentials_file: /etc/alertmanager/holdfast.token
