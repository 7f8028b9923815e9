{{- $name := include "ottla.name" . }}
{{- $listeners := .Values.tls.enabled | ternary (include "ottla.certifiedListeners" . | splitList " ") list }}
{{- $slots := include "ottla.slots" . | fromJsonArray }}
{{- $podName := "valueFrom: { fieldRef: { fieldPath: metadata.name } }" }}
{{- $annotations := dict "ottla/layout" (include "ottla.layout" .) "ottla/min-in-sync" (include "ottla.minInSync" .) }}
{{- if ne .Chart.Name "ottla" }}{{ $_ := set $annotations "ottla/alias" .Chart.Name }}{{ end }}
{{- $podAnnotations := dict "kubectl.kubernetes.io/default-container" "broker" }}
{{- $podLabels := .Values.podLabels | default dict | deepCopy }}
{{- if ((.Values.cloudIdentity).azure).clientId }}{{ $_ := set $podLabels "azure.workload.identity/use" "true" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "ottla.metadata" (list . "broker" "-broker" (dict "annotations" $annotations)) | nindent 2 }}
spec:
  serviceName: {{ $name }}-broker
  replicas: {{ int .Values.brokers }}
  # A broker that is down must not keep the others from starting. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Without this, Kubernetes adds a partition of 0, with which every deleted pod returns with the new revision, even if the rollout is stuck.
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels:
      {{- include "ottla.selector" (list . "broker") | nindent 6 }}
  template:
    metadata:
      {{- include "ottla.podMetadata" (list . "broker" (dict "podLabels" $podLabels "podAnnotations" .Values.podAnnotations) $podAnnotations) | nindent 6 }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      {{- include "ottla.spread" (list . "broker" .Values) | trim | nindent 6 }}
      serviceAccountName: {{ include "ottla.serviceAccount" . }}
      terminationGracePeriodSeconds: 60
      initContainers:
        {{- include "ottla.settingsContainer" (list . $podName .Values.resources) | nindent 8 }}
      {{- if .Values.zones.enabled }}
        - name: zone
          {{- include "ottla.image" . | nindent 10 }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
          command: [node, /mnt/ottla/release/zone.mjs, {{ quote .Values.zones.label }}, /mnt/api/token, /mnt/zone/name]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            - name: NODE_EXTRA_CA_CERTS
              value: /mnt/api/ca.crt
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: ottla-release, mountPath: /mnt/ottla/release, readOnly: true }
            - { name: api, mountPath: /mnt/api, readOnly: true }
            - { name: zone, mountPath: /mnt/zone }
      {{- end }}
      containers:
        {{- range $slots }}
        - name: broker{{ .suffix }}
          {{- include "ottla.image" $ | nindent 10 }}
          {{- include "ottla.containerSecurity" $ | nindent 10 }}
          env:
            - name: POD_NAME
              {{ $podName }}
            - name: OTTLA_BOOTSTRAP
              value: $(POD_NAME).{{ $name }}-broker.{{ $.Release.Namespace }}.svc:{{ add 9091 .port }}
            {{- include "ottla.brokerEnv" (list $ .) | nindent 12 }}
          ports:
            - { name: client{{ .suffix }}, containerPort: {{ add 9092 .port }} }
            - { name: internal{{ .suffix }}, containerPort: {{ add 9091 .port }} }
            {{- if $.Values.external.enabled }}
            - { name: external{{ .suffix }}, containerPort: {{ add 9094 .port }} }
            {{- end }}
            - { name: metrics{{ .suffix }}, containerPort: {{ add 9644 .metricsPort }} }
          # The pod becomes ready, and a rolling update continues, only when each of its brokers has rejoined every ISR.
          startupProbe:
            httpGet: { path: /in-sync, port: metrics{{ .suffix }} }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ mul $.Values.startupMinutesMax 12 }}
          readinessProbe:
            httpGet: { path: /ready, port: metrics{{ .suffix }} }
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /live, port: metrics{{ .suffix }} }
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            {{- range $listeners }}
            - { name: tls-{{ . }}, mountPath: /mnt/tls/{{ . }}, readOnly: true }
            {{- end }}
            {{- if $.Values.zones.enabled }}
            - { name: zone, mountPath: /mnt/zone, readOnly: true }
            {{- end }}
            {{- include "ottla.brokerMounts" $ | nindent 12 }}
        {{- end }}
      volumes:
        {{- range $listeners }}
        - name: tls-{{ . }}
          secret: { secretName: {{ include "ottla.tlsSecret" (list $ .) }} }
        {{- end }}
        {{- if .Values.zones.enabled }}
        # Only the init container gets a token for the Kubernetes API.
        - name: api
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 600 }
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
        {{- include "ottla.brokerVolumes" . | nindent 8 }}
  {{- include "ottla.claim" .Values.storage | nindent 2 }}
{{- if gt (int .Values.brokers) 1 }}
---
{{ include "ottla.budget" (list . "broker") }}
{{- end }}
