{{- if .Values.etcd.enabled }}
{{- $name := printf "%s-etcd" (include "ottla.name" .) }}
{{- $scheme := .Values.tls.enabled | ternary "https" "http" }}
{{- $own := printf "%s://$(POD_NAME).%s.%s.svc" $scheme $name .Release.Namespace }}
{{- $members := list }}
{{- $clientUrls := list }}
{{- range until 3 }}
{{- $clientUrls = append $clientUrls (printf "%s://%s:2379" $scheme (include "ottla.host" (list $ "etcd" .))) }}
{{- $members = append $members (printf "%s-%d=%s://%s:2380" $name . $scheme (include "ottla.host" (list $ "etcd" .))) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "etcd" "-etcd") | nindent 2 }}
data:
  join-etcd.mts: |
    {{- .Files.Get "files/join-etcd.mts" | trim | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list . "etcd" "-etcd") | nindent 2 }}
spec:
  clusterIP: None
  # The members must resolve each other's names before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" (list . "etcd") | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "ottla.metadata" (list . "etcd" "-etcd") | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "ottla.selector" (list . "etcd") | nindent 6 }}
  template:
    metadata:
      {{- include "ottla.podMetadata" (list . "etcd" .Values.etcd (dict "kubectl.kubernetes.io/default-container" "etcd")) | nindent 6 }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      {{- include "ottla.spread" (list . "etcd" .Values.etcd) | trim | nindent 6 }}
      # etcd's image has no shell, so Ottla's decides how the member starts.
      initContainers:
        - name: join
          {{- include "ottla.image" . | nindent 10 }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          command:
            - node
            - /mnt/join/join-etcd.mts
            - /mnt/config/etcd.json
            - |
              {
                "name": "$(POD_NAME)",
                "data-dir": "/var/lib/etcd/data",
                "listen-client-urls": "{{ $scheme }}://0.0.0.0:2379",
                "listen-peer-urls": "{{ $scheme }}://0.0.0.0:2380",
                "listen-metrics-urls": "http://0.0.0.0:2381",
                "advertise-client-urls": "{{ $own }}:2379",
                "initial-advertise-peer-urls": "{{ $own }}:2380",
                "initial-cluster": "{{ join "," $members }}",
                {{- if .Values.tls.enabled }}
                {{- range list "client" "peer" }}
                "{{ . }}-transport-security": {
                  "cert-file": "/mnt/tls/tls.crt",
                  "key-file": "/mnt/tls/tls.key",
                  "trusted-ca-file": "/mnt/tls/ca.crt",
                  "client-cert-auth": true
                },
                {{- end }}
                {{- end }}
                "enable-grpc-gateway": true,
                "auto-compaction-mode": "revision",
                "auto-compaction-retention": "10000"
              }
            - {{ join "," $clientUrls }}
          resources: {{ toJson .Values.etcd.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd, readOnly: true }
            - { name: join, mountPath: /mnt/join, readOnly: true }
            - { name: config, mountPath: /mnt/config }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /mnt/tls, readOnly: true }
            {{- end }}
      containers:
        - name: etcd
          image: {{ quote .Values.etcd.image }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
          command: [etcd, --config-file=/mnt/config/etcd.json]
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
          resources: {{ toJson .Values.etcd.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            - { name: config, mountPath: /mnt/config, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /mnt/tls, readOnly: true }
            {{- end }}
      volumes:
        - name: join
          configMap: { name: {{ $name }} }
        - name: config
          emptyDir: {}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: { secretName: {{ include "ottla.tlsSecret" (list . "etcd") }} }
        {{- end }}
  {{- include "ottla.claim" .Values.etcd.storage | nindent 2 }}
---
{{ include "ottla.budget" (list . "etcd") }}
---
# Any process that can use this etcd can act as a broker. Without TLS, only this policy prevents that.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "ottla.metadata" (list . "etcd" "-etcd") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ottla.selector" (list . "etcd") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2381 }]
    - from:
        {{- range list "broker" "etcd" }}
        - podSelector:
            matchLabels:
              {{- include "ottla.selector" (list $ .) | nindent 14 }}
        {{- end }}
{{- end }}
