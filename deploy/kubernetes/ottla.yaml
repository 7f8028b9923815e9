# Three brokers, each on its own node. deploy/README.md shows how to create the secret "ottla" with the settings, certificate and users.
apiVersion: v1
kind: Service
metadata:
  name: ottla
  labels: { app: ottla }
spec:
  clusterIP: None
  # The brokers must be able to resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector: { app: ottla }
  ports:
    - { name: clients, port: 9093 }
    - { name: metrics, port: 9644 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla
  labels: { app: ottla }
spec:
  serviceName: ottla
  replicas: 3
  podManagementPolicy: Parallel
  # During a rolling update, this gives a broker's replicas time to rejoin the ISR before the next broker stops.
  minReadySeconds: 30
  selector:
    matchLabels: { app: ottla }
  template:
    metadata:
      labels: { app: ottla }
    spec:
      # Otherwise a service with the name "kafka" would set variables that look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: ottla }
      containers:
        - name: ottla
          image: ottla
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # The broker claims an unused id at its first start, and stores the id in its volume.
            - name: KAFKA_ADVERTISED_LISTENERS
              value: SASL_SSL://$(POD_NAME).ottla.$(POD_NAMESPACE).svc:9093
            - name: KAFKA_LOG_DIRS
              value: /var/lib/kafka/data/log
            - name: OTTLA_HTTP
              value: 0.0.0.0:9644
            - name: OTTLA_ADD_SCRAM
              valueFrom:
                secretKeyRef: { name: ottla, key: users.scram }
          ports:
            - { name: clients, containerPort: 9093 }
            - { name: metrics, containerPort: 9644 }
          # After a crash, a broker recovers its logs before it serves clients.
          startupProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
          livenessProbe:
            httpGet: { path: /live, port: metrics }
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: { cpu: '1', memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/kafka/data }
            - { name: settings, mountPath: /mnt/shared/config, readOnly: true }
      volumes:
        - name: settings
          secret: { secretName: ottla }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: ottla }
