# Prometheus for a cluster whose nodes have listen.metrics = "ADDRESS:7602".
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]
scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ["10.0.0.1:7602", "10.0.1.1:7602", "10.0.2.1:7602"]
  # Verifiers with metrics_listen = "ADDRESS:7701".
  # - job_name: holdfast-verifier
  #   static_configs:
  #     - targets: ["10.0.9.1:7701"]
