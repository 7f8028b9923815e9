# Generated from deploy/helm/ottla by "npm run interop -- chart-manifests". See docs/operate/kubernetes.md.
---
# Any process that can use this etcd can act as a broker. Without TLS, only this policy prevents that.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ottla-cluster-etcd
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "etcd"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: "ottla-cluster"
      app.kubernetes.io/component: etcd
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2381 }]
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: ottla
              app.kubernetes.io/instance: "ottla-cluster"
              app.kubernetes.io/component: broker
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: ottla
              app.kubernetes.io/instance: "ottla-cluster"
              app.kubernetes.io/component: etcd
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla-cluster-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: "ottla-cluster"
      app.kubernetes.io/component: broker
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla-cluster-etcd
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "etcd"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: "ottla-cluster"
      app.kubernetes.io/component: etcd
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ottla-cluster-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ottla-cluster-config
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
data:
  ottla-cluster-broker-0.properties: |
    node.id=0
    advertised.listeners=CLIENT://ottla-cluster-broker-0.ottla-cluster-broker.ottla.svc:9092,INTERNAL://ottla-cluster-broker-0.ottla-cluster-broker.ottla.svc:9091
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    config.providers=directory,env
    config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    default.replication.factor=3
    inter.broker.listener.name=INTERNAL
    listener.name.client.ssl.keystore.location=/mnt/tls/client/tls-combined.pem
    listener.name.client.ssl.keystore.type=PEM
    listener.name.internal.ssl.client.auth=required
    listener.name.internal.ssl.keystore.location=/mnt/tls/internal/tls-combined.pem
    listener.name.internal.ssl.keystore.type=PEM
    listener.name.internal.ssl.truststore.location=/mnt/tls/internal/ca.crt
    listener.name.internal.ssl.truststore.type=PEM
    listener.security.protocol.map=CLIENT:SASL_SSL,INTERNAL:SSL,EXTERNAL:SASL_SSL
    listeners=CLIENT://:9092,INTERNAL://:9091
    log.dirs=/var/lib/kafka/data/log
    metadata.store=etcds://ottla-cluster-etcd-0.ottla-cluster-etcd.ottla.svc:2379,ottla-cluster-etcd-1.ottla-cluster-etcd.ottla.svc:2379,ottla-cluster-etcd-2.ottla-cluster-etcd.ottla.svc:2379/ottla?ca=/mnt/tls/internal/ca.crt&cert=/mnt/tls/internal/tls.crt&key=/mnt/tls/internal/tls.key
    min.insync.replicas=2
    sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
    super.users=User:CN=ottla-internal
  ottla-cluster-broker-1.properties: |
    node.id=1
    advertised.listeners=CLIENT://ottla-cluster-broker-1.ottla-cluster-broker.ottla.svc:9092,INTERNAL://ottla-cluster-broker-1.ottla-cluster-broker.ottla.svc:9091
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    config.providers=directory,env
    config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    default.replication.factor=3
    inter.broker.listener.name=INTERNAL
    listener.name.client.ssl.keystore.location=/mnt/tls/client/tls-combined.pem
    listener.name.client.ssl.keystore.type=PEM
    listener.name.internal.ssl.client.auth=required
    listener.name.internal.ssl.keystore.location=/mnt/tls/internal/tls-combined.pem
    listener.name.internal.ssl.keystore.type=PEM
    listener.name.internal.ssl.truststore.location=/mnt/tls/internal/ca.crt
    listener.name.internal.ssl.truststore.type=PEM
    listener.security.protocol.map=CLIENT:SASL_SSL,INTERNAL:SSL,EXTERNAL:SASL_SSL
    listeners=CLIENT://:9092,INTERNAL://:9091
    log.dirs=/var/lib/kafka/data/log
    metadata.store=etcds://ottla-cluster-etcd-0.ottla-cluster-etcd.ottla.svc:2379,ottla-cluster-etcd-1.ottla-cluster-etcd.ottla.svc:2379,ottla-cluster-etcd-2.ottla-cluster-etcd.ottla.svc:2379/ottla?ca=/mnt/tls/internal/ca.crt&cert=/mnt/tls/internal/tls.crt&key=/mnt/tls/internal/tls.key
    min.insync.replicas=2
    sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
    super.users=User:CN=ottla-internal
  ottla-cluster-broker-2.properties: |
    node.id=2
    advertised.listeners=CLIENT://ottla-cluster-broker-2.ottla-cluster-broker.ottla.svc:9092,INTERNAL://ottla-cluster-broker-2.ottla-cluster-broker.ottla.svc:9091
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    config.providers=directory,env
    config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    default.replication.factor=3
    inter.broker.listener.name=INTERNAL
    listener.name.client.ssl.keystore.location=/mnt/tls/client/tls-combined.pem
    listener.name.client.ssl.keystore.type=PEM
    listener.name.internal.ssl.client.auth=required
    listener.name.internal.ssl.keystore.location=/mnt/tls/internal/tls-combined.pem
    listener.name.internal.ssl.keystore.type=PEM
    listener.name.internal.ssl.truststore.location=/mnt/tls/internal/ca.crt
    listener.name.internal.ssl.truststore.type=PEM
    listener.security.protocol.map=CLIENT:SASL_SSL,INTERNAL:SSL,EXTERNAL:SASL_SSL
    listeners=CLIENT://:9092,INTERNAL://:9091
    log.dirs=/var/lib/kafka/data/log
    metadata.store=etcds://ottla-cluster-etcd-0.ottla-cluster-etcd.ottla.svc:2379,ottla-cluster-etcd-1.ottla-cluster-etcd.ottla.svc:2379,ottla-cluster-etcd-2.ottla-cluster-etcd.ottla.svc:2379/ottla?ca=/mnt/tls/internal/ca.crt&cert=/mnt/tls/internal/tls.crt&key=/mnt/tls/internal/tls.key
    min.insync.replicas=2
    sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
    super.users=User:CN=ottla-internal
  command.properties: |
    security.protocol=SSL
    ssl.keystore.type=PEM
    ssl.keystore.location=/mnt/tls/internal/tls-combined.pem
    ssl.truststore.type=PEM
    ssl.truststore.location=/mnt/tls/internal/ca.crt
