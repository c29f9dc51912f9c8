# For hack/upgrade. Port 7099 is allowed, 7098 is denied only on egress, and 7097 only on ingress.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {namespace: guarded, name: upgrade}
spec:
  podSelector: {}
  ingress:
  - {from: [{podSelector: {}}], ports: [{port: 7098}, {port: 7099}]}
  egress:
  - {to: [{podSelector: {}}], ports: [{port: 7097}, {port: 7099}]}
