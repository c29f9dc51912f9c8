# A daemon's certificate is its own, made at its start, unless [metrics] tls-cert and tls-key name another: then take
# insecureSkipVerify away and name the authority here.
- op: add
  path: /spec/podMetricsEndpoints/0/scheme
  value: https
- op: add
  path: /spec/podMetricsEndpoints/0/tlsConfig
  value: {insecureSkipVerify: true}
- op: add
  path: /spec/podMetricsEndpoints/0/bearerTokenSecret
  value: {name: noverlay-metrics, key: token}
