{{- $name := include "ottla.name" . }}
{{- $listeners := .Values.tls.enabled | ternary (include "ottla.certifiedListeners" . | splitList " ") list }}
{{- $addresses := list }}
{{- if .Values.external.enabled }}
{{- range .Values.external.brokers }}{{ $addresses = append $addresses (include "ottla.externalAddress" .) }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "ottla.metadata" (list . "broker" "-broker") | nindent 2 }}
  annotations:
    ottla/layout: {{ include "ottla.layout" . | quote }}
spec:
  serviceName: {{ $name }}-broker
  replicas: {{ int .Values.brokers }}
  # A broker that is down must not keep the others from starting. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "ottla.selector" (list . "broker") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "ottla.selector" (list . "broker") | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        ottla/settings: {{ list (include "ottla.properties" .) $addresses | toJson | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      {{- include "ottla.spread" (list . "broker") | trim | nindent 6 }}
      serviceAccountName: {{ $name }}-broker
      terminationGracePeriodSeconds: 60
      {{- if .Values.zones.enabled }}
      initContainers:
        - name: zone
          {{- include "ottla.image" . | nindent 10 }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
          command: [node, /mnt/shared/config/zone.mjs, {{ quote .Values.zones.label }}, /mnt/api/token, /mnt/zone/name]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            - name: NODE_EXTRA_CA_CERTS
              value: /mnt/api/ca.crt
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: config, mountPath: /mnt/shared/config, readOnly: true }
            - { name: api, mountPath: /mnt/api, readOnly: true }
            - { name: zone, mountPath: /mnt/zone }
      {{- end }}
      containers:
        - name: broker
          {{- include "ottla.image" . | nindent 10 }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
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
              value: $(POD_NAME).{{ $name }}-broker.{{ .Release.Namespace }}.svc:9091
            {{- if .Values.tls.enabled }}
            - name: OTTLA_COMMAND_CONFIG
              value: /mnt/shared/config/command.properties
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: client, containerPort: 9092 }
            - { name: internal, containerPort: 9091 }
            {{- if .Values.external.enabled }}
            - { name: external, containerPort: 9094 }
            {{- end }}
            - { name: metrics, containerPort: 9644 }
          # The pod becomes ready, and a rolling update continues, only when the broker has rejoined every ISR.
          startupProbe:
            httpGet: { path: /in-sync, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ mul .Values.startupMinutesMax 12 }}
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /live, port: metrics }
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kafka/data }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /mnt/shared/config, readOnly: true }
            {{- range $listeners }}
            - { name: tls-{{ . }}, mountPath: /mnt/tls/{{ . }}, readOnly: true }
            {{- end }}
            {{- if .Values.zones.enabled }}
            - { name: zone, mountPath: /mnt/zone, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: { name: {{ $name }}-config }
        {{- range $listeners }}
        - name: tls-{{ . }}
          secret: { secretName: {{ $name }}-{{ . }}-tls }
        {{- end }}
        {{- if .Values.zones.enabled }}
        - name: zone
          emptyDir: {}
        # Only the init container gets a token for the Kubernetes API.
        - name: api
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 600 }
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- include "ottla.claim" .Values.storage | nindent 2 }}
{{- if gt (int .Values.brokers) 1 }}
---
{{ include "ottla.budget" (list . "broker") }}
{{- end }}
