# Objects with a secret in every place where one can be. Each secret contains the word HUSH.
apiVersion: v1
kind: ConfigMap
metadata: {name: mounted, namespace: noverlay-system}
data:
  other: HUSH-other-key
  noverlay.conf: |
    # HUSH-comment
    [default]
    transport = no-overlay
    cluster-subnets = 10.128.0.0/16/24
    [no-overlay]
    outbound-snat = enabled
    routing = managed
    [bgp-managed]
    topology = route-reflector
    [ovn]
    topology = build
    [kubernetes]
    token = HUSH-token
    apiserver = https://admin:HUSH-url@192.0.2.9
    kubeconfig = https://admin:HUSH-known-key@192.0.2.9
---
apiVersion: v1
kind: Pod
metadata:
  name: cluster-manager-1
  namespace: noverlay-system
  labels: {app.kubernetes.io/name: cluster-manager}
spec:
  serviceAccountName: cluster-manager
  nodeName: n1
  containers:
  - name: cluster-manager
    image: noverlay/cluster-manager:1
    command: [cluster-manager, --config, /etc/noverlay/noverlay.conf, --token=HUSH-command]
    env: [{name: HTTPS_PROXY, value: "http://u:HUSH-proxy@192.0.2.9"}]
    volumeMounts: [{name: config, mountPath: /etc/noverlay}]
  volumes: [{name: config, configMap: {name: mounted}}]
---
apiVersion: v1
kind: Namespace
metadata: {name: shop, annotations: {example.com/webhook: HUSH-namespace}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: shop}
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  namespace: shop
  labels: {key: HUSH-label, app: web, tier: front}
  annotations:
    example.com/key: HUSH-annotation
    k8s.ovn.org/pod-networks: '{"default":{"ip_addresses":["10.128.0.5/24"],"role":"primary"}}'
spec:
  nodeName: n1
  containers: [{name: web, image: web, ports: [{name: https, containerPort: 8443}], args: [HUSH-argument], env: [{name: KEY, value: HUSH-variable}]}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ovnkube-node, namespace: shop}
spec:
  selector: {matchLabels: {app: ovnkube}}
  template:
    metadata: {labels: {app: ovnkube}}
    spec:
      containers:
      - name: ovnkube
        image: ovnkube
        args: [--ipsec-psk=HUSH-flag]
        env: [{name: ENABLE_IPSEC, value: "true"}, {name: IPSEC_PSK, value: HUSH-psk}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: frr-k8s-frr-startup, namespace: frr-k8s-system}
data:
  daemons: bgpd_options="-A 127.0.0.1 -p 0 --key HUSH-option"
  frr.conf: password HUSH-vty
---
apiVersion: v1
kind: Secret
metadata: {name: peering, namespace: frr-k8s-system}
type: kubernetes.io/basic-auth
stringData: {password: HUSH-of-a-secret}
---
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: outside, namespace: frr-k8s-system}
spec:
  bgp:
    routers:
    - asn: 64512
      neighbors:
      - {address: 192.0.2.1, asn: 65001, password: HUSH-inline}
      - {address: 192.0.2.2, asn: 65001}
      - {address: 192.0.2.3, asn: 65001, passwordSecret: {name: peering}}
  raw:
    rawConfig: |
      ! HUSH-raw-comment
      router bgp 64512
       neighbor 192.0.2.2 password HUSH-raw
       neighbor 192.0.2.2 pass HUSH-abbreviated
       neighbor 192.0.2.2 description HUSH-description
      exit
      key chain k
       key 1
        key-string HUSH-key
       exit
      exit
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: vendor, namespace: shop}
spec:
  config: '{"type": "vendor", "ipam": {"apiKey": "HUSH-cni"}}'
---
{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRNodeState, metadata: {name: n1}}
---
{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRNodeState, metadata: {name: n2}}
---
{apiVersion: frrk8s.metallb.io/v1beta1, kind: BGPSessionState, metadata: {name: s1, namespace: frr-k8s-system}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: shop, labels: {key: HUSH-policy}}
spec:
  podSelector: {matchLabels: {app: web}, matchExpressions: [{key: tier, operator: Exists}]}
  ingress: [{ports: [{port: https}]}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop, labels: {key: HUSH-service}, annotations: {example.com/key: HUSH-balancer}}
spec: {ports: [{port: 443}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web, key: HUSH-slice}}
addressType: IPv4
ports: [{port: 8443}]
endpoints: [{addresses: [10.128.0.5]}]
