# The daemons use self-signed certificates by default. If you set [metrics] tls-cert and tls-key,
# replace insecureSkipVerify with your certificate authority.
- op: add
  path: /spec/podMetricsEndpoints/0/scheme
  value: https
- op: add
  path: /spec/podMetricsEndpoints/0/tlsConfig
  value: {insecureSkipVerify: true}
- op: add
  path: /spec/podMetricsEndpoints/0/bearerTokenSecret
  value: {name: noverlay-metrics, key: token}
