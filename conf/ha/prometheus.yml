# Scrapes the cluster in this folder. The alert rules need job names that start with "castor".
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - ../prometheus/alerts.yml

scrape_configs:
  - job_name: castor-broker
    static_configs:
      - targets: ["127.0.0.1:5560", "127.0.0.1:5561", "127.0.0.1:5562"]
  - job_name: castor-controller
    static_configs:
      - targets: ["127.0.0.1:5570", "127.0.0.1:5571", "127.0.0.1:5572"]
  - job_name: castor-namesrv
    static_configs:
      - targets: ["127.0.0.1:5580"]
  - job_name: castor-proxy
    static_configs:
      - targets: ["127.0.0.1:5590"]
