# On a saturated node, a container gets CPU time in proportion to its request.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: node-agent
        resources:
          requests: {cpu: 100m, memory: 192Mi}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: northbound
        resources:
          requests: {cpu: 25m, memory: 64Mi}
      - name: southbound
        resources:
          requests: {cpu: 50m, memory: 160Mi}
      - name: northd
        resources:
          requests: {cpu: 125m, memory: 192Mi}
      - name: controller
        resources:
          requests: {cpu: 200m, memory: 384Mi}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: openvswitch
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: openvswitch
        resources:
          requests: {cpu: 200m, memory: 256Mi}
