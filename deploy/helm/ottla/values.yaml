# The defaults run one broker, without TLS or authentication. docs/operate/kubernetes.md explains the other setups.

image:
  # No image is published. Build deploy/Dockerfile, and push it to your registry or load it into a local cluster under this name.
  repository: localhost/ottla
  # Empty means the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  # The names of Secrets.
  pullSecrets: []

# More than one broker needs etcd. Drain the highest-numbered brokers before you lower this.
brokers: 1
# Broker settings, such as `num.partitions: 6`. A change restarts the brokers one at a time.
settings: {}
storage:
  size: 100Gi
  # Empty means the cluster's default class.
  className: ''
resources:
  requests: { cpu: '1', memory: 1Gi }
  limits: { memory: 1Gi }
# The time that a starting broker gets to recover its logs and rejoin every ISR, before Kubernetes restarts it.
startupMinutesMax: 360

etcd:
  # Runs three etcd members for the metadata. Fixed at installation.
  enabled: false
  # The URL of your own etcd instead, as in the setting metadata.store.
  url: ''
  image: quay.io/coreos/etcd:v3.6.11
  storage: { size: 8Gi, className: '' }
  resources:
    requests: { cpu: 200m, memory: 512Mi }
    limits: { memory: 512Mi }

tls:
  # Encrypts all connections to the brokers and to the chart's etcd. Needs cert-manager 1.15 or later. Fixed at installation.
  enabled: false
  # The issuer of the certificate that clients see, such as { name: company, kind: ClusterIssuer }. Empty means the release's own CA.
  issuerRef: {}

sasl:
  # Clients authenticate with SCRAM, and may do only what ACLs allow. Needs TLS.
  enabled: false
  # The names of users who may do everything.
  superUsers: []

external:
  # A listener for clients outside Kubernetes, with one Service for each broker.
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # The address that clients use for each broker: { host, port, annotations }. With NodePort, `port` is the node port.
  brokers: []
  # Annotations for all of these Services.
  annotations: {}
  # The address ranges that a load balancer admits. Empty means all.
  sourceRanges: []
  # The issuer of this listener's certificate. Empty means tls.issuerRef.
  issuerRef: {}
  # Without SASL, everybody who reaches this listener may do everything.
  allowAnonymous: false

zones:
  # Spreads brokers and etcd members over zones, and sets broker.rack to the node's zone. Creates a ClusterRole that reads nodes.
  enabled: false
  label: topology.kubernetes.io/zone

monitoring:
  # Creates a PodMonitor and a PrometheusRule. Needs the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}

# The sections `topics`, `users` and `acls` of an `ottla apply` file, and `prune`, a list of the kinds to delete. A user's password is in
# a Secret: { name: shop, passwordSecret: { name: shop, key: password } }.
apply: {}

# Whether two brokers, or two etcd members, must not share a node. Turn it off only for trials.
onePerNode: true
nodeSelector: {}
tolerations: []
priorityClassName: ''
# On OpenShift, set runAsUser and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# These apply to the brokers' pods.
podLabels: {}
podAnnotations: {}
serviceAccountAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