---
apiVersion: v1
kind: Service
metadata:
  name: ottla-cluster-etcd
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "etcd"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  clusterIP: None
  # The members must resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/component: etcd
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
# The bootstrap address.
apiVersion: v1
kind: Service
metadata:
  name: ottla-cluster
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/component: broker
  ports:
    - { name: client, port: 9092 }
---
# The brokers' own names. A broker replicates, and may lead partitions, before its pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: ottla-cluster-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/component: broker
  ports:
    - { name: client, port: 9092 }
    - { name: internal, port: 9091 }
    - { name: metrics, port: 9644 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla-cluster-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
  annotations:
    ottla/layout: "etcd.enabled=true, etcd.url=unset, tls.enabled=true"
spec:
  serviceName: ottla-cluster-broker
  replicas: 3
  # A broker that is down must not keep the others from starting. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: "ottla-cluster"
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: "broker"
        app.kubernetes.io/instance: "ottla-cluster"
        app.kubernetes.io/name: "ottla"
      annotations:
        ottla/settings: "d4f5f5d6ab22d3197510eb891476c3928e679ef278e88b19b95d6ff6a32bba27"
    spec:
      # Otherwise a Service with the name "kafka" would set variables that look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: broker
                app.kubernetes.io/instance: ottla-cluster
                app.kubernetes.io/name: ottla
            topologyKey: kubernetes.io/hostname
      serviceAccountName: ottla-cluster-broker
      terminationGracePeriodSeconds: 60
      containers:
        - name: broker
          image: "localhost/ottla:0.7.0-dev"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: OTTLA_CONFIG
              value: /mnt/shared/config/$(POD_NAME).properties
            - name: OTTLA_CONFIG_REQUIRED
              value: 'true'
            - name: OTTLA_HTTP
              value: 0.0.0.0:9644
            - name: OTTLA_BOOTSTRAP
              value: $(POD_NAME).ottla-cluster-broker.ottla.svc:9091
            - name: OTTLA_COMMAND_CONFIG
              value: /mnt/shared/config/command.properties
          ports:
            - { name: client, containerPort: 9092 }
            - { name: internal, containerPort: 9091 }
            - { name: metrics, containerPort: 9644 }
          # The pod becomes ready, and a rolling update continues, only when each of its brokers has rejoined every ISR.
          startupProbe:
            httpGet: { path: /in-sync, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 4320
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /live, port: metrics }
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"1","memory":"1Gi"}}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kafka/data }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /mnt/shared/config, readOnly: true }
            - { name: tls-internal, mountPath: /mnt/tls/internal, readOnly: true }
            - { name: tls-client, mountPath: /mnt/tls/client, readOnly: true }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: { name: ottla-cluster-config }
        - name: tls-internal
          secret: { secretName: ottla-cluster-internal-tls }
        - name: tls-client
          secret: { secretName: ottla-cluster-client-tls }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "100Gi" }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla-cluster-etcd
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "etcd"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  serviceName: ottla-cluster-etcd
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: "ottla-cluster"
      app.kubernetes.io/component: etcd
  template:
    metadata:
      labels:
        app.kubernetes.io/component: "etcd"
        app.kubernetes.io/instance: "ottla-cluster"
        app.kubernetes.io/name: "ottla"
    spec:
      # Otherwise a Service with the name "kafka" would set variables that look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: etcd
                app.kubernetes.io/instance: ottla-cluster
                app.kubernetes.io/name: ottla
            topologyKey: kubernetes.io/hostname
      containers:
        - name: etcd
          image: "quay.io/coreos/etcd:v3.6.11"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=https://0.0.0.0:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=https://$(POD_NAME).ottla-cluster-etcd.ottla.svc:2379
            - --initial-advertise-peer-urls=https://$(POD_NAME).ottla-cluster-etcd.ottla.svc:2380
            - --initial-cluster=ottla-cluster-etcd-0=https://ottla-cluster-etcd-0.ottla-cluster-etcd.ottla.svc:2380,ottla-cluster-etcd-1=https://ottla-cluster-etcd-1.ottla-cluster-etcd.ottla.svc:2380,ottla-cluster-etcd-2=https://ottla-cluster-etcd-2.ottla-cluster-etcd.ottla.svc:2380
            - --auto-compaction-mode=revision
            - --auto-compaction-retention=10000
            - --cert-file=/mnt/tls/tls.crt
            - --key-file=/mnt/tls/tls.key
            - --trusted-ca-file=/mnt/tls/ca.crt
            - --client-cert-auth
            - --peer-cert-file=/mnt/tls/tls.crt
            - --peer-key-file=/mnt/tls/tls.key
            - --peer-trusted-ca-file=/mnt/tls/ca.crt
            - --peer-client-cert-auth
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: '/health?exclude=NOSPACE', port: metrics }
            timeoutSeconds: 5
          # A restart does not help a member that lacks a quorum, so this probe asks only the member itself.
          livenessProbe:
            httpGet: { path: '/health?exclude=NOSPACE&serializable=true', port: metrics }
            timeoutSeconds: 10
            failureThreshold: 30
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"200m","memory":"512Mi"}}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            - { name: tls, mountPath: /mnt/tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: ottla-cluster-etcd-tls }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "8Gi" }
---
# A client certificate from this CA grants access to etcd and the INTERNAL listener, so the release shares its CA with nothing else.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ottla-cluster-ca
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "tls"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  secretName: ottla-cluster-ca
  issuerRef: { name: ottla-cluster-root }
  isCA: true
  commonName: ottla-cluster-ca
  duration: 87600h
  # A renewal keeps the key, so that old and new certificates trust each other.
  privateKey: { rotationPolicy: Never }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ottla-cluster-internal
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "tls"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  secretName: ottla-cluster-internal-tls
  issuerRef: {"name":"ottla-cluster-ca"}
  commonName: ottla-internal
  usages: [digital signature, key encipherment, server auth, client auth]
  dnsNames:
    - '*.ottla-cluster-broker.ottla.svc'
  privateKey: { encoding: PKCS8, rotationPolicy: Always }
  additionalOutputFormats: [{ type: CombinedPEM }]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ottla-cluster-client
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "tls"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  secretName: ottla-cluster-client-tls
  issuerRef: {"name":"ottla-cluster-ca"}
  commonName: ottla-client
  usages: [digital signature, key encipherment, server auth]
  dnsNames:
    - '*.ottla-cluster-broker.ottla.svc'
    - ottla-cluster
    - ottla-cluster.ottla
    - ottla-cluster.ottla.svc
    - ottla-cluster.ottla.svc.cluster.local
  privateKey: { encoding: PKCS8, rotationPolicy: Always }
  additionalOutputFormats: [{ type: CombinedPEM }]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ottla-cluster-etcd
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "tls"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  secretName: ottla-cluster-etcd-tls
  issuerRef: {"name":"ottla-cluster-ca"}
  commonName: ottla-etcd
  usages: [digital signature, key encipherment, server auth, client auth]
  dnsNames:
    - ottla-cluster-etcd-0.ottla-cluster-etcd.ottla.svc
    - ottla-cluster-etcd-1.ottla-cluster-etcd.ottla.svc
    - ottla-cluster-etcd-2.ottla-cluster-etcd.ottla.svc
  privateKey: { encoding: PKCS8, rotationPolicy: Always }
  additionalOutputFormats: [{ type: CombinedPEM }]
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: ottla-cluster-root
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "tls"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: ottla-cluster-ca
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "tls"
    app.kubernetes.io/instance: "ottla-cluster"
    app.kubernetes.io/name: "ottla"
spec:
  ca: { secretName: ottla-cluster-ca }
