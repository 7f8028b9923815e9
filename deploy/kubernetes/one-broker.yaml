# Generated from deploy/helm/ottla by "npm run interop -- chart-manifests". See docs/operate/kubernetes.md.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ottla-single-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/name: "ottla"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ottla-single-config
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/name: "ottla"
data:
  ottla-single-broker-0.properties: |
    node.id=0
    advertised.listeners=CLIENT://ottla-single-broker-0.ottla-single-broker.ottla.svc:9092,INTERNAL://ottla-single-broker-0.ottla-single-broker.ottla.svc:9091
    config.providers=directory,env
    config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    default.replication.factor=1
    inter.broker.listener.name=INTERNAL
    listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
    listeners=CLIENT://:9092,INTERNAL://:9091
    log.dirs=/var/lib/kafka/data/log
    min.insync.replicas=1
---
# The bootstrap address.
apiVersion: v1
kind: Service
metadata:
  name: ottla-single
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/name: "ottla"
spec:
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/component: broker
  ports:
    - { name: client, port: 9092 }
---
# The brokers' own names. A broker replicates, and may lead partitions, before its pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: ottla-single-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/name: "ottla"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ottla
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/component: broker
  ports:
    - { name: client, port: 9092 }
    - { name: internal, port: 9091 }
    - { name: metrics, port: 9644 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla-single-broker
  namespace: "ottla"
  labels:
    app.kubernetes.io/component: "broker"
    app.kubernetes.io/instance: "ottla-single"
    app.kubernetes.io/name: "ottla"
  annotations:
    ottla/layout: "etcd.enabled=false, etcd.url=unset, tls.enabled=false"
spec:
  serviceName: ottla-single-broker
  replicas: 1
  # A broker that is down must not keep the others from starting. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: "ottla-single"
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: "broker"
        app.kubernetes.io/instance: "ottla-single"
        app.kubernetes.io/name: "ottla"
      annotations:
        ottla/settings: "d60c1155997a98e2b6589de5ade29a56669953ef10822c9f9bc34906414a9229"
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
                app.kubernetes.io/instance: ottla-single
                app.kubernetes.io/name: ottla
            topologyKey: kubernetes.io/hostname
      serviceAccountName: ottla-single-broker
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
              value: $(POD_NAME).ottla-single-broker.ottla.svc:9091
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
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: { name: ottla-single-config }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "100Gi" }
