# Like alerts_test.yml, but for alerts that take weeks to fire.
rule_files: [/etc/prometheus/rules/provision.yml]
evaluation_interval: 1h

tests:
  - name: certificates near their end, past it, and unwatched
    interval: 1h
    input_series:
      - {series: 'provision_certificate_not_after_seconds{certificate="docker", file="cert.pem", node="n1"}', values: "1728000x480"}
      - {series: 'provision_certificate_not_after_seconds{certificate="swarm", file="swarm-node.crt", node="n1"}', values: "1728000x480"}
      - {series: 'node_textfile_mtime_seconds{file="/x/certificates.prom", node="n1"}', values: "0+3600x200 720000x280"}
    alert_rule_test:
      - {alertname: CertificateExpiresSoon, eval_time: 5d}
      - alertname: CertificateExpiresSoon
        eval_time: 7d
        exp_alerts:
          - exp_labels: {severity: warning, certificate: docker, file: cert.pem, node: n1}
            exp_annotations: {summary: "n1: cert.pem expires in 13d 0h 0m 0s"}
      - {alertname: CertificateExpired, eval_time: 19d}
      - alertname: CertificateExpired
        eval_time: 20d
        exp_alerts:
          - exp_labels: {severity: critical, certificate: docker, file: cert.pem, node: n1}
            exp_annotations: {summary: "n1: cert.pem has expired"}
          - exp_labels: {severity: critical, certificate: swarm, file: swarm-node.crt, node: n1}
            exp_annotations: {summary: "n1: swarm-node.crt has expired"}
      - {alertname: CertificatesUnwatched, eval_time: 199h}
      - alertname: CertificatesUnwatched
        eval_time: 205h
        exp_alerts:
          - exp_labels: {severity: warning, file: /x/certificates.prom, node: n1}
            exp_annotations: {summary: "n1: the certificates have not been checked for three hours"}
