# A three-member etcd cluster, dedicated to Ottla's metadata. If you already run etcd, use that cluster and omit this file.
apiVersion: v1
kind: Service
metadata:
  name: ottla-etcd
  labels: { app: ottla-etcd }
spec:
  clusterIP: None
  # The members must be able to resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector: { app: ottla-etcd }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla-etcd
  labels: { app: ottla-etcd }
spec:
  serviceName: ottla-etcd
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: ottla-etcd }
  template:
    metadata:
      labels: { app: ottla-etcd }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: ottla-etcd }
      containers:
        - name: etcd
          image: quay.io/coreos/etcd:v3.6.11
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=http://$(POD_NAME).ottla-etcd:2379
            - --initial-advertise-peer-urls=http://$(POD_NAME).ottla-etcd:2380
            - --initial-cluster=ottla-etcd-0=http://ottla-etcd-0.ottla-etcd:2380,ottla-etcd-1=http://ottla-etcd-1.ottla-etcd:2380,ottla-etcd-2=http://ottla-etcd-2.ottla-etcd:2380
            - --auto-compaction-mode=revision
            - --auto-compaction-retention=10000
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          readinessProbe:
            httpGet: { path: /readyz, port: 2381 }
          livenessProbe:
            httpGet: { path: /livez, port: 2381 }
            failureThreshold: 12
          resources:
            requests: { cpu: 200m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 8Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla-etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: ottla-etcd }
---
# Any process that can connect to this etcd can act as a broker, so the cluster's network plugin must enforce this policy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ottla-etcd
spec:
  podSelector:
    matchLabels: { app: ottla-etcd }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - { key: app, operator: In, values: [ottla, ottla-etcd] }
